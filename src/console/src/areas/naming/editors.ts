// Who took an instance out of service. A drain names its user; other edits are in the timeline.

import type { DrainDetails } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { POLL_MS, listEvents } from "../timeline/api";
import { type Instance, addressOf, serviceParams } from "./api";

const isOutOfService = ({ enabled, weight }: Instance) => !enabled || weight === 0;

export interface Edit {
  user: string;
  time: number;
}

/** Returns the last edit of an instance that is out of service, if the latest events have it. */
export function useLastEdits(service: ResourceKey, instances: Instance[]) {
  const addresses = instances.filter(isOutOfService).map(addressOf).join();
  const filter = { ...serviceParams(service), kind: "operator-action" };
  const { data } = useQuery(
    async (signal) => (addresses ? listEvents(filter, signal) : null),
    [addresses],
    { live: addresses !== "" && POLL_MS },
  );

  return (instance: Instance, drain?: DrainDetails): Edit | undefined => {
    if (drain) return { user: drain.user, time: drain.sinceTime };

    const last = data?.rows.find(({ action }) => action?.addresses.includes(addressOf(instance)));
    return isOutOfService(instance) && last?.operation === "instance.update" ? last : undefined;
  };
}
