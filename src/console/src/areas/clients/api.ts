// Requests about connected clients, and the types of their responses.

import { api } from "@/lib/api";
import type * as messages from "@/lib/messages";
import type { Filter, Only } from "@/lib/routes";

export type ClientSummary = messages.ClientPageRow;
export type ClientPage = messages.ClientPage;
export type ServiceRef = messages.ServiceRef;

export type Client = Omit<messages.FoundClient, "publishes"> & {
  publishes: Required<messages.ServiceUsage>[];
};

const PATH = "console/nacre/clients";

/** A response covers about 130,000 connections, so this many search a million. */
const MAX_REQUESTS = 8;

/** The server filters a page by namespace after it has read it, so one is filled from several. */
const NAMESPACE_ROWS_MIN = 50;

/** The next clients that match. Follows the cursor past ranges without a match. */
export async function listClients<V extends Filter<typeof PATH>>(
  values: Only<V, Filter<typeof PATH>>,
  from: string | null,
  signal: AbortSignal,
): Promise<ClientPage> {
  const filter: Filter<typeof PATH> = values;
  const page: ClientPage = { rows: [], next: from, silent: [] };
  const wanted = filter.namespaceId ? NAMESPACE_ROWS_MIN : 1;
  for (let requests = 0; requests < MAX_REQUESTS; requests++) {
    const part = await api.get(PATH, { ...filter, from: page.next }, { signal });
    page.rows.push(...part.rows);
    page.silent.push(...part.silent);
    page.next = part.next;
    if (page.rows.length >= wanted || page.next === null) break;
  }
  return page;
}

export const getClient = (clientId: string, signal: AbortSignal) =>
  api.get(`${PATH}/one`, { clientId }, { signal }) as Promise<Client>;

/** Enables or disables all of a client's instances, as far as the user may. */
export const setClientEnabled = (clientId: string, enabled: boolean) =>
  api.put(`${PATH}/one`, { clientId, enabled });
