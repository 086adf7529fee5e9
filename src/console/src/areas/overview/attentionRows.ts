import type { OpenOutage } from "@/lib/messages";
import { ALL_NAMESPACES, type ResourceKey } from "@/lib/router";
import { mainService, useOutages } from "../timeline/outages/store";
import type { Trouble, Troubles } from "./data";

/** An outage, which may span several services, or one service with another problem. */
export interface AttentionRow {
  service: ResourceKey;
  subscribers: number;
  outage?: OpenOutage;
  trouble?: Trouble;
}

/** The outages in a scope, and its troubled services that are part of none. */
export function useAttentionRows(scope: string, troubles: Troubles | null | undefined) {
  const open = useOutages();
  const { count = 0, rows = [], elsewhere = {} } = troubles ?? {};

  const outages = open.rows
    .filter(({ namespaceId }) => scope === ALL_NAMESPACES || namespaceId === scope)
    .map((outage): AttentionRow => ({
      service: mainService(outage),
      subscribers: outage.subscriberCount,
      outage,
    }));
  const others = rows
    .map((trouble): AttentionRow => ({
      service: {
        namespace: trouble.namespaceId,
        group: trouble.groupName,
        name: trouble.serviceName,
      },
      subscribers: trouble.subscribers,
      trouble,
    }))
    .filter(({ service }) => !open.of(service));

  const down = outages.flatMap(({ outage }) => outage?.services ?? []).length;
  const downIn = (id: string) =>
    open.rows.filter((row) => row.namespaceId === id).flatMap((row) => row.services).length;
  return {
    outages,
    others,
    otherCount: Math.max(others.length, count - down),
    elsewhere: Object.entries(elsewhere)
      .map(([id, number]) => [id, number - downIn(id)] as const)
      .filter(([, number]) => number > 0),
  };
}
