// Times and spans of time as people read them. Not by `Intl`: its first use takes a browser 15 ms.

import { h } from "./dom.js";
import { t } from "./texts.js";

/** A span of time in its largest unit: "4 min". */
export function span(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  const [count, unit] =
    seconds < 90 ? [seconds, "seconds"]
    : seconds < 5400 ? [Math.round(seconds / 60), "minutes"]
    : seconds < 129600 ? [Math.round(seconds / 3600), "hours"]
    : [Math.round(seconds / 86400), "days"];
  return t(`span ${unit}`, { count });
}

/** Milliseconds up to which a time is told by how long ago it was. */
const RECENT = 86400000;

/** How long ago it was, or when; the exact time on hover. */
export function when(unixMs) {
  const at = new Date(Number(unixMs));
  const two = (number) => String(number).padStart(2, "0");
  const day = [at.getFullYear(), two(at.getMonth() + 1), two(at.getDate())].join("-");
  const exact = `${day} ${[at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(":")}`;
  const past = Date.now() - at;
  return h("time", { datetime: at.toISOString(), title: exact }, past < RECENT ? t("ago", { span: span(past) }) : exact);
}
