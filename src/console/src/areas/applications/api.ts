// Requests about applications and their processes.

import { api } from "@/lib/api";
import type { Application, ApplicationList, ApplicationSummary } from "@/lib/messages";
import { listUrl } from "@/lib/router";
import type { Coverage, InNamespace } from "@/lib/scope";

/** Each request surveys the clients of all nodes, so these pages poll slowly. */
export const REFRESH = { live: 10_000 };
export const REFRESH_ALL = { live: 60_000 };

export const applicationUrl = (namespace: string, name: string) =>
  `${listUrl(namespace, "applications")}/${encodeURIComponent(name)}`;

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
    const list = await api.get<ApplicationList>(path, { namespaceId: namespace }, { signal });
    lists.push(list);
    rows = [...rows, ...list.rows.map((row) => ({ ...row, namespace }))];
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
  api.get<Application>("console/nacre/application", { namespaceId, name }, { signal });
