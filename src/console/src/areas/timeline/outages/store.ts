// The services that are down now. One poll serves every component that shows them.

import { useEffect } from "preact/hooks";
import { ApiError, send } from "@/lib/api";
import type { ClientProblems, OpenOutage, TimelineName } from "@/lib/messages";
import type { Query } from "@/lib/query";
import { type ResourceKey, serviceUrl } from "@/lib/router";
import { currentUser, useMe, viewingAs } from "@/lib/session";
import { Store, useStore } from "@/lib/store";
import { MINUTE, observeServerTime } from "../clock";
import { serviceTimelineUrl } from "../urls";

const OUTAGES_PATH = "console/nacre/timeline/outages";
const POLL_MS = 3000;

export const keyOf = (namespace: string, { groupName, name }: TimelineName): ResourceKey => ({
  namespace,
  group: groupName,
  name,
});

/** The service that stands for several: a Dubbo application, rather than one of its interfaces. */
export function mainService({
  namespaceId,
  services,
}: Pick<OpenOutage, "namespaceId" | "services">): ResourceKey {
  const main = services.find(({ name }) => !name.includes(":")) ?? services[0];
  return keyOf(namespaceId, main ?? { groupName: "", name: "" });
}

/** The service's timeline, from shortly before the outage. */
export const outageUrl = (outage: OpenOutage) =>
  serviceTimelineUrl(mainService(outage), { since: outage.since - 30 * MINUTE });

function indexed(rows: OpenOutage[]) {
  const byUrl = new Map<string, OpenOutage>();
  for (const row of rows) {
    for (const service of row.services) byUrl.set(serviceUrl(keyOf(row.namespaceId, service)), row);
  }
  return { rows, of: (service: ResourceKey) => byUrl.get(serviceUrl(service)) };
}

const outages = new Store(indexed([]));

export const timelineEnabled = new Store(true);

/** False until the server has responded, and while it cannot tell which services are down. */
export const outagesKnown = new Store(false);

export const useOutages = () => useStore(outages);

export const hasOutages = (namespace: string) =>
  outages.get().rows.some(({ namespaceId }) => namespaceId === namespace);

export const downServices = (): ResourceKey[] =>
  outages.get().rows.flatMap((row) => row.services.map((it) => keyOf(row.namespaceId, it)));

/** A preview of another user's view is loaded with the administrator's permissions. */
function isShown({ namespaceId }: OpenOutage): boolean {
  const readable = currentUser.get()?.namespaces ?? [];
  return !viewingAs.get() || readable.some(({ namespace }) => namespace === namespaceId);
}

function setRows(rows: OpenOutage[]): void {
  if (JSON.stringify(rows) !== JSON.stringify(outages.get().rows)) outages.set(indexed(rows));
}

async function load(signal: AbortSignal): Promise<void> {
  const start = Date.now();
  try {
    const { enabled, now, rows, unknown } = await send("GET", OUTAGES_PATH, {}, { signal });
    observeServerTime(now, Date.now() - start);
    timelineEnabled.set(enabled);
    // Without a timeline, the overview finds the services that are down by a scan.
    outagesKnown.set(!unknown || !enabled);
    setRows(rows.filter(isShown));
  } catch (error) {
    outagesKnown.set(false);
    // After any other failure the outages stay: it must not look like a recovery.
    if (error instanceof ApiError && error.isForbidden) setRows([]);
  }
}

/** Keeps the outages current, also while live updates are paused. */
export function useOutagePolling(): void {
  const { username } = useMe();
  useEffect(() => {
    const controller = new AbortController();
    let timer: number;
    const poll = async () => {
      if (!document.hidden) await load(controller.signal);
      if (!controller.signal.aborted) timer = setTimeout(poll, POLL_MS);
    };

    void poll();
    return () => {
      controller.abort();
      clearTimeout(timer);
      setRows([]);
    };
  }, [username]);
}

/** Omits the problems that repeat an outage once for each of its subscribers. */
export function useWithoutOutages(
  query: Query<ClientProblems | null>,
): Query<ClientProblems | null> {
  const { of } = useOutages();
  const { data } = query;
  if (!data) return query;

  const rows = data.rows.filter(
    ({ kind, resource }) =>
      kind !== "no-providers" || !resource || !of(keyOf(resource.namespaceId, resource)),
  );
  const total = rows.length === 0 ? 0 : data.total - (data.rows.length - rows.length);
  return { ...query, data: { ...data, rows, total } };
}
