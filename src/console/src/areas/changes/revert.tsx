// Going back to what a change has replaced needs no approval, so undoing, rolling back and
// restoring offer the revert of that change.

import { useState } from "preact/hooks";
import type { Change } from "@/lib/messages";
import { refreshAll } from "@/lib/query";
import { navigate } from "@/lib/router";
import { Alert, Button, FormDialog, Name, openDialog, toast } from "@/ui";
import { changedDetails } from "../configs/Diff";
import { type Version, getConfig, keyOfRow } from "../configs/api";
import { CommentField, isCommentTooLong } from "../configs/comment";
import { EditDiff, OperationBadge } from "./EditDiff";
import { type ConfigName, act, changeUrl, getEdit, listChanges, nameOf } from "./api";
import { EndsRollouts } from "./status";
import { t } from "./texts";

/** A configuration, and the version to which it should return. */
export interface Wanted extends ConfigName {
  version: Version;
}

const findItem = (change: Change, name: ConfigName) =>
  change.items.find((item) => nameOf(item) === nameOf(name));

/** The change whose revert would restore all these versions immediately, if there is one. */
export async function findRevertible(namespace: string, wanted: Wanted[]): Promise<Change | null> {
  const completed = (await listChanges(namespace, null))
    .filter(({ state }) => state === "completed")
    .sort((a, b) => (b.modifyTime ?? 0) - (a.modifyTime ?? 0));
  const latestOf = (names: ConfigName[]) =>
    completed.find((change) => names.some((name) => findItem(change, name)));

  // The revert of a revert, or of a change that another has followed, needs approval.
  const change = latestOf(wanted);
  if (!change?.actions.includes("revert") || change.reverts) return null;
  if (latestOf(change.items) !== change) return null;

  for (const { version, ...name } of wanted) {
    const item = findItem(change, name);
    const before = item && (await getEdit(change, item)).before;
    if (before?.content !== version.content || changedDetails(before, version).length > 0)
      return null;
  }
  for (const item of change.items) {
    const current = await getConfig(keyOfRow(namespace, item));
    if ((current?.md5 ?? "") !== item.md5) return null;
  }
  return change;
}

interface Props {
  change: Change;
  /** Opens the proposal of only the wanted versions. */
  onPropose: () => unknown;
  onReverted?: () => void;
}

function RevertDialog({ change, onPropose, onReverted, close }: Props & { close: () => void }) {
  const [comment, setComment] = useState("");

  async function revert() {
    const result = await act(change, "revert", comment).finally(refreshAll);
    if (result?.state === "completed") {
      toast.success(t.reverted);
      onReverted?.();
    } else {
      toast.error(new Error(t.notReverted));
      navigate(changeUrl(result ?? change));
    }
  }

  function propose() {
    close();
    return onPropose();
  }

  return (
    <FormDialog
      wide
      title={t.revertOf(change.id)}
      namespaces={[change.namespaceId]}
      submitLabel={t.actions.revert.label}
      submitDisabled={isCommentTooLong(comment)}
      footer={<Button onClick={propose}>{t.proposeInstead}</Button>}
      onSubmit={revert}
      onClose={close}
    >
      <p>{t.revertNow}</p>
      {change.items.length > 1 && <Alert tone="warning">{t.revertsAll(change.items.length)}</Alert>}
      <EndsRollouts change={change} />
      <CommentField value={comment} onChange={setComment} />
      {change.items.map((item) => (
        <section key={nameOf(item)} class="change-edit">
          <h3 class="row">
            <Name>{nameOf(item)}</Name>
            <OperationBadge action={item.baseMd5 ? "publish" : "delete"} baseMd5={item.md5} />
          </h3>
          <EditDiff
            namespace={change.namespaceId}
            load={async (signal) => {
              const edit = await getEdit(change, item, signal);
              return { ...edit, before: edit.after, after: edit.before };
            }}
          />
        </section>
      ))}
    </FormDialog>
  );
}

export const confirmRevert = (props: Props): void =>
  void openDialog((close) => <RevertDialog {...props} close={close} />);
