// Requests about applications and their processes.

import { api } from "@/lib/api";
import type { Application, ApplicationList } from "@/lib/messages";
import { listUrl } from "@/lib/router";

/** Each request surveys the clients of all nodes, so these pages poll slowly. */
export const REFRESH = { live: 10_000 };

export const applicationUrl = (namespace: string, name: string) =>
  `${listUrl(namespace, "applications")}/${encodeURIComponent(name)}`;

export const listApplications = (namespaceId: string, signal: AbortSignal) =>
  api.get<ApplicationList>("console/nacre/applications", { namespaceId }, { signal });

export const getApplication = (namespaceId: string, name: string, signal: AbortSignal) =>
  api.get<Application>("console/nacre/application", { namespaceId, name }, { signal });
