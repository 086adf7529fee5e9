// Rolling back publishes an earlier version again, with its format, description and tags.

import { type ResourceKey, configUrl, navigate } from "@/lib/router";
import { loadNeedsApproval } from "../changes/policies";
import { confirmRevert, findRevertible } from "../changes/revert";
import { confirmPublish } from "./PublishDialog";
import { type Version, getChange, operationOf } from "./api";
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

/** Offers to publish the version before a history entry. */
export async function undoChange(target: ResourceKey, id: string): Promise<void> {
  const change = await getChange(target, id);
  if (!change.before || change.publishType === "gray") throw new Error(t.cannotUndo);
  await rollBack(target, change.before, operationOf(change) === "D");
}
