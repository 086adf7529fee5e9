// Creates a draft from a rejected change, on top of what was published since.

import { useState } from "preact/hooks";
import type { Change } from "@/lib/messages";
import { navigate } from "@/lib/router";
import { common } from "@/lib/texts";
import { Alert, Button, Checkbox, FormDialog, openDialog, toast } from "@/ui";
import type { Choices } from "../configs/Conflicts";
import { isConflict, keyOfRow } from "../configs/api";
import { CommentField, isCommentTooLong } from "../configs/comment";
import { CodeEditor } from "../configs/editor/CodeEditor";
import { WriteImpact } from "../sharing/parts";
import { EditDiff, EditHeading } from "./EditDiff";
import { PlanFields, toPlan, toPlanForm } from "./PlanFields";
import { canBeStaged, hasEffect } from "./ProposeDialog";
import { Merge, type Rebase, merged, rebaseItems } from "./RebaseDialog";
import { type Edit, changeUrl, createChange, nameOf } from "./api";
import { detailOf } from "./events";
import { t } from "./texts";

/** What the user has decided about one item. */
interface Revision {
  isIncluded: boolean;
  choices: Choices;
  /** The content after the merge and the user's edits, once there are any. */
  content?: string;
}

/** An item that would discard newer content is left out, unless the user includes it. */
const overwrites = ({ edit, stale }: Rebase) => Boolean(stale && !stale.pieces && edit.before);

/** `null` while a conflict has no choice. */
function revised(item: Rebase, { choices, content }: Revision): Edit | null {
  const edit = merged(item, choices);
  return edit?.after && content !== undefined
    ? { ...edit, after: { ...edit.after, content } }
    : edit;
}

interface ItemProps {
  change: Change;
  item: Rebase;
  revision: Revision;
  onChange: (revision: Revision) => void;
}

function Item({ change: { id, namespaceId, items }, item, revision, onChange }: ItemProps) {
  const [isEditing, setEditing] = useState(false);
  const { edit, stale } = item;
  const result = revised(item, revision);
  const version = result?.after && !result.after.dataKey ? result.after : null;
  const toggle = isEditing ? t.showDiff : common.edit;
  return (
    <section class="change-edit" aria-label={nameOf(edit)}>
      <div class="row">
        <div class="grow">
          <EditHeading edit={edit} />
        </div>
        {(items.length > 1 || overwrites(item)) && (
          <Checkbox
            label={t.include}
            checked={revision.isIncluded}
            onChange={(isIncluded) => onChange({ ...revision, isIncluded })}
          />
        )}
        {version && revision.isIncluded && (
          <Button small label={`${toggle} ${edit.dataId}`} onClick={() => setEditing(!isEditing)}>
            {toggle}
          </Button>
        )}
      </div>
      <WriteImpact config={keyOfRow(namespaceId, edit)} deletes={!edit.after} />
      {stale && overwrites(item) && <Alert tone="danger">{t.cannotMerge(stale.author)}</Alert>}
      {/* Another choice would discard the edits of the merged content. */}
      {stale && !overwrites(item) && !isEditing && revision.content === undefined && (
        <Merge
          changeId={id}
          edit={edit}
          stale={stale}
          choices={revision.choices}
          onChange={(choices) => onChange({ ...revision, choices })}
        />
      )}
      {version && isEditing ? (
        <CodeEditor
          autofocus
          content={version.content}
          format={version.type}
          onChange={(content) => onChange({ ...revision, content })}
        />
      ) : (
        result && (
          <EditDiff key={result.after?.content} namespace={namespaceId} load={() => result} />
        )
      )}
    </section>
  );
}

function ProposeAgainDialog(props: { change: Change; items: Rebase[]; close: () => void }) {
  const { change, items, close } = props;
  const [comment, setComment] = useState(change.comment);
  const [plan, setPlan] = useState(toPlanForm(change.plan));
  const [rows, setRows] = useState(() =>
    items.map((item) => ({ item, revision: { isIncluded: !overwrites(item), choices: {} } })),
  );
  const results = rows
    .filter(({ revision }) => revision.isIncluded)
    .map(({ item, revision }) => revised(item, revision));
  const edits = results.flatMap((edit) => (edit && hasEffect(edit) ? [edit] : []));
  const isResolved = !results.includes(null);
  const isStaged = edits.some(canBeStaged);
  const rejection = change.events?.findLast(({ type }) => type === "rejected");

  async function save() {
    const draft = { comment, edits, plan: isStaged ? toPlan(plan) : null };
    const created = await createChange(change.namespaceId, draft).catch((error: unknown) => {
      throw isConflict(error) ? new Error(t.proposalOutdated) : error;
    });
    toast.success(created.approvalsMissing > 0 ? t.submitted : t.draftSaved);
    navigate(changeUrl(created));
  }
  return (
    <FormDialog
      wide
      title={t.proposeAgainTitle(change.id)}
      namespaces={[change.namespaceId]}
      submitLabel={change.policies.length > 0 ? t.submit : t.saveDraft}
      submitDisabled={!isResolved || edits.length === 0 || isCommentTooLong(comment)}
      onSubmit={save}
      onClose={close}
    >
      {rejection && (
        <Alert tone="warning" title={t.rejectedBy(rejection.user)}>
          <span class="config-comment">{detailOf(rejection)}</span>
        </Alert>
      )}
      <p>
        {t.proposeAgainHint} {t.draftReach}
      </p>
      {rows.map((row, index) => (
        <Item
          key={nameOf(row.item.edit)}
          change={change}
          {...row}
          onChange={(revision) => setRows((all) => all.with(index, { ...row, revision }))}
        />
      ))}
      {isResolved && edits.length === 0 && <Alert tone="neutral">{t.nothingToChange}</Alert>}
      <CommentField value={comment} onChange={setComment} />
      {isStaged && <PlanFields value={plan} onChange={setPlan} />}
    </FormDialog>
  );
}

export async function proposeAgain(change: Change): Promise<void> {
  const items = await rebaseItems(change);
  void openDialog((close) => <ProposeAgainDialog change={change} items={items} close={close} />);
}
