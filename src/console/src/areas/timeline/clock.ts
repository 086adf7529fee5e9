// The server's time. Events have its timestamps, and the browser's clock may be wrong.

import { Store, useStore } from "@/lib/store";
import { common } from "@/lib/texts";

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** A smaller difference may be the response's latency. */
const TOLERANCE_MS = 5 * SECOND;

/** How far the server's clock is ahead of the browser's. */
export const clockOffset = new Store(0);

export const serverNow = () => Date.now() + clockOffset.get();

/** Corrects the offset with the time in a response that took `latencyMs`. */
export function observeServerTime(now: number, latencyMs: number): void {
  if (Math.abs(now - serverNow()) > TOLERANCE_MS + latencyMs) clockOffset.set(now - Date.now());
}

// One timer, so that all durations on a page agree.
const ticks = new Store(0);
setInterval(() => ticks.set(ticks.get() + 1), SECOND);

/** The server's time. Renders the component again every second. */
export function useNow(): number {
  useStore(ticks);
  return serverNow();
}

/** A duration in its two largest units: "2 min 7 s". */
export function formatSpan(ms: number): string {
  const { d, h, min, s } = common.units;
  if (ms < SECOND) return `< 1 ${s}`;

  const parts = [
    { count: Math.floor(ms / DAY), unit: d },
    { count: Math.floor((ms % DAY) / HOUR), unit: h },
    { count: Math.floor((ms % HOUR) / MINUTE), unit: min },
    { count: Math.floor((ms % MINUTE) / SECOND), unit: s },
  ];
  const first = parts.findIndex(({ count }) => count > 0);
  return parts
    .slice(first, first + 2)
    .filter(({ count }) => count > 0)
    .map(({ count, unit }) => `${count} ${unit}`)
    .join(" ");
}
