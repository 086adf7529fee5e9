// Requests about connected clients, and the types of their responses.

import { api, type Values } from "@/lib/api";

export interface ClientSummary {
  clientId: string;
  ip: string;
  appName: string;
  version: string;
  node: string;
  /** Nodes of earlier releases omit these three. Each is empty if it is unknown. */
  user?: string;
  module?: string;
  namespace?: string;
  publishes: number;
  subscribes: number;
  listens: number;
  silentMs: number;
  /** The client does not read from its connection, so it gets no pushes. */
  doesNotRead: boolean;
}

export interface ClientPage {
  rows: ClientSummary[];
  next: string | null;
  /** Nodes that did not respond. */
  silent: string[];
}

export interface ServiceRef {
  namespaceId: string;
  groupName: string;
  serviceName: string;
}

export interface Client {
  clientId: string;
  ip: string;
  appName?: string;
  user?: string | null;
  version?: string;
  node: string;
  connectedTime?: number;
  lastSign: number | null;
  doesNotRead: boolean;
  publishes: (ServiceRef & { ip: string; port: number; clusterName: string })[];
  subscribes: ServiceRef[];
  listens: {
    namespaceId: string;
    groupName: string;
    dataId: string;
    hasNewest: boolean;
    exists?: boolean;
  }[];
}

const PATH = "console/nacre/clients";

/** A response covers about 130,000 connections, so this many search a million. */
const MAX_REQUESTS = 8;

/** The next clients that match. Follows the cursor past ranges without a match. */
export async function listClients(
  filter: Values,
  from: string | null,
  signal: AbortSignal,
): Promise<ClientPage> {
  const page: ClientPage = { rows: [], next: from, silent: [] };
  for (let requests = 0; requests < MAX_REQUESTS; requests++) {
    const part = await api.get<ClientPage>(PATH, { ...filter, from: page.next }, { signal });
    Object.assign(page, part, { silent: [...page.silent, ...part.silent] });
    if (page.rows.length > 0 || page.next === null) break;
  }
  return page;
}

export const getClient = (clientId: string, signal: AbortSignal) =>
  api.get<Client>(`${PATH}/one`, { clientId }, { signal });

/** Enables or disables all of a client's instances, as far as the user may. */
export const setClientEnabled = (clientId: string, enabled: boolean) =>
  api.put<{ changed: ServiceRef[]; refused: ServiceRef[] }>(`${PATH}/one`, { clientId, enabled });
