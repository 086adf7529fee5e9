// Client problems, and the explanations of what a client receives.

import { api, orIfForbidden } from "@/lib/api";
import type { ClientProblem } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type ResourceKey, configUrl, serviceUrl, urlWith } from "@/lib/router";
import { paramsOf } from "../configs/api";
import { serviceParams } from "../naming/api";

const PATH = "console/nacre";

/** Each request makes all nodes scan their clients. */
export const POLL_MS = 10_000;

const LOGIN_KINDS: ClientProblem["kind"][] = ["wrong-password", "unknown-user", "login-throttled"];

export const URLS = { config: configUrl, naming: serviceUrl };

export type ResourceType = keyof typeof URLS;

export interface ProblemFilter {
  namespaceId?: string;
  /** A client ID, an address or an application. */
  client?: string;
}

export const problemsUrl = (filter: ProblemFilter) => urlWith("#/problems", { ...filter });

export const explainUrl = (type: ResourceType, key: ResourceKey, client?: string) =>
  `${URLS[type](key)}/explain${client ? `?${new URLSearchParams({ client })}` : ""}`;

/** The data is `null` for a user who may not read the problems. */
export const useProblems = ({ namespaceId, client }: ProblemFilter = {}) =>
  useQuery(
    (signal) =>
      api
        .get(
          `${PATH}/problems`,
          { namespaceId: namespaceId || null, client: client || null },
          { signal },
        )
        .catch(orIfForbidden(null)),
    [namespaceId, client],
    { live: POLL_MS },
  );

/** Logins use HTTP, so only the address ties one to a connection, whose ID contains it. */
export const isLoginFrom = ({ kind, address }: ClientProblem, clientId: string) =>
  LOGIN_KINDS.includes(kind) && address === clientId.split("_")[1];

export const explainConfig = (key: ResourceKey, client: string | null, signal: AbortSignal) =>
  api.get(`${PATH}/explain/config`, { ...paramsOf(key), client }, { signal });

export const explainService = (key: ResourceKey, client: string | null, signal: AbortSignal) =>
  api.get(`${PATH}/explain/service`, { ...serviceParams(key), client }, { signal });
