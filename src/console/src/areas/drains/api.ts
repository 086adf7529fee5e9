import { api } from "@/lib/api";
import { useQuery } from "@/lib/query";
import { toast } from "@/ui";

export const PATH = "console/ns/drain";

export interface Address {
  ip: string;
  /** Null for all ports. */
  port: number | null;
}

/** The addresses at which one process has registered. */
export interface ProcessAddresses {
  namespaceId: string;
  addresses: { ip: string; port: number }[];
}

export const useDrains = (namespaceId?: string) =>
  useQuery((signal) => api.get(PATH, { namespaceId }, { signal }), [namespaceId], {
    live: true,
  });

// The dialogs are loaded on demand, to keep the first load within its budget.
const withDialogs = (open: (module: typeof import("./dialogs")) => Promise<unknown>): void =>
  void import("./dialogs").then(open).catch(toast.error);

/** Lets the user drain one of the addresses, or its whole host. */
export const drain = (addresses: Address[]) => withDialogs((it) => it.openDrain(addresses));
/** Drains exactly these addresses. */
export const drainProcess = (process: ProcessAddresses) =>
  withDialogs((it) => it.openProcessDrain(process));
export const undrain = (address: Address) => withDialogs((it) => it.openUndrain(address));
