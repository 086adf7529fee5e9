// Requests about applications and their processes.

import { api } from "@/lib/api";
import type { ApplicationList, ApplicationSummary, ResourceStatus } from "@/lib/messages";
import { listUrl } from "@/lib/router";
import type { Coverage, InNamespace } from "@/lib/scope";

/** Each request surveys the clients of all nodes, so these pages poll slowly. */
export const REFRESH = { live: 10_000 };
export const REFRESH_ALL = { live: 60_000 };

export const applicationUrl = (namespace: string, name: string) =>
  `${listUrl(namespace, "applications")}/${encodeURIComponent(name)}`;

/** Worst first, as the server sorts one namespace. */
const ORDER: ResourceStatus[] = [
  "down",
  "unavailable",
  "disabled",
  "drained",
  "degraded",
  "partly-disabled",
  "unknown",
  "no-instances",
  "healthy",
];

/** The rows of the first `namespaces` namespaces. */
export interface Progress {
  namespaces: number;
  rows: InNamespace<ApplicationSummary>[];
}

export async function listApplications(
  { namespaces }: Coverage,
  signal: AbortSignal,
  onProgress: (progress: Progress) => void,
) {
  const lists: ApplicationList[] = [];
  let rows: Progress["rows"] = [];

  // One after another, because the server limits concurrent surveys.
  for (const namespace of namespaces) {
    const path = "console/nacre/applications";
    const list = await api.get(path, { namespaceId: namespace }, { signal });
    lists.push(list);
    rows = [...rows, ...list.rows.map((row) => ({ ...row, namespace }))];
    rows.sort((one, other) => ORDER.indexOf(one.status) - ORDER.indexOf(other.status));
    onProgress({ namespaces: lists.length, rows });
  }

  const coverage = {
    silent: [...new Set(lists.flatMap(({ coverage }) => coverage.silent))],
    truncated: lists.some(({ coverage }) => coverage.truncated),
    reconnecting: lists.some(({ coverage }) => coverage.reconnecting),
  };
  return { rows, coverage, unattributed: lists.flatMap((list) => list.unattributed) };
}

export const getApplication = (namespaceId: string, name: string, signal: AbortSignal) =>
  api.get("console/nacre/application", { namespaceId, name }, { signal });

/** The applications of all namespaces whose names contain `text`. */
export async function findApplications(text: string, signal: AbortSignal) {
  const path = "console/nacre/applications/find";
  return (await api.get(path, { text }, { signal })).rows;
}
