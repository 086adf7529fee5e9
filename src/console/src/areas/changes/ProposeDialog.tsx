// Every way to a draft ends here: the editor, deletions, rollbacks, clones and comparisons.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Change } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type ResourceKey, navigate } from "@/lib/router";
import { Alert, FormDialog, SelectField, openDialog, toast } from "@/ui";
import { changedDetails } from "../configs/Diff";
import {
  type Config,
  type Version,
  detailsOf,
  getConfig,
  isConflict,
  keyOfRow,
} from "../configs/api";
import { CommentField, isCommentTooLong } from "../configs/comment";
import { getConfigSources } from "../sharing/api";
import { WriteImpact } from "../sharing/parts";
import { EditDiff, EditHeading } from "./EditDiff";
import { PlanFields, toPlan, toPlanForm } from "./PlanFields";
import {
  type ConfigName,
  type Edit,
  ITEMS_MAX,
  changeUrl,
  createChange,
  isEditable,
  listChanges,
  nameOf,
  putEdits,
} from "./api";
import { useNeedsApproval } from "./policies";
import { t } from "./texts";

export const editOf = (key: ResourceKey, before: Config | null, after: Version | null): Edit => ({
  groupName: key.group,
  dataId: key.name,
  baseMd5: before?.md5 ?? "",
  before,
  after,
});

export const hasEffect = ({ before, after }: Edit) =>
  before?.content !== after?.content || changedDetails(before, after ?? {}).length > 0;

/** Deletions, and creations that override nothing, are applied only when a rollout completes. */
export const canBeStaged = ({ before, after, baseMd5 }: Edit) =>
  before !== null && after !== null && (before.content !== after.content || !baseMd5);

/** A new configuration that overrides a linked one is compared with what its clients receive. */
async function withLinkedBase(namespace: string, edit: Edit, signal: AbortSignal): Promise<Edit> {
  if (edit.before || !edit.after) return edit;
  // `WriteImpact` reports a failure of this request.
  const linked = await getConfigSources(keyOfRow(namespace, edit), signal).catch(() => null);
  if (!linked?.content) return edit;
  return {
    ...edit,
    before: { ...detailsOf({ type: linked.type ?? "" }), content: linked.content },
  };
}

interface Props {
  namespace: string;
  edits: Edit[];
  comment?: string;
  /** The page of the saved change is not opened. */
  stays?: boolean;
  onSaved?: (change: Change) => void;
  onClose: () => void;
  children?: ComponentChildren;
}

export function ProposeDialog({ namespace, onSaved, onClose, children, ...props }: Props) {
  const edits = props.edits.filter(hasEffect);
  const deleted = edits.filter(({ after }) => !after).map(({ dataId }) => dataId);
  const needsApproval = useNeedsApproval(namespace);
  const isCovered = edits.some((edit) => needsApproval(keyOfRow(namespace, edit)));
  const [comment, setComment] = useState(props.comment ?? "");
  const [plan, setPlan] = useState(toPlanForm(null));
  const [targetId, setTargetId] = useState("");
  const open = useQuery((signal) => listChanges(namespace, true, signal), []);
  const compared = useQuery(
    (signal) => Promise.all(edits.map((edit) => withLinkedBase(namespace, edit, signal))),
    [],
  );
  // The edits began with the published contents, so they would discard a change's own version.
  const names = new Set(edits.map(nameOf));
  const sharedWith = ({ items }: Change) => items.map(nameOf).filter((name) => names.has(name));
  const editable = open.data?.filter(isEditable) ?? [];
  const overlapping = editable.filter((change) => sharedWith(change).length > 0);
  const drafts = editable.filter((change) => !overlapping.includes(change));
  const target = drafts.find(({ id }) => String(id) === targetId);

  async function save() {
    const request = target
      ? putEdits(target, edits)
      : createChange(namespace, { comment, plan: toPlan(plan), edits });
    const change = await request.catch((error: unknown) => {
      throw isConflict(error) ? new Error(t.proposalOutdated) : error;
    });
    onSaved?.(change);
    toast.success(change.approvalsMissing > 0 ? t.submitted : t.draftSaved);
    if (!props.stays) navigate(changeUrl(change));
  }

  const options = [
    { value: "", label: t.newChange },
    ...drafts.map(({ id, comment, author }) => ({
      value: String(id),
      label: [t.change(id), author, comment.slice(0, 80)].filter(Boolean).join(" · "),
    })),
  ];
  return (
    <FormDialog
      wide
      title={t.propose}
      namespaces={[namespace]}
      submitLabel={isCovered ? t.submit : t.saveDraft}
      submitDisabled={edits.length === 0 || isCommentTooLong(comment)}
      onSubmit={save}
      onClose={onClose}
    >
      {children}
      <p>
        {isCovered && t.policyApplies} {t.draftReach}
      </p>
      {deleted.length > 0 && <Alert tone="warning">{t.deletes(deleted.join(", "))}</Alert>}
      {overlapping.map((change) => (
        <Alert key={change.id}>
          <a href={changeUrl(change)}>{t.change(change.id)}</a>{" "}
          {t.alreadyIncludes(sharedWith(change).join(", "))}
        </Alert>
      ))}
      {drafts.length > 0 && (
        <SelectField label={t.addTo} options={options} value={targetId} onChange={setTargetId} />
      )}
      {target ? (
        <Alert tone="warning">{t.editVoids}</Alert>
      ) : (
        <>
          <CommentField value={comment} onChange={setComment} />
          {(compared.data ?? edits).some(canBeStaged) && (
            <PlanFields value={plan} onChange={setPlan} />
          )}
        </>
      )}
      {edits.length === 0 && <Alert tone="neutral">{t.nothingToChange}</Alert>}
      {edits.map((edit) => (
        <section key={nameOf(edit)} class="change-edit">
          <EditHeading edit={edit} />
          <WriteImpact config={keyOfRow(namespace, edit)} deletes={!edit.after} />
          <EditDiff
            namespace={namespace}
            load={(signal) => withLinkedBase(namespace, edit, signal)}
          />
        </section>
      ))}
    </FormDialog>
  );
}

export const proposeEdits = (props: Omit<Props, "onClose">): void =>
  void openDialog((close) => <ProposeDialog {...props} onClose={close} />);

/** Proposes to replace each configuration with the result of `versionOf`; `null` deletes it. */
export async function propose<T extends ConfigName>(
  namespace: string,
  rows: T[],
  versionOf: (row: T, current: Config | null) => Promise<Version | null> | null,
  notesOf?: (edits: Edit[]) => Promise<ComponentChildren>,
): Promise<void> {
  if (rows.length > ITEMS_MAX) throw new Error(t.tooManyItems(ITEMS_MAX));
  const edits = [];
  let hasGrays = false;
  for (const row of rows) {
    const key = keyOfRow(namespace, row);
    const current = await getConfig(key);
    hasGrays ||= Boolean(current?.grayNames?.length);
    edits.push(editOf(key, current, await versionOf(row, current)));
  }
  proposeEdits({ namespace, edits, children: [await notesOf?.(edits), hasGrays && <GraysStay />] });
}

export const GraysStay = () => <Alert tone="warning">{t.graysStay}</Alert>;
