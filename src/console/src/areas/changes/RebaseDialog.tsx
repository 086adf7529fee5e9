// Merges a draft with what was published after its base.

import { useState } from "preact/hooks";
import type { Change } from "@/lib/messages";
import { Alert, FormDialog, openDialog, toast } from "@/ui";
import { type Choices, Conflicts, resolve } from "../configs/Conflicts";
import {
  type Details,
  type MergePiece,
  detailsOf,
  getConfig,
  keyOfRow,
  publisherOf,
  review,
} from "../configs/api";
import { t as configTexts } from "../configs/texts";
import { EditDiff, EditHeading } from "./EditDiff";
import { canBeStaged, editOf } from "./ProposeDialog";
import { type Edit, getEdits, nameOf, updateChange } from "./api";
import { t } from "./texts";

export interface Rebase {
  /** The item on its new base, before the merge of the content. */
  edit: Edit;
  /** Absent if the base is current. `pieces` is `null` if the contents cannot be merged. */
  stale?: { author: string; pieces: MergePiece[] | null };
}

async function rebase(namespace: string, edit: Edit): Promise<Rebase> {
  const key = keyOfRow(namespace, edit);
  const current = await getConfig(key);
  if ((current?.md5 ?? "") === edit.baseMd5) return { edit };
  const { before, after } = edit;
  const author = publisherOf(current);
  if (!current || !after || current.dataKey || after.dataKey)
    return { edit: editOf(key, current, after), stale: { author, pieces: null } };
  // Fields that the draft did not change take their published value.
  const version = { ...after };
  for (const field of Object.keys(detailsOf({})) as (keyof Details)[]) {
    if (after[field] === (before?.[field] ?? "")) version[field] = current[field];
  }
  const request = {
    content: after.content,
    type: "text",
    before: current.content,
    base: before?.content ?? "",
  };
  return {
    edit: editOf(key, current, version),
    stale: { author, pieces: (await review(key, request)).merge },
  };
}

/** `null` while a conflict has no choice. */
export function merged({ edit, stale }: Rebase, choices?: Choices): Edit | null {
  if (!stale?.pieces || !edit.after) return edit;
  const content = resolve(stale.pieces, choices);
  return content === null ? null : { ...edit, after: { ...edit.after, content } };
}

function Outcome({ edit: { before, after }, stale: { author, pieces } }: Required<Rebase>) {
  if (!before) return <Alert tone="warning">{after ? t.recreates : t.alreadyDeleted}</Alert>;
  if (!pieces) return <Alert tone="danger">{configTexts.overwrites(author)}</Alert>;
  if (resolve(pieces) === null) return <Alert tone="warning">{t.conflicts(author)}</Alert>;
  return <Alert>{configTexts.merged(author)}</Alert>;
}

interface MergeProps extends Required<Rebase> {
  changeId: number;
  choices: Choices;
  onChange: (choices: Choices) => void;
}

/** Tells what becomes of the newer content, and offers a choice for each conflict. */
export function Merge({ changeId, edit, stale, choices, onChange }: MergeProps) {
  const labels = {
    mine: t.change(changeId),
    theirs: configTexts.theirs(stale.author),
    both: t.both,
  };
  return (
    <>
      <Outcome edit={edit} stale={stale} />
      {stale.pieces && resolve(stale.pieces) === null && (
        <Conflicts pieces={stale.pieces} labels={labels} choices={choices} onChange={onChange} />
      )}
    </>
  );
}

function RebaseDialog({
  change,
  items,
  close,
}: {
  change: Change;
  items: Rebase[];
  close: () => void;
}) {
  const [choices, setChoices] = useState<Record<number, Choices>>({});
  const results = items.map((item, index) => merged(item, choices[index]));
  async function save() {
    const edits = results.flatMap((edit) => (edit?.before || edit?.after ? [edit] : []));
    if (edits.length === 0) throw new Error(t.nothingToChange);
    await updateChange(change, { edits, plan: edits.some(canBeStaged) ? change.plan : null });
    toast.success(t.draftSaved);
  }
  return (
    <FormDialog
      wide
      title={t.rebase}
      submitLabel={t.saveDraft}
      submitDisabled={results.includes(null)}
      onSubmit={save}
      onClose={close}
    >
      <p>{t.editVoids}</p>
      {items.map(({ edit, stale }, index) => {
        const result = results[index];
        return (
          stale && (
            <section key={nameOf(edit)} class="change-edit">
              <EditHeading edit={edit} />
              <Merge
                changeId={change.id}
                edit={edit}
                stale={stale}
                choices={choices[index] ?? {}}
                onChange={(next) => setChoices({ ...choices, [index]: next })}
              />
              {result && (
                <EditDiff
                  key={JSON.stringify(choices[index])}
                  namespace={change.namespaceId}
                  load={() => result}
                />
              )}
            </section>
          )
        );
      })}
    </FormDialog>
  );
}

/** Puts each item of a change on the published content. */
export async function rebaseItems(change: Change): Promise<Rebase[]> {
  const items: Rebase[] = [];
  for (const edit of await getEdits(change)) items.push(await rebase(change.namespaceId, edit));
  return items;
}

export async function openRebase(change: Change): Promise<void> {
  const items = await rebaseItems(change);
  await openDialog((close) => <RebaseDialog change={change} items={items} close={close} />);
}
