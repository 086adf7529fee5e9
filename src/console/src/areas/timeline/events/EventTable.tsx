import { useLayoutEffect, useState } from "preact/hooks";
import { formatTime } from "@/lib/format";
import type { TimelineEvent, TimelinePage } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { setQuery } from "@/lib/router";
import { Async, Button, type Column, Empty, Table } from "@/ui";
import { type EventQuery, POLL_MS, listEvents } from "../api";
import { mainService } from "../outages/store";
import { ClockWarning, Disclosure, MissingNodes } from "../parts";
import { type Range, isLive, periodOf } from "../range";
import { t } from "../texts";
import type { Filter } from "../urls";
import { findFlapping } from "./describe";
import { EventText, EventTime, KindBadge } from "./EventText";
import { OutageSequence } from "./OutageSequence";

interface Loaded extends TimelinePage {
  /** Identifies the filter, the range and the order. */
  key: string;
  /** The parameters to which the cursor belongs. */
  request: EventQuery;
}

/** Polls the first page. Once more is loaded the list stands still, or it would get holes. */
function useEvents(filter: Filter, range: Range, oldestFirst: boolean) {
  const key = JSON.stringify([filter, range.key, oldestFirst]);
  const [extended, setExtended] = useState<Loaded | null>(null);
  const isExtended = extended?.key === key;
  useLayoutEffect(() => setExtended(null), [key]);

  const first = useQuery<Loaded>(
    async (signal) => {
      const { since, until } = periodOf(range);
      const request = { ...filter, oldestFirst, since, until: range.until && until };
      return { ...(await listEvents(request, signal)), key, request };
    },
    [key],
    { live: !isExtended && isLive(range) && POLL_MS },
  );

  async function loadMore(loaded: Loaded) {
    const page = await listEvents({ ...loaded.request, cursor: loaded.next });
    const rows = [...loaded.rows, ...page.rows];
    setExtended({ ...loaded, rows, next: page.next, silent: [...loaded.silent, ...page.silent] });
  }
  function restart() {
    setExtended(null);
    first.reload();
  }
  const query = isExtended ? { ...first, data: extended } : first;
  return { query, isExtended, loadMore, restart };
}

/** When the outage of an event began, unless a row of its own shows that. */
function outageStart(event: TimelineEvent, rows: TimelineEvent[]): number | null {
  if (event.kind === "service-down") return event.time;
  if (!event.kind.startsWith("service-") || event.durationMs === null) return null;

  const start = event.time - event.durationMs;
  return rows.some(({ kind, time }) => kind === "service-down" && time === start) ? null : start;
}

function columnsOf(rows: TimelineEvent[], namespace?: string): Column<TimelineEvent>[] {
  const flapping = findFlapping(rows);
  const details = (event: TimelineEvent) => {
    const start = outageStart(event, rows);
    return (
      <>
        <EventText event={event} namespace={namespace} isFlapping={flapping.has(event.id)} />
        {start !== null && (
          <Disclosure label={t.beforeOutage}>
            <OutageSequence service={mainService(event)} start={start} />
          </Disclosure>
        )}
      </>
    );
  };
  return [
    { header: t.time, width: "1%", cell: ({ time }) => <EventTime time={time} /> },
    { header: t.event, width: "1%", cell: (event) => <KindBadge event={event} /> },
    { header: t.details, kind: "name", cell: details },
  ];
}

interface EventTableProps {
  filter: Filter;
  range: Range;
  oldestFirst: boolean;
  /** Shown if nothing matches. */
  emptyHint?: string | false;
}

export function EventTable({ filter, range, oldestFirst, emptyHint }: EventTableProps) {
  const { query, isExtended, loadMore, restart } = useEvents(filter, range, oldestFirst);
  const widen = range.since !== "7d" && (
    <Button onClick={() => setQuery({ since: "7d", until: null })}>{t.searchWeek}</Button>
  );
  return (
    <Async query={query}>
      {(loaded) => (
        <>
          <MissingNodes nodes={loaded.silent} />
          <ClockWarning offsets={loaded.clockOffsets} />
          <div class="timeline-table">
            <Table
              label={t.events}
              columns={columnsOf(loaded.rows, filter.namespaceId)}
              rows={loaded.rows}
              rowKey={({ id }) => id}
              rowClass={({ kind }) => kind === "service-down" && "outage-row"}
              empty={
                <Empty title={loaded.next ? t.noEventsYet : t.noEventsInRange} action={widen}>
                  {emptyHint}
                </Empty>
              }
            />
          </div>
          <div class="timeline-footer row">
            {loaded.next && <Button onClick={() => loadMore(loaded)}>{t.loadMore}</Button>}
            {isExtended && isLive(range) && <Button onClick={restart}>{t.resume}</Button>}
            {loaded.recordedSince > periodOf(range).since && (
              <span class="muted small">{t.recordedSince(formatTime(loaded.recordedSince))}</span>
            )}
          </div>
        </>
      )}
    </Async>
  );
}
