import type { TimelineEvent } from "@/lib/messages";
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

const OVERVIEW_SHOWN = 8;

/** The API cannot select by cause, so the page has room for the routine events that are dropped. */
const OVERVIEW = {
  kind: "config,operator,outage,node,deployment,instance-updated,instance-removed,instance-unhealthy",
  pageSize: 50,
};

/** Instances that leave in order, and, for one namespace, the nodes' normal operation. */
function isRoutine({ kind, cause, action }: TimelineEvent, { namespaceId }: Filter): boolean {
  if (kind === "instance-removed") return !action && ["deregistered", "replaced"].includes(cause);
  const isNormal = ["node-started", "node-reachable", "leader-elected"].includes(kind);
  return Boolean(namespaceId) && isNormal && cause !== "crash";
}

async function loadEvents(filter: Filter, isOverview: boolean, signal: AbortSignal) {
  const request = { ...filter, since: periodOf(WEEK).since };
  if (!isOverview) return listEvents({ ...request, pageSize: SHOWN }, signal);

  const page = await listEvents({ ...request, ...OVERVIEW }, signal);
  const rows = page.rows.filter((event) => !isRoutine(event, filter));
  return { ...page, rows: rows.slice(0, OVERVIEW_SHOWN) };
}

interface RecentEventsProps {
  title: string;
  filter: Filter;
  isOverview?: boolean;
}

function RecentEvents({ title, filter, isOverview = false }: RecentEventsProps) {
  const query = useQuery(
    (signal) => loadEvents(filter, isOverview, signal),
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
              <EventList events={rows} namespace={filter.namespaceId} offersRollback={isOverview} />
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

/** Without a namespace, the events of all. */
export const OverviewEvents = ({ namespaceId }: { namespaceId?: string }) => (
  <RecentEvents isOverview title={t.title} filter={{ namespaceId }} />
);

export function ConfigEvents({ config }: { config: ResourceKey }) {
  if (!useStore(timelineEnabled)) return null;
  const filter = { namespaceId: config.namespace, groupName: config.group, dataId: config.name };
  return <RecentEvents title={t.title} filter={filter} />;
}

export function AddressEvents({ address }: { address?: string }) {
  if (!useStore(timelineEnabled) || !address) return null;
  return <RecentEvents title={t.timelineOf(address)} filter={{ address }} />;
}

/** The latest outages that have ended. Renders nothing if there were none. */
export function EndedOutages({ namespaceId }: { namespaceId?: string }) {
  const isEnabled = useStore(timelineEnabled);
  const request = { namespaceId, kind: "service-recovered", pageSize: SHOWN };
  const { data } = useQuery(
    async (signal) =>
      isEnabled ? listEvents({ ...request, since: serverNow() - DAY }, signal) : null,
    [isEnabled, namespaceId],
    { live: MINUTE },
  );
  if (!data?.rows.length) return null;
  return (
    <Card
      title={t.endedOutages}
      actions={<a href={timelineUrl({ namespaceId, kind: "outage" })}>{t.openTimeline}</a>}
    >
      <EventList events={data.rows} namespace={namespaceId} />
    </Card>
  );
}
