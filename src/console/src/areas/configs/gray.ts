// Gray releases. All of them use one route that requires a rule, so none can reach every client
// by mistake.

import { type Paged, api } from "@/lib/api";
import type { ResourceKey } from "@/lib/router";
import {
  type Config,
  type Encryption,
  type Version,
  nullIfNotFound,
  paramsOf,
  publishParams,
  withDataKey,
} from "./api";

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
  const gray = await (
    api.get(PATH, { ...paramsOf(key), grayName }, { signal }) as Promise<
      Config & Encryption & { grayRule: string }
    >
  ).catch(nullIfNotFound);
  return gray && { ...withDataKey(gray), grayName, rule: JSON.parse(gray.grayRule) as Rule };
}

/** A configuration that does not exist, but whose releases are still served. */
export interface Orphan {
  groupName: string;
  dataId: string;
  grayNames: string[];
}

export async function getOrphans(
  query: { namespaceId: string; groupName?: string; dataId?: string; pageSize?: number },
  signal?: AbortSignal,
) {
  const { totalCount, pageItems } = (await api.get(
    "console/cs/config/list",
    { ...query, orphanedGrays: true },
    { signal },
  )) as Paged<Orphan>;
  return { totalCount, rows: pageItems };
}

/** In the order in which the server tries them. */
export async function getGrays(
  key: ResourceKey,
  config: Config | null,
  signal?: AbortSignal,
): Promise<Gray[]> {
  const source = config ?? (await getOrphans(paramsOf(key), signal)).rows[0];
  const grays = await Promise.all(
    (source?.grayNames ?? []).map((name) => getGray(key, name, signal)),
  );
  return grays.filter((gray) => gray !== null).sort((a, b) => b.rule.priority - a.rule.priority);
}

export const ruleParams = ({ type, expr }: Rule) => ({
  grayType: type,
  grayVersion: type === "tagv2" ? "1.1.0" : "1.0.0",
  grayRuleExp: expr,
});

export const publishGray = (
  key: ResourceKey,
  grayName: string,
  rule: Rule,
  version: Version,
  casMd5: string,
  comment: string,
) =>
  api.post(
    PATH,
    {
      ...publishParams(key, version, comment),
      grayName,
      ...ruleParams(rule),
      grayPriority: rule.priority,
    },
    { headers: { casMd5 } },
  );

export const stopGray = (key: ResourceKey, grayName: string) =>
  api.delete(PATH, { ...paramsOf(key), grayName });
