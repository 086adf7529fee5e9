// The routes of sites and mirrors.

import { api } from "@/lib/api";
import type {
  DisabledInstance,
  MirrorRequest,
  MirrorStatus,
  PendingConfig,
  SiteRequest,
} from "@/lib/messages";
import { nullIfNotFound } from "../configs/api";

const PATH = "console/core";

/** `null` from a server without these routes. */
export const getSites = (signal: AbortSignal) =>
  api.get(`${PATH}/sites`, {}, { signal }).catch(nullIfNotFound);

export const putSite = (name: string, request: Partial<SiteRequest>) =>
  api.json("PUT", `${PATH}/site`, { name }, request);

export const deleteSite = (name: string) => api.delete(`${PATH}/site`, { name });

export const putMirror = (namespaceId: string, request: MirrorRequest, force: boolean) =>
  api.json("PUT", `${PATH}/mirror`, { namespaceId, force }, request);

export const deleteMirror = (namespaceId: string, force: boolean) =>
  api.delete(`${PATH}/mirror`, { namespaceId, force });

/** `confirm` resumes paused config changes, and `release` ends their delay. */
export type PendingAction = "confirm" | "release";

/** Fails if the origin's configurations have changed since `status` was read. */
export const applyPending = (action: PendingAction, { namespaceId, listing }: MirrorStatus) =>
  api.post(`${PATH}/mirror/${action}`, { namespaceId, listing });

export const releaseConfig = (
  { namespaceId, listing }: MirrorStatus,
  { groupName, dataId }: PendingConfig,
) => api.post(`${PATH}/mirror/config/release`, { namespaceId, listing, groupName, dataId });

export const setInstanceEnabled = (
  namespaceId: string,
  instance: DisabledInstance,
  enabled: boolean,
) => api.put(`${PATH}/mirror/instance`, { namespaceId, ...instance, enabled });

export const checkFailover = (namespaceId: string, signal: AbortSignal) =>
  api.get(`${PATH}/sites/check`, { namespaceId }, { signal });

export const originOf = (mirror: Pick<MirrorStatus, "site" | "sourceNamespaceId">) =>
  `${mirror.site}/${mirror.sourceNamespaceId}`;

/** A mirror lists its links as `namespace/name`. */
export const namespaceOfLink = (link: string) => link.slice(0, link.indexOf("/"));
