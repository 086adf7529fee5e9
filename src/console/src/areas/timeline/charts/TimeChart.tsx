// The frame of a chart over equal intervals: its axis, and the selection of a period.

import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import { formatClock } from "@/lib/format";
import { Table } from "@/ui";
import { DAY, MINUTE } from "../clock";
import { Disclosure } from "../parts";
import { type Period, floorTo, formatDate, formatPeriod, roundStep, selectPeriod } from "../range";
import { t } from "../texts";
import "./charts.css";

const TICKS_MAX = 8;
const PAGE_STEP = 10;

export const percent = (share: number) => `${share * 100}%`;

function Axis({ since, until }: Period) {
  const step = roundStep(until - since, TICKS_MAX);
  const first = floorTo(since, step);
  const ticks = Array.from({ length: TICKS_MAX + 1 }, (_, index) => first + index * step);

  const label = (time: number) => {
    const clock = formatClock(time);
    if (step >= DAY || clock === "00:00:00") return formatDate(time).slice(5);
    return step < MINUTE ? clock : clock.slice(0, 5);
  };
  return (
    <div class="timechart-axis" aria-hidden="true">
      {ticks
        .filter((time) => time >= since && time < until)
        .map((time) => (
          <span key={time} style={{ left: percent((time - since) / (until - since)) }}>
            {label(time)}
          </span>
        ))}
    </div>
  );
}

/** Tracks the intervals under the pointer or the keyboard's cursor. Indexes are inclusive. */
function useSelection(count: number, onSelect: (first: number, last: number) => void) {
  const [state, setState] = useState<{ anchor: number; cursor: number } | null>(null);
  const clamp = (index: number) => Math.max(0, Math.min(count - 1, index));
  const cursor = clamp(state?.cursor ?? count);
  const anchor = clamp(state?.anchor ?? count);

  const clear = () => setState(null);
  const move = (index: number, extend: boolean) =>
    setState({ anchor: extend ? anchor : index, cursor: index });
  const finish = (index: number) => {
    clear();
    onSelect(Math.min(anchor, index), Math.max(anchor, index));
  };

  type Pointer = PointerEvent & { currentTarget: HTMLElement };
  const isDragging = (event: Pointer) => event.currentTarget.hasPointerCapture(event.pointerId);
  const indexAt = (event: Pointer) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    return clamp(Math.floor(((event.clientX - left) / width) * count));
  };

  const handlers = {
    onPointerDown(event: Pointer) {
      if (event.button !== 0) return;
      event.currentTarget.setPointerCapture(event.pointerId);
      move(indexAt(event), false);
    },
    onPointerMove: (event: Pointer) => move(indexAt(event), isDragging(event)),
    onPointerUp: (event: Pointer) => isDragging(event) && finish(indexAt(event)),
    onPointerLeave: clear,
    onBlur: clear,
    onKeyDown(event: KeyboardEvent) {
      if (event.altKey || event.ctrlKey || event.metaKey) return;
      if (event.key === "Enter") return finish(cursor);
      if (event.key === "Escape") return clear();

      const step = {
        ArrowLeft: -1,
        ArrowRight: 1,
        PageDown: -PAGE_STEP,
        PageUp: PAGE_STEP,
        Home: -count,
        End: count,
      }[event.key];
      if (!step) return;
      event.preventDefault();
      move(clamp(cursor + step), event.shiftKey);
    },
  };
  const first = Math.min(anchor, cursor);
  const last = Math.max(anchor, cursor);
  return { isActive: state !== null, cursor, first, last, handlers };
}

interface TimeChartProps {
  label: string;
  since: number;
  intervalMs: number;
  count: number;
  /** The labels to the left of the plot. */
  scale: ComponentChildren;
  /** The values of the intervals from `start` to before `end`, in words. */
  describe: (start: number, end: number) => string;
  /** Whether the table lists an interval. */
  isNotable: (index: number) => boolean;
  children: ComponentChildren;
}

export function TimeChart(props: TimeChartProps) {
  const { label, since, intervalMs, count, describe } = props;
  const periodOf = (first: number, last = first) => ({
    since: since + first * intervalMs,
    until: since + (last + 1) * intervalMs,
  });
  const { isActive, cursor, first, last, handlers } = useSelection(count, (from, to) =>
    selectPeriod(periodOf(from, to)),
  );
  const readout = `${formatPeriod(periodOf(first, last))} · ${describe(first, last + 1)}`;
  const hintId = useId();
  return (
    <div class="timechart">
      <div class="timechart-scale">{props.scale}</div>
      <div
        {...handlers}
        class="timechart-plot"
        role="slider"
        tabIndex={0}
        aria-label={label}
        aria-describedby={hintId}
        aria-valuemin={0}
        aria-valuemax={count - 1}
        aria-valuenow={cursor}
        aria-valuetext={readout}
      >
        {props.children}
        {isActive && (
          <div
            class="timechart-selection"
            style={{ left: percent(first / count), width: percent((last - first + 1) / count) }}
          />
        )}
      </div>
      <Axis {...periodOf(0, count - 1)} />
      <p class="timechart-readout small">
        {isActive ? readout : <span class="timechart-pointer-hint muted">{t.pointerHint}</span>}
        <span id={hintId} class="timechart-key-hint muted" hidden={isActive}>
          {t.keyHint}
        </span>
      </p>
      <Disclosure label={t.asTable}>
        <Table
          label={label}
          rows={[...Array(count).keys()].filter(props.isNotable)}
          rowKey={(index) => String(periodOf(index).since)}
          empty={<p class="muted">{t.noEvents}</p>}
          columns={[
            { header: t.time, kind: "name", cell: (index) => formatPeriod(periodOf(index)) },
            { header: t.details, cell: (index) => describe(index, index + 1) },
          ]}
        />
      </Disclosure>
    </div>
  );
}
