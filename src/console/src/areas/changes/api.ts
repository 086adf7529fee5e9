// The routes of changes: docs/changes.md.

import { api } from "@/lib/api";
import type { Change, ChangeItem, DraftRequest, ItemRequest, ItemVersion } from "@/lib/messages";
import { listUrl } from "@/lib/router";
import { type Version, detailsOf } from "../configs/api";

const PATH = "console/cs/change";

/** The server's limit. */
export const ITEMS_MAX = 100;

export type State = Change["state"];

export type Action =
  | "approve"
  | "publish"
  | "bypass"
  | "withdraw"
  | "pause"
  | "resume"
  | "advance"
  | "rollback"
  | "revert"
  | "delete"
  | "reject"
  | "comment"
  | "retry";

export type ConfigName = Pick<ChangeItem, "groupName" | "dataId">;

/** An item with its contents. `null` means that the configuration does not exist. */
export interface Edit extends ConfigName {
  baseMd5: string;
  before: Version | null;
  after: Version | null;
}

interface Draft extends Pick<Change, "comment" | "plan"> {
  edits: Edit[];
}

type ChangeKey = { namespaceId: string; id: number | string };

const paramsOf = ({ namespaceId, id }: ChangeKey) => ({ namespaceId, id });

export const changeUrl = ({ namespaceId, id }: ChangeKey) =>
  `${listUrl(namespaceId, "changes")}/${id}`;

export const nameOf = ({ groupName, dataId }: ConfigName) => `${groupName}/${dataId}`;

export const isDraft = ({ state }: Change) => state === "draft" || state === "approved";
export const isRollingOut = ({ state }: Change) => state === "rolling-out" || state === "paused";
export const isStale = ({ items }: Change) => items.some((item) => item.stale);

/** The server rejects a draft with a stale base, so that must be merged first. */
export const isEditable = (change: Change) => change.actions.includes("edit") && !isStale(change);

export const listChanges = (namespaceId: string, open: true | null, signal?: AbortSignal) =>
  api.get(`${PATH}/list`, { namespaceId, open }, { signal });

export const listWaiting = (signal: AbortSignal) => api.get(`${PATH}/attention`, {}, { signal });

export const getChange = (key: ChangeKey, signal?: AbortSignal) =>
  api.get(PATH, paramsOf(key), { signal });

export const getClients = (key: ChangeKey, signal: AbortSignal) =>
  api.get(`${PATH}/clients`, { ...paramsOf(key), problems: true }, { signal });

export async function getEdit(
  change: Change,
  { groupName, dataId, baseMd5 }: ChangeItem,
  signal?: AbortSignal,
): Promise<Edit> {
  const query = { ...paramsOf(change), groupName, dataId };
  const sides = await api.get(`${PATH}/item`, query, { signal });
  const versionOf = (side: ItemVersion | null) =>
    side && {
      ...detailsOf(side),
      content: side.content,
      dataKey: side.encryptedDataKey || undefined,
    };
  return {
    groupName,
    dataId,
    baseMd5,
    before: versionOf(sides.before),
    after: versionOf(sides.after),
  };
}

export async function getEdits(change: Change, signal?: AbortSignal): Promise<Edit[]> {
  const edits = [];
  for (const item of change.items) edits.push(await getEdit(change, item, signal));
  return edits;
}

export const itemOf = ({ groupName, dataId, baseMd5, after }: Edit): ItemRequest => ({
  action: after ? "publish" : "delete",
  groupName,
  dataId,
  baseMd5,
  ...(after && { ...detailsOf(after), content: after.content, encryptedDataKey: after.dataKey }),
});

const bodyOf = ({ comment, plan, edits }: Draft): DraftRequest => ({
  comment: comment.trim(),
  plan: plan ?? undefined,
  items: edits.map(itemOf),
});

export const createChange = (namespaceId: string, draft: Draft) =>
  api.json("POST", PATH, { namespaceId }, bodyOf(draft));

/** Replaces the given parts of a draft. Fails if it was edited since `change` was read. */
export async function updateChange(change: Change, parts: Partial<Draft>) {
  const body = bodyOf({ ...change, ...parts, edits: parts.edits ?? (await getEdits(change)) });
  return api.json("PUT", PATH, { ...paramsOf(change), digest: change.digest }, body);
}

/** Adds items to a draft, or replaces those of the same configurations. */
export async function putEdits(change: Change, edits: Edit[]) {
  const byName = new Map(
    [...(await getEdits(change)), ...edits].map((edit) => [nameOf(edit), edit]),
  );
  return updateChange(change, { edits: [...byName.values()] });
}

/** Fails if the change no longer has the digest, or for an advance the stage, that was displayed. */
export const act = (change: Change, action: Action, comment: string) =>
  api.post(`${PATH}/action`, {
    ...paramsOf(change),
    action,
    stage: action === "advance" ? change.stage : null,
    digest: change.digest,
    comment: comment.trim(),
  });
