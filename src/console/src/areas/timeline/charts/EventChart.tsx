// Each category has its own lane and scale, so that 10,000 registrations cannot hide one outage.

import type { TimelineHistogram } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { Async, type Tone } from "@/ui";
import { getHistogram } from "../api";
import { type Range, chartPollMs, intervalsOf } from "../range";
import { t } from "../texts";
import type { Filter } from "../urls";
import { TimeChart, percent } from "./TimeChart";

export const CATEGORIES = ["outage", "config", "operator", "instance", "node"] as const;

type Lane = (typeof CATEGORIES)[number] | "gap";

const TONES: Record<Lane, Tone> = {
  outage: "danger",
  config: "info",
  operator: "info",
  instance: "neutral",
  node: "warning",
  gap: "warning",
};

/** The share of a lane's height that a single event gets at least. */
const BAR_MIN = 0.25;

const sum = (values: number[]) => values.reduce((total, value) => total + value, 0);

function Bars({ values, tone }: { values: number[]; tone: Tone }) {
  const peak = Math.max(...values);
  return (
    <svg
      class={`timechart-lane tone-${tone}`}
      viewBox={`0 0 ${values.length} 1`}
      preserveAspectRatio="none"
      aria-hidden="true"
    >
      {values.map((value, index) => {
        if (value === 0) return null;
        const height = Math.max(BAR_MIN, value / peak);
        return <rect key={index} x={index + 0.05} y={1 - height} width={0.9} height={height} />;
      })}
    </svg>
  );
}

function Lanes({ histogram }: { histogram: TimelineHistogram }) {
  const { since, intervalMs, recordedSince } = histogram;
  const count = histogram.gap.length;
  const lanes: readonly Lane[] = sum(histogram.gap) > 0 ? [...CATEGORIES, "gap"] : CATEGORIES;
  const unrecorded = Math.min(count, Math.floor((recordedSince - since) / intervalMs));

  const describe = (start: number, end: number) => {
    const counts = lanes.flatMap((lane) => {
      const total = sum(histogram[lane].slice(start, end));
      return total > 0 ? [t.eventCount(t.categories[lane], total)] : [];
    });
    return counts.join(" · ") || (end <= unrecorded ? t.notRecorded : t.noEvents);
  };
  return (
    <TimeChart
      label={t.eventChart}
      since={since}
      intervalMs={intervalMs}
      count={count}
      scale={lanes.map((lane) => (
        <span key={lane} class="timechart-lane-label">
          {t.categories[lane]}
        </span>
      ))}
      describe={describe}
      isNotable={(index) => lanes.some((lane) => histogram[lane][index])}
    >
      {unrecorded > 0 && (
        <div class="timechart-unrecorded" style={{ width: percent(unrecorded / count) }}>
          {unrecorded > count / 3 && <span>{t.notRecorded}</span>}
        </div>
      )}
      {lanes.map((lane) => (
        <Bars key={lane} values={histogram[lane]} tone={TONES[lane]} />
      ))}
    </TimeChart>
  );
}

export function EventChart({ filter, range }: { filter: Filter; range: Range }) {
  const query = useQuery(
    (signal) => getHistogram({ ...filter, ...intervalsOf(range) }, signal),
    [JSON.stringify(filter), range.key],
    { live: chartPollMs(range) },
  );
  return <Async query={query}>{(histogram) => <Lanes histogram={histogram} />}</Async>;
}
