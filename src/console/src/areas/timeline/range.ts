// The time range in the URL, and its division into the intervals of a chart.

import { formatClock, formatTime } from "@/lib/format";
import { parseHash, setQuery } from "@/lib/router";
import { useStore } from "@/lib/store";
import { DAY, HOUR, MINUTE, SECOND, clockOffset, serverNow } from "./clock";
import type { RangeParams } from "./urls";

const DEFAULT_SINCE = "24h";
const UNITS: Record<string, number> = { s: SECOND, m: MINUTE, h: HOUR, d: DAY };
const LATEST_TIME = Date.UTC(9999, 0);
const INTERVALS_MAX = 120;

const ROUND_STEPS = [
  ...[1, 2, 5, 10, 15, 30].map((count) => count * SECOND),
  ...[1, 2, 5, 10, 15, 30].map((count) => count * MINUTE),
  ...[1, 2, 3, 6, 12].map((count) => count * HOUR),
];

/** Unix milliseconds; `until` is exclusive. */
export interface Period {
  since: number;
  until: number;
}

export interface Range {
  since: string;
  /** Without an end, the range follows the present. */
  until: string | null;
  /** The URL has a range that cannot be used, so this is the default. */
  isFallback: boolean;
  /** Changes when the range's data must be loaded again. */
  key: string;
}

function parseTime(text: string): number {
  const [, count, unit = ""] = /^(\d+)([smhd])$/.exec(text) ?? [];
  if (count) return Math.max(0, serverNow() - Number(count) * (UNITS[unit] ?? NaN));
  if (/^\d+$/.test(text)) return Number(text);
  return /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text) : NaN;
}

export const periodOf = ({ since, until }: Pick<Range, "since" | "until">): Period => ({
  since: parseTime(since),
  until: until ? parseTime(until) : serverNow(),
});

export const isValid = ({ since, until }: Period) =>
  since >= 0 && since < until && until < LATEST_TIME;

export function useRange(query: URLSearchParams): Range {
  const offset = useStore(clockOffset);
  const given = { since: query.get("since") || DEFAULT_SINCE, until: query.get("until") || null };
  const isFallback = !isValid(periodOf(given));
  const range = isFallback ? { since: DEFAULT_SINCE, until: null } : given;
  return { ...range, isFallback, key: `${range.since} ${range.until} ${offset}` };
}

/** Whether new events can still fall into the range. */
export const isLive = (range: Range) => periodOf(range).until > serverNow() - MINUTE;

export const selectPeriod = ({ since, until }: Period) =>
  setQuery({ since: String(Math.max(0, Math.floor(since))), until: Math.ceil(until) });

/** Five minutes before and after a time. */
export function around(time: number): Period {
  const minute = time - (time % MINUTE);
  return { since: minute - 5 * MINUTE, until: minute + 6 * MINUTE };
}

/** The range for a link from an event: that of the page, unless the event is outside it. */
export function rangeIncluding(time: number): RangeParams {
  const { query } = parseHash(location.hash);
  const since = query.get("since");
  const until = query.get("until");
  const start = parseTime(since || DEFAULT_SINCE);
  const isInside = time >= start && (!until || time < parseTime(until));
  return isInside ? { since, until } : around(time);
}

/** The shortest round duration that divides `span` into at most `count` parts. */
export const roundStep = (span: number, count: number) =>
  ROUND_STEPS.find((step) => step * count >= span) ?? Math.ceil(span / count / DAY) * DAY;

/** Rounds down to a multiple of `step` in local time. */
export function floorTo(time: number, step: number): number {
  const zone = new Date(time).getTimezoneOffset() * MINUTE;
  return Math.floor((time - zone) / step) * step + zone;
}

/** Covers a range with intervals that begin at round times, so that a reload moves no bar. */
export function intervalsOf(range: Range): Period & { buckets: number } {
  const period = periodOf(range);
  const step = roundStep(period.until - period.since - SECOND, INTERVALS_MAX);
  const since = Math.max(0, floorTo(period.since, step));
  const buckets = Math.ceil((period.until - since) / step);
  return { since, until: since + buckets * step, buckets };
}

/** How often a chart is reloaded. A long range costs the nodes more, and changes less. */
export function chartPollMs(range: Range): number | false {
  const { since, until } = periodOf(range);
  return isLive(range) && (until - since < 2 * HOUR ? 5 * SECOND : 30 * SECOND);
}

export const formatDate = (time: number) => formatTime(time).slice(0, 10);

export function formatPeriod({ since, until }: Period): string {
  const end = formatDate(since) === formatDate(until) ? formatClock(until) : formatTime(until);
  return `${formatTime(since)} – ${end}`;
}

/** The browser's time zone at a time: "UTC+8". */
export function formatZone(time: number): string {
  const parts = new Intl.DateTimeFormat("en", { timeZoneName: "shortOffset" }).formatToParts(time);
  return parts.find(({ type }) => type === "timeZoneName")?.value.replace("GMT", "UTC") ?? "";
}
