import { type ResourceKey, serviceUrl } from "@/lib/router";

/** The parameters that select events. The page and the API use the same names. */
export const FILTER_NAMES = [
  "namespaceId",
  "groupName",
  "serviceName",
  "dataId",
  "address",
  "user",
  "kind",
] as const;

export type Filter = Partial<Record<(typeof FILTER_NAMES)[number], string>>;

/** A time range as a URL has it: Unix milliseconds, ISO 8601, or a duration before now. */
export interface RangeParams {
  since?: string | number | null;
  until?: string | number | null;
}

function search(values: object): URLSearchParams {
  const present = Object.entries(values).filter(([, value]) => value);
  return new URLSearchParams(present.map(([name, value]) => [name, String(value)]));
}

export const timelineUrl = (params: Filter & RangeParams) => `#/timeline?${search(params)}`;

export const serviceTimelineUrl = (service: ResourceKey, range?: RangeParams) =>
  `${serviceUrl(service)}?${search({ tab: "timeline", ...range })}`;
