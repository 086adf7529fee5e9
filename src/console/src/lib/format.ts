import { language } from "./i18n";
import { common } from "./texts";

export const formatNumber = (value: number): string =>
  value.toLocaleString(language, { maximumFractionDigits: 2 });

export function formatBytes(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  const value = bytes / 1024 ** power;
  return `${value.toFixed(power > 0 && value < 100 ? 1 : 0)} ${units[power]}`;
}

/** A duration in its largest unit: "4 min". */
export function formatDuration(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 90) return `${seconds} ${common.units.s}`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} ${common.units.min}`;
  if (seconds < 129_600) return `${Math.round(seconds / 3600)} ${common.units.h}`;
  return `${Math.round(seconds / 86_400)} ${common.units.d}`;
}

/** The application's name that a client reports. Empty if it is an SDK's placeholder. */
export const reportedName = (appName: string): string =>
  ["unknown", "-"].includes(appName) ? "" : appName;

export const formatAppName = (appName: string): string =>
  reportedName(appName) || common.notReported;

const pad = (value: number) => String(value).padStart(2, "0");

/** The local time of day: "14:03:59". */
export function formatClock(unixMs: number): string {
  const at = new Date(unixMs);
  return [at.getHours(), at.getMinutes(), at.getSeconds()].map(pad).join(":");
}

/** The local date and time: "2025-03-01 14:03:59". */
export function formatTime(unixMs: number): string {
  const at = new Date(unixMs);
  return `${at.getFullYear()}-${pad(at.getMonth() + 1)}-${pad(at.getDate())} ${formatClock(unixMs)}`;
}

/** The items of a typed list, separated by white space, commas or semicolons. */
export const splitList = (text: string): string[] => text.split(/[\s,;，；、]+/).filter(Boolean);
