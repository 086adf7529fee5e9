import { type ResourceKey, parseHash, serviceUrl } from "@/lib/router";

/** The parameters that select events. The page and the API use the same names. */
export type Filter = Partial<
  Record<
    "namespaceId" | "groupName" | "serviceName" | "dataId" | "address" | "user" | "kind",
    string
  >
>;

/** A time range as a URL has it: Unix milliseconds, ISO 8601, or a duration before now. */
export interface RangeParams {
  since?: string | number | null;
  until?: string | number | null;
}

function search(values: object): URLSearchParams {
  const present = Object.entries(values).filter(([, value]) => value);
  return new URLSearchParams(present.map(([name, value]) => [name, String(value)]));
}

/** A link from the timeline to itself stays in its namespace. */
export function timelineUrl(params: Filter & RangeParams): string {
  const { path, query } = parseHash(location.hash);
  const namespaceId = path === "timeline" ? query.get("namespaceId") : null;
  return `#/timeline?${search({ namespaceId, ...params })}`;
}

export const serviceTimelineUrl = (service: ResourceKey, range?: RangeParams) =>
  `${serviceUrl(service)}?${search({ tab: "timeline", ...range })}`;
