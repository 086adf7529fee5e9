import { formatNumber } from "@/lib/format";
import type { AvailabilityHistory, TimelineEvent } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { Async } from "@/ui";
import { getAvailability, getEndedOutages, getRelatedChanges } from "../api";
import { EventList } from "../events/EventList";
import { ChangeCaveats } from "../events/OutageSequence";
import { Disclosure, MissingNodesNote } from "../parts";
import { type Period, type Range, chartPollMs, intervalsOf } from "../range";
import { t } from "../texts";
import { TimeChart, percent } from "./TimeChart";

interface PlotProps {
  history: AvailabilityHistory;
  changes: TimelineEvent[];
  outages: Period[];
}

/** The bars show each interval's minimum, so that a short outage is visible in a week. */
function Bars({ history, outages, peak }: Omit<PlotProps, "changes"> & { peak: number }) {
  // A service also has no instances before its first start, which is no outage.
  const isDown = (index: number) => {
    const start = history.since + index * history.intervalMs;
    const overlaps = ({ since, until }: Period) =>
      since < start + history.intervalMs && until >= start;
    return history.lowest[index] === 0 && outages.some(overlaps);
  };
  const bar = (name: string, index: number, height: number) => (
    <rect class={`timechart-${name}`} x={index} y={peak - height} width={1} height={height} />
  );
  return (
    <svg
      class="timechart-area"
      viewBox={`0 0 ${history.lowest.length} ${peak}`}
      preserveAspectRatio="none"
      aria-hidden="true"
    >
      {history.lowest.map(
        (lowest, index) =>
          lowest !== null && (
            <g key={index}>
              {bar(isDown(index) ? "outage" : "known", index, peak)}
              {isDown(index) ? bar("zero", index, peak / 16) : bar("available", index, lowest)}
              {!isDown(index) && (
                <path class="timechart-level" d={`M${index} ${peak - lowest}h1`} />
              )}
            </g>
          ),
      )}
    </svg>
  );
}

function Plot({ history, changes, outages }: PlotProps) {
  const { since, intervalMs, lowest, last } = history;
  const peak = Math.max(1, ...last.map((value) => value ?? 0));
  const positionOf = ({ time }: TimelineEvent) => (time - since) / intervalMs;
  const changesIn = (start: number, end: number) =>
    changes.filter((change) => positionOf(change) >= start && positionOf(change) < end);

  const describe = (start: number, end: number) => {
    const known = lowest.slice(start, end).filter((value) => value !== null);
    const least = Math.min(...known);
    const final = last.slice(start, end).findLast((value) => value !== null) ?? least;
    const level = known.length > 0 ? t.available(least, final) : t.notRecorded;

    const names = changesIn(start, end).flatMap(({ configs }) => configs.map(({ name }) => name));
    return names.length > 0 ? `${level} · ${t.changed([...new Set(names)].join(", "))}` : level;
  };
  return (
    <TimeChart
      label={t.availability}
      since={since}
      intervalMs={intervalMs}
      count={lowest.length}
      scale={[peak, 0].map((value) => (
        <span key={value}>{formatNumber(value)}</span>
      ))}
      describe={describe}
      isNotable={(at) => at === 0 || describe(at, at + 1) !== describe(at - 1, at)}
    >
      <Bars history={history} outages={outages} peak={peak} />
      {changes.map((change) => (
        <span
          key={change.id}
          class="timechart-mark"
          style={{ left: percent(positionOf(change) / lowest.length) }}
        />
      ))}
    </TimeChart>
  );
}

export const AvailabilityLegend = () => (
  <ul class="timechart-legend muted small">
    {Object.entries(t.legend).map(([name, label]) => (
      <li key={name} class={`timechart-key-${name}`}>
        {label}
      </li>
    ))}
  </ul>
);

interface AvailabilityChartProps {
  service: ResourceKey;
  range: Range;
  /** The start of the current outage. */
  downSince?: number;
}

export function AvailabilityChart({ service, range, downSince }: AvailabilityChartProps) {
  const query = useQuery(
    (signal) => {
      const intervals = intervalsOf(range);
      return Promise.all([
        getAvailability(service, intervals, signal),
        getRelatedChanges(service, intervals, signal),
        getEndedOutages(service, intervals.since, signal),
      ]);
    },
    [range.key, downSince],
    { live: chartPollMs(range) },
  );
  const open = downSince ? [{ since: downSince, until: Infinity }] : [];
  return (
    <Async query={query}>
      {([history, changes, ended]) => (
        <>
          <Plot history={history} changes={changes.rows} outages={[...ended, ...open]} />
          <div class="timechart-notes">
            {changes.rows.length > 0 && (
              <Disclosure label={t.markedChanges(changes.rows.length)}>
                <EventList events={changes.rows.toReversed()} namespace={service.namespace} />
              </Disclosure>
            )}
            <ChangeCaveats changes={changes} namespace={service.namespace} />
            <MissingNodesNote nodes={[...history.silent, ...changes.silent]} />
          </div>
        </>
      )}
    </Async>
  );
}
