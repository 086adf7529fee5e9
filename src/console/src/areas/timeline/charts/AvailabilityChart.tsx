import { formatNumber } from "@/lib/format";
import type { AvailabilityHistory, TimelineEvent } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { Async } from "@/ui";
import { getAvailability, getRelatedChanges } from "../api";
import { EventList } from "../events/EventList";
import { ChangeCaveats } from "../events/OutageSequence";
import { Disclosure, MissingNodes } from "../parts";
import { type Range, chartPollMs, intervalsOf } from "../range";
import { t } from "../texts";
import { TimeChart, percent } from "./TimeChart";

/** The bars show each interval's minimum, so that a short outage is visible in a week. */
function Bars({ history, peak }: { history: AvailabilityHistory; peak: number }) {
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
              {bar(lowest === 0 ? "outage" : "known", index, peak)}
              {lowest === 0 ? bar("zero", index, peak / 16) : bar("available", index, lowest)}
              {lowest > 0 && <path class="timechart-level" d={`M${index} ${peak - lowest}h1`} />}
            </g>
          ),
      )}
    </svg>
  );
}

function Plot({ history, changes }: { history: AvailabilityHistory; changes: TimelineEvent[] }) {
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
      <Bars history={history} peak={peak} />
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
  /** The chart is reloaded when an outage begins or ends. */
  downSince?: number;
}

export function AvailabilityChart({ service, range, downSince }: AvailabilityChartProps) {
  const query = useQuery(
    (signal) => {
      const intervals = intervalsOf(range);
      return Promise.all([
        getAvailability(service, intervals, signal),
        getRelatedChanges(service, intervals, signal),
      ]);
    },
    [range.key, downSince],
    { live: chartPollMs(range) },
  );
  return (
    <Async query={query}>
      {([history, changes]) => (
        <>
          <Plot history={history} changes={changes.rows} />
          <div class="timechart-notes">
            {changes.rows.length > 0 && (
              <Disclosure label={t.markedChanges(changes.rows.length)}>
                <EventList events={changes.rows.toReversed()} namespace={service.namespace} />
              </Disclosure>
            )}
            <ChangeCaveats changes={changes} namespace={service.namespace} />
            <MissingNodes nodes={[...history.silent, ...changes.silent]} />
          </div>
        </>
      )}
    </Async>
  );
}
