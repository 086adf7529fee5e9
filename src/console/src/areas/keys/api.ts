// The routes of keys: docs/config-keys.md. None of them writes a configuration.

import { type Values, api } from "@/lib/api";
import type * as messages from "@/lib/messages";
import {
  ALL_NAMESPACES,
  type ResourceKey,
  configUrl,
  listUrl,
  namespaceFilter,
  urlWith,
} from "@/lib/router";

const PATH = "console/nacre/keys";

/** The server's limit for one configuration. */
export const EDITS_MAX = 1000;

/** Each value also comes masked, and the page decides which form to display. */
const WITH_SECRETS = { showSecrets: true };

const get = <T>(route: string, query: Values, signal?: AbortSignal) =>
  api.get<T>(`${PATH}/${route}`, { ...query, ...WITH_SECRETS }, { signal });

const post = <T>(route: string, body: object, signal?: AbortSignal) =>
  api.post<T>(`${PATH}/${route}`, JSON.stringify(body), {
    query: WITH_SECRETS,
    headers: { "content-type": "application/json" },
    signal,
  });

export const listKeys = (source: messages.KeySource, signal?: AbortSignal) =>
  post<messages.KeyList>("list", source, signal);

export const diffKeys = (request: messages.KeyDiffRequest, signal?: AbortSignal) =>
  post<messages.KeyDiff>("diff", request, signal);

export const previewEdit = (request: messages.KeyEditRequest) =>
  post<messages.KeyEditResult>("edit", request);

export const previewReplacement = (request: messages.KeyReplaceRequest, signal: AbortSignal) =>
  post<messages.KeyReplacement>("replace", request, signal);

export const searchKeys = (query: Values, signal: AbortSignal) =>
  get<messages.KeySearchResult>("search", query, signal);

export const getKeyHistory = (query: Values, signal: AbortSignal) =>
  get<messages.KeyHistory>("history", query, signal);

export const compareKeys = (query: Values, signal: AbortSignal) =>
  get<messages.KeyComparison>("compare", query, signal);

export type KeyName = Pick<messages.KeyEntry, "profile" | "key">;

export const idOfKey = ({ profile, key }: KeyName) => JSON.stringify([profile, key]);

export const labelOfKey = ({ profile, key }: KeyName) => (profile ? `${key} (${profile})` : key);

export const configOf = ({ namespaceId, groupName, dataId }: messages.KeyFile): ResourceKey => ({
  namespace: namespaceId,
  group: groupName,
  name: dataId,
});

export const urlOfFile = (file: messages.KeyFile) => configUrl(configOf(file));

/** Whether a searched text looks like a key, so that the search by key is worth offering. */
export const isDottedKey = (text: string) => /^\p{L}[^\s.:/=]*\.[^\s:/=]*$/u.test(text);

export const keySearchUrl = (key: string, scope = ALL_NAMESPACES) =>
  urlWith("#/keys", { key, namespace: namespaceFilter(scope) });

export const replaceUrl = (scope: string) =>
  urlWith("#/keys/replace", { namespace: namespaceFilter(scope) });

export const compareUrl = (source: string, target: string) =>
  `${listUrl(source, "compare")}/${encodeURIComponent(target)}`;

export const pairUrl = (source: ResourceKey, { namespace, group, name }: ResourceKey) =>
  `${configUrl(source)}/compare?${new URLSearchParams({ namespace, group, name })}`;
