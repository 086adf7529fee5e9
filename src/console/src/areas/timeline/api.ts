// Requests about past events.

import { api, reader } from "@/lib/api";
import type { TimelinePage } from "@/lib/messages";
import type { ResourceKey } from "@/lib/router";
import type { Filter, Only } from "@/lib/routes";
import { serviceParams } from "../naming/api";
import type { Period } from "./range";

const PATH = "console/nacre/timeline";
const REQUESTS_MAX = 8;
const OUTAGES_MAX = 1000;

export const POLL_MS = 5000;

export type EventQuery = Filter<typeof PATH>;

/** The next events that match. Follows the cursor past pages without a match. */
export async function listEvents<V extends EventQuery>(
  filter: Only<V, EventQuery>,
  signal?: AbortSignal,
): Promise<TimelinePage> {
  const query = { ...(filter as EventQuery), mergeRequests: true };
  let page = await api.get(PATH, query, { signal });
  for (let count = 1; count < REQUESTS_MAX && page.next && page.rows.length === 0; count++) {
    const next = await api.get(PATH, { ...query, cursor: page.next }, { signal });
    page = { ...next, silent: [...page.silent, ...next.silent] };
  }
  return page;
}

export const getHistogram = reader(`${PATH}/histogram`);

export const getAvailability = (
  service: ResourceKey,
  intervals: Period & { buckets: number },
  signal: AbortSignal,
) => api.get(`${PATH}/availability`, { ...serviceParams(service), ...intervals }, { signal });

/** The changes of the configurations to which the service's providers listened. */
export const getRelatedChanges = (
  service: ResourceKey,
  { since, until }: Period,
  signal: AbortSignal,
) => api.get(`${PATH}/changes`, { ...serviceParams(service), since, until }, { signal });

/** The periods of a service's first outages that ended after `since`. */
export async function getEndedOutages(
  service: ResourceKey,
  since: number,
  signal: AbortSignal,
): Promise<Period[]> {
  const filter = { ...serviceParams(service), kind: "service-recovered,service-retired", since };
  const { rows } = await listEvents(
    { ...filter, oldestFirst: true, pageSize: OUTAGES_MAX },
    signal,
  );
  return rows.map(({ time, durationMs }) => ({ since: time - (durationMs ?? 0), until: time }));
}
