import { api } from "@/lib/api";
import type * as messages from "@/lib/messages";
import { ALL_NAMESPACES, configUrl, namespaceFilter, serviceUrl, urlWith } from "@/lib/router";
import type { Only, Params } from "@/lib/routes";
import { applicationUrl } from "../applications/api";
import { addressOf } from "../naming/api";
import { downServices } from "../timeline/outages/store";

const DOWN_HITS_MAX = 50;

/** Only a search in contents sets the fields that follow the name. */
export type ConfigMatch = Required<messages.ConfigMatch>;

export type Found = Omit<messages.SearchResult, "configs"> & { configs: ConfigMatch[] };

export interface Hit {
  kind: "config" | "service" | "instance" | "application";
  namespace: string;
  group: string;
  name: string;
  url: string;
}

type Search = Params<"GET", "console/nacre/find">;

export const find = <V extends Search>(query: Only<V, Search>, signal: AbortSignal) =>
  api.get("console/nacre/find", query as Search, { signal }) as Promise<Found>;

export const findUrl = (text: string, inContents: boolean, scope = ALL_NAMESPACES) =>
  urlWith("#/find", {
    text,
    contents: inContents ? "true" : undefined,
    namespaceId: namespaceFilter(scope),
  });

export function configHit({ namespaceId, groupName, dataId }: ConfigMatch): Hit {
  const key = { namespace: namespaceId, group: groupName, name: dataId };
  return { ...key, kind: "config", url: configUrl(key) };
}

/** The IP address, or the start of one, that `text` is. A port is dropped. */
export function hostOf(text: string): string | undefined {
  const patterns = [
    /^(\d{1,3}\.\d[\d.]*)(?::\d*)?$/,
    /^\[(.+)\](?::\d*)?$/,
    /^((?:[\da-f]*:){2}[\da-f:.]*)$/i,
  ];
  return patterns.map((pattern) => pattern.exec(text.trim())?.[1]).find(Boolean);
}

export const clientsUrl = (host: string) => `#/clients?${new URLSearchParams({ text: host })}`;

function instanceHit(instance: messages.InstanceMatch): Hit {
  const key = {
    namespace: instance.namespaceId,
    group: instance.groupName,
    name: instance.serviceName,
  };
  const address = addressOf(instance);
  const url = `${serviceUrl(key)}?${new URLSearchParams({ text: `${instance.ip}:${instance.port}` })}`;
  return { ...key, kind: "instance", name: `${address} · ${key.name}`, url };
}

export function applicationHit({ namespaceId: namespace, name }: messages.FoundApplication): Hit {
  return { kind: "application", namespace, group: "", name, url: applicationUrl(namespace, name) };
}

/** The hits by name and address: prefix matches first, then shorter names. */
export function rankedHits(
  { configs, services = [], instances = [] }: Found,
  text: string,
  more: Hit[] = [],
): Hit[] {
  const serviceHits = services.map(({ namespaceId, groupName, serviceName }): Hit => {
    const key = { namespace: namespaceId, group: groupName, name: serviceName };
    return { ...key, kind: "service", url: serviceUrl(key) };
  });
  const isPrefix = ({ name }: Hit) => Number(name.toLowerCase().startsWith(text.toLowerCase()));
  return [...configs.map(configHit), ...serviceHits, ...instances.map(instanceHit), ...more].sort(
    (a, b) =>
      isPrefix(b) - isPrefix(a) || a.name.length - b.name.length || a.name.localeCompare(b.name),
  );
}

/** Puts the matching services that are down first. The server finds only registered ones. */
export function withDownServices(hits: Hit[], text: string, scope = ALL_NAMESPACES): Hit[] {
  const down = downServices()
    .filter(({ namespace }) => scope === ALL_NAMESPACES || namespace === scope)
    .filter(({ name }) => name.toLowerCase().includes(text.toLowerCase()))
    .slice(0, DOWN_HITS_MAX)
    .map((key): Hit => ({ ...key, kind: "service", url: serviceUrl(key) }));
  return [...down, ...hits.filter((hit) => !down.some(({ url }) => url === hit.url))];
}
