// Requests about applications and their processes.

import { api } from "@/lib/api";
import type { Application, ApplicationList } from "@/lib/messages";
import { listUrl } from "@/lib/router";
import { type Coverage, listEach } from "@/lib/scope";

/** Each request surveys the clients of all nodes, so these pages poll slowly. */
export const REFRESH = { live: 10_000 };
export const REFRESH_ALL = { live: 60_000 };

export const applicationUrl = (namespace: string, name: string) =>
  `${listUrl(namespace, "applications")}/${encodeURIComponent(name)}`;

export async function listApplications(covered: Coverage, signal: AbortSignal) {
  const lists: ApplicationList[] = [];
  const rows = await listEach(covered, async (namespaceId) => {
    const path = "console/nacre/applications";
    const list = await api.get<ApplicationList>(path, { namespaceId }, { signal });
    lists.push(list);
    return list.rows;
  });

  const coverage = {
    silent: [...new Set(lists.flatMap(({ coverage }) => coverage.silent))],
    truncated: lists.some(({ coverage }) => coverage.truncated),
    reconnecting: lists.some(({ coverage }) => coverage.reconnecting),
  };
  return { rows, coverage, unattributed: lists.flatMap((list) => list.unattributed) };
}

export const getApplication = (namespaceId: string, name: string, signal: AbortSignal) =>
  api.get<Application>("console/nacre/application", { namespaceId, name }, { signal });
