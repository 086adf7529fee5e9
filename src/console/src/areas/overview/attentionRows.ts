import type { OpenOutage } from "@/lib/messages";
import type { ResourceKey } from "@/lib/router";
import { mainService, useOutages } from "../timeline/outages/store";
import type { Trouble, Troubles } from "./data";

/** An outage, which may span several services, or one service with another problem. */
export interface AttentionRow {
  service: ResourceKey;
  subscribers: number;
  outage?: OpenOutage;
  trouble?: Trouble;
}

/** The outages of all namespaces, and the troubled services that are part of none. */
export function useAttentionRows(namespace: string, troubles: Troubles | null | undefined) {
  const open = useOutages();
  const { count = 0, rows = [], elsewhere = {} } = troubles ?? {};
  const downIn = (id: string) =>
    open.rows.filter((row) => row.namespaceId === id).flatMap((row) => row.services).length;

  const outages = open.rows.map((outage): AttentionRow => ({
    service: mainService(outage),
    subscribers: outage.subscriberCount,
    outage,
  }));
  const others = rows
    .map((trouble): AttentionRow => ({
      service: { namespace, group: trouble.groupName, name: trouble.serviceName },
      subscribers: trouble.subscribers,
      trouble,
    }))
    .filter(({ service }) => !open.of(service));

  return {
    outages,
    others,
    otherCount: Math.max(others.length, count - downIn(namespace)),
    elsewhere: Object.entries(elsewhere)
      .map(([id, number]) => [id, number - downIn(id)] as const)
      .filter(([, number]) => number > 0),
  };
}
