// Gray releases. All of them use one route that requires a rule, so none can reach every client
// by mistake.

import { api } from "@/lib/api";
import type { ResourceKey } from "@/lib/router";
import { type Config, type Version, detailsOf, nullIfNotFound, paramsOf } from "./api";

const PATH = "console/cs/config/gray";

/** By IP address, by tag, and by label. */
export type RuleType = "beta" | "tag" | "tagv2";

export interface Rule {
  type: RuleType;
  expr: string;
  priority: number;
}

export interface Gray extends Config {
  grayName: string;
  rule: Rule;
}

/** The priorities that Nacos gives to these types. */
export const FIXED_PRIORITY = { beta: 2 ** 31 - 1, tag: 2 ** 31 - 2 };

export async function getGray(
  key: ResourceKey,
  grayName: string,
  signal?: AbortSignal,
): Promise<Gray | null> {
  const gray = await api
    .get<Config & { grayRule: string }>(PATH, { ...paramsOf(key), grayName }, { signal })
    .catch(nullIfNotFound);
  return gray && { ...gray, grayName, rule: JSON.parse(gray.grayRule) as Rule };
}

/** In the order in which the server tries them. */
export async function getGrays(
  key: ResourceKey,
  config: Config | null,
  signal?: AbortSignal,
): Promise<Gray[]> {
  const grays = await Promise.all(
    (config?.grayNames ?? []).map((name) => getGray(key, name, signal)),
  );
  return grays.filter((gray) => gray !== null).sort((a, b) => b.rule.priority - a.rule.priority);
}

export const publishGray = (
  key: ResourceKey,
  grayName: string,
  rule: Rule,
  version: Version,
  casMd5: string,
) =>
  api.post(
    PATH,
    {
      ...paramsOf(key),
      ...detailsOf(version),
      content: version.content,
      grayName,
      grayType: rule.type,
      grayVersion: rule.type === "tagv2" ? "1.1.0" : "1.0.0",
      grayRuleExp: rule.expr,
      grayPriority: rule.priority,
    },
    { headers: { casMd5 } },
  );

export const stopGray = (key: ResourceKey, grayName: string) =>
  api.delete(PATH, { ...paramsOf(key), grayName });
