import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { useStore } from "@/lib/store";
import { Async, Card } from "@/ui";
import { listEvents } from "./api";
import { DAY, MINUTE, serverNow } from "./clock";
import { EventList } from "./events/EventList";
import { timelineEnabled } from "./outages/store";
import { MissingNodes } from "./parts";
import { periodOf } from "./range";
import { t } from "./texts";
import { type Filter, timelineUrl } from "./urls";

const SHOWN = 5;
const WEEK = { since: "7d", until: null };

/** A search of a whole week is too costly for the usual interval. */
const POLL_MS = 15_000;

function RecentEvents({ title, filter }: { title: string; filter: Filter }) {
  const query = useQuery(
    (signal) => listEvents({ ...filter, since: periodOf(WEEK).since, pageSize: SHOWN }, signal),
    [JSON.stringify(filter)],
    { live: POLL_MS },
  );
  return (
    <Card
      title={title}
      actions={<a href={timelineUrl({ ...filter, ...WEEK })}>{t.openTimeline}</a>}
    >
      <Async query={query}>
        {({ rows, next, silent }) => (
          <>
            {rows.length > 0 ? (
              <EventList events={rows} namespace={filter.namespaceId} />
            ) : (
              <p class="muted">{next ? t.noEventsYet : t.noEventsInWeek}</p>
            )}
            <MissingNodes nodes={silent} />
          </>
        )}
      </Async>
    </Card>
  );
}

export function ConfigEvents({ config }: { config: ResourceKey }) {
  if (!useStore(timelineEnabled)) return null;
  const filter = { namespaceId: config.namespace, groupName: config.group, dataId: config.name };
  return <RecentEvents title={t.recentEvents} filter={filter} />;
}

export function AddressEvents({ address }: { address?: string }) {
  if (!useStore(timelineEnabled) || !address) return null;
  return <RecentEvents title={t.recentEventsOf(address)} filter={{ address }} />;
}

/** The latest outages that have ended. Renders nothing if there were none. */
export function EndedOutages() {
  const isEnabled = useStore(timelineEnabled);
  const request = { kind: "service-recovered", pageSize: SHOWN };
  const { data } = useQuery(
    async (signal) =>
      isEnabled ? listEvents({ ...request, since: serverNow() - DAY }, signal) : null,
    [isEnabled],
    { live: MINUTE },
  );
  if (!data?.rows.length) return null;
  return (
    <Card
      title={t.endedOutages}
      actions={<a href={timelineUrl({ kind: "outage" })}>{t.openTimeline}</a>}
    >
      <EventList events={data.rows} />
    </Card>
  );
}
