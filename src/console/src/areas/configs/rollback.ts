// Rolling back publishes an earlier version again, with its format, description and tags.

import { type ResourceKey, configUrl, navigate } from "@/lib/router";
import { loadNeedsApproval } from "../changes/policies";
import { confirmRevert, findRevertible } from "../changes/revert";
import { changedDetails } from "./Diff";
import { confirmPublish } from "./PublishDialog";
import {
  type HistoryRow,
  type Version,
  findInHistory,
  getChange,
  getStoredVersion,
  operationOf,
} from "./api";
import { t } from "./texts";

const republish = (target: ResourceKey, version: Version, isDeleted: boolean) =>
  void confirmPublish({
    title: isDeleted ? t.restoreTitle(target.name) : t.rollBackTitle(target.name),
    action: isDeleted ? t.restore : t.rollBack,
    success: isDeleted ? t.restored : t.rolledBack,
    target,
    version: () => version,
    after: () => navigate(configUrl(target)),
  });

/** Offers to publish `version`, by a revert if that avoids an approval. */
export async function rollBack(target: ResourceKey, version: Version, isDeleted: boolean) {
  const needsApproval = await loadNeedsApproval(target.namespace);
  const wanted = { groupName: target.group, dataId: target.name, version };
  const change = needsApproval(target) && (await findRevertible(target.namespace, [wanted]));
  if (!change) return republish(target, version, isDeleted);

  confirmRevert({
    change,
    onPropose: () => republish(target, version, isDeleted),
    onReverted: () => navigate(configUrl(target)),
  });
}

/** The last content before a history entry that differs from `md5`. */
async function findDifferent(target: ResourceKey, id: string, md5: string | null) {
  const isDifferent = (row: HistoryRow) =>
    Number(row.id) < Number(id) && row.publishType !== "gray" && row.md5 !== md5;
  const row = await findInHistory(target, isDifferent);
  return row && getStoredVersion(target, row.id);
}

/**
 * Offers to publish the version before a history entry. If the entry only repeated a version, that
 * is the last different content.
 */
export async function undoChange(target: ResourceKey, id: string): Promise<void> {
  const change = await getChange(target, id);
  const { before, after, originalMd5, updatedMd5 } = change;
  if (!before || change.publishType === "gray") throw new Error(t.cannotUndo);

  const isRepeat =
    after && originalMd5 === updatedMd5 && changedDetails(before, after).length === 0;
  const version = isRepeat ? await findDifferent(target, id, originalMd5) : before;
  if (!version) throw new Error(t.cannotUndo);
  await rollBack(target, version, operationOf(change) === "D");
}
