// The routes of keys: docs/config-keys.md. None of them writes a configuration.

import { api, reader } from "@/lib/api";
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

export const listKeys = (source: messages.KeySource, signal?: AbortSignal) =>
  api.json("POST", `${PATH}/list`, WITH_SECRETS, source, { signal });

export const diffKeys = (request: messages.KeyDiffRequest, signal?: AbortSignal) =>
  api.json("POST", `${PATH}/diff`, WITH_SECRETS, request, { signal });

export const previewEdit = (request: messages.KeyEditRequest) =>
  api.json("POST", `${PATH}/edit`, WITH_SECRETS, request);

export const previewReplacement = (request: messages.KeyReplaceRequest, signal: AbortSignal) =>
  api.json("POST", `${PATH}/replace`, WITH_SECRETS, request, { signal });

export const searchKeys = reader(`${PATH}/search`, WITH_SECRETS);
export const getKeyHistory = reader(`${PATH}/history`, WITH_SECRETS);
export const compareKeys = reader(`${PATH}/compare`, WITH_SECRETS);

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
