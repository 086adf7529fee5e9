// Requests about past events.

import { type Values, api } from "@/lib/api";
import type {
  AvailabilityHistory,
  RelatedChanges,
  TimelineHistogram,
  TimelinePage,
} from "@/lib/messages";
import type { ResourceKey } from "@/lib/router";
import { serviceParams } from "../naming/api";
import type { Period } from "./range";

const PATH = "console/nacre/timeline";
const REQUESTS_MAX = 8;
const OUTAGES_MAX = 1000;

export const POLL_MS = 5000;

/** The next events that match. Follows the cursor past pages without a match. */
export async function listEvents(filter: Values, signal?: AbortSignal): Promise<TimelinePage> {
  const query = { ...filter, mergeRequests: true };
  let page = await api.get<TimelinePage>(PATH, query, { signal });
  for (let count = 1; count < REQUESTS_MAX && page.next && page.rows.length === 0; count++) {
    const next = await api.get<TimelinePage>(PATH, { ...query, cursor: page.next }, { signal });
    page = { ...next, silent: [...page.silent, ...next.silent] };
  }
  return page;
}

export const getHistogram = (query: Values, signal: AbortSignal) =>
  api.get<TimelineHistogram>(`${PATH}/histogram`, query, { signal });

export const getAvailability = (
  service: ResourceKey,
  intervals: Period & { buckets: number },
  signal: AbortSignal,
) =>
  api.get<AvailabilityHistory>(
    `${PATH}/availability`,
    { ...serviceParams(service), ...intervals },
    { signal },
  );

/** The changes of the configurations to which the service's providers listened. */
export const getRelatedChanges = (
  service: ResourceKey,
  { since, until }: Period,
  signal: AbortSignal,
) =>
  api.get<RelatedChanges>(
    `${PATH}/changes`,
    { ...serviceParams(service), since, until },
    { signal },
  );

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
