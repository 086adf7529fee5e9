// The routes of exports, links and sources: docs/sharing.md.

import { api } from "@/lib/api";
import type {
  ConfigSources,
  Export,
  ExportRequest,
  Link,
  LinkRequest,
  ServiceSources,
  SharingRule,
  Source,
  SourcedInstance,
} from "@/lib/messages";
import type { ResourceKey } from "@/lib/router";
import { paramsOf } from "../configs/api";
import { type Instance, serviceParams } from "../naming/api";

const PATH = "console/core/sharing";
const KIND_PATHS = { service: "console/ns/service", config: "console/cs/config" } as const;

export type Kind = keyof typeof KIND_PATHS;

/** What the forms of exports and links have in common. `revision` is 0 for a new record. */
export type Rule = Omit<SharingRule, "user" | "modifyTime">;

export type ExportForm = Rule &
  Pick<Export, "consumers" | "countInRollouts" | "dubboInterfaces" | "dependents"> &
  Partial<Pick<Export, "roles">>;
export type LinkForm = Rule & { sources: Source[] } & Partial<Omit<Link, "sources">>;

export type Sources = ConfigSources | ServiceSources;

/** The schema leaves the fields of an instance open, because they are Nacos'. */
export type ServiceSourcesWithInstances = Omit<ServiceSources, "instances"> & {
  instances: (Instance & SourcedInstance)[];
};

export const getSharing = (namespaceId: string, signal?: AbortSignal) =>
  api.get(PATH, { namespaceId }, { signal });

/** The revision makes a write fail if another administrator changed the record meanwhile. */
const keyOf = ({ namespaceId, name, revision }: Rule) => ({
  namespaceId,
  name: name.trim(),
  revision,
});

export const saveRule = (
  type: "export" | "link",
  rule: Rule,
  fields: Partial<ExportRequest | LinkRequest>,
  force = false,
) =>
  api.json(
    "PUT",
    `${PATH}/${type}`,
    { ...keyOf(rule), force },
    {
      kind: rule.kind,
      groupName: rule.groupName.trim(),
      pattern: rule.pattern.trim(),
      comment: rule.comment.trim(),
      dubbo: (rule.kind === "service" && rule.dubbo) || undefined,
      ...fields,
    },
  );

export const deleteRule = (type: "export" | "link", rule: Rule, force = false) =>
  api.delete(`${PATH}/${type}`, { ...keyOf(rule), force });

export const listLinked = (
  kind: Kind,
  query: { namespaceId: string; search: string; pageNo?: number; pageSize: number },
  signal: AbortSignal,
) => api.get(`${KIND_PATHS[kind]}/linked`, query, { signal });

export const getConfigSources = (key: ResourceKey, signal?: AbortSignal) =>
  api.get(`${KIND_PATHS.config}/sources`, paramsOf(key), { signal });

export const getServiceSources = (key: ResourceKey, signal: AbortSignal) =>
  api.get(`${KIND_PATHS.service}/sources`, serviceParams(key), {
    signal,
  }) as Promise<ServiceSourcesWithInstances>;

export const activeSources = (sources: Sources | null | undefined): Source[] =>
  sources?.sources.filter(({ active }) => active) ?? [];

export const isPattern = (consumer: string) => consumer.includes("*");

/** Whether one of an export's consumers is this namespace, or a pattern that matches it. */
export function allows(consumers: string[], id: string): boolean {
  return consumers.some((consumer) => {
    const [start = "", end] = consumer.split("*");
    if (end === undefined) return consumer === id;
    return id.startsWith(start) && id.slice(start.length).endsWith(end);
  });
}
