// Who took an instance out of service. Only the timeline records it.

import type { TimelineEvent } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { Time } from "@/ui";
import { listEvents } from "../timeline/api";
import { type Instance, addressOf, serviceParams } from "./api";
import { t } from "./texts";

const EDITS = ["instance.update", "instance.drain"];
const POLL_MS = 10_000;

const isOutOfService = ({ enabled, weight }: Instance) => !enabled || weight === 0;

/** Returns the last edit of an instance that is out of service, if the latest events have it. */
export function useLastEdits(service: ResourceKey, instances: Instance[]) {
  const addresses = instances.filter(isOutOfService).map(addressOf).join();
  const filter = { ...serviceParams(service), kind: "operator-action" };
  const { data } = useQuery(
    async (signal) => (addresses ? listEvents(filter, signal) : null),
    [addresses],
    { live: addresses !== "" && POLL_MS },
  );

  return (instance: Instance) => {
    const last = data?.rows.find(({ addresses }) => addresses.includes(addressOf(instance)));
    return isOutOfService(instance) && last?.user && EDITS.includes(last.operation) ? last : null;
  };
}

export const LastEdit = ({ event }: { event: TimelineEvent | null }) =>
  event && (
    <div class="muted small">
      {t.lastEditedBy(event.user)} · <Time value={event.time} />
    </div>
  );
