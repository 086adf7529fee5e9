import { useState } from "preact/hooks";
import { ApiError, detailOf, toError } from "@/lib/errors";
import { refreshAll } from "@/lib/query";
import { Alert, Badge, FormDialog, Name, openDialog, toast } from "@/ui";
import { editOf, proposeEdits } from "../../changes/ProposeDialog";
import { ITEMS_MAX } from "../../changes/api";
import { loadNeedsApproval } from "../../changes/policies";
import { type Wanted, confirmRevert, findRevertible } from "../../changes/revert";
import { t as changeTexts } from "../../changes/texts";
import { EMPTY_MD5, type HistoryRow, getChange, isConflict, keyOfRow, publishConfig } from "../api";
import { CommentField, isCommentTooLong } from "../comment";
import { t as configTexts } from "../texts";
import { t } from "./texts";

/** Leaves some of the browser's six connections to the page. */
const CONCURRENCY = 4;

type Outcome = "restored" | Error;

async function loadDeleted(namespace: string, row: HistoryRow) {
  const { before } = await getChange(keyOfRow(namespace, row), row.id);
  if (!before) throw new Error(configTexts.cannotUndo);
  return before;
}

async function restore(namespace: string, row: HistoryRow, comment: string): Promise<Outcome> {
  try {
    const version = await loadDeleted(namespace, row);
    await publishConfig(keyOfRow(namespace, row), version, EMPTY_MD5, comment);
    return "restored";
  } catch (thrown) {
    return toError(thrown);
  }
}

function Result({ outcome }: { outcome: Outcome | undefined }) {
  if (!outcome) return null;
  if (outcome === "restored") return <Badge tone="success">{t.restored}</Badge>;
  if (isConflict(outcome)) return <Badge tone="warning">{t.exists}</Badge>;
  return (
    <span class="field-error">
      {outcome.message} {detailOf(outcome)}
    </span>
  );
}

interface Props {
  namespace: string;
  rows: HistoryRow[];
  /** The selection also had rows that need approval. */
  isPartial: boolean;
  close: () => void;
}

function RestoreDialog({ namespace, rows, isPartial, close }: Props) {
  const [comment, setComment] = useState("");
  const [outcomes, setOutcomes] = useState<Record<string, Outcome>>({});
  const hasFailed = ({ id }: HistoryRow) => Number(outcomes[id] instanceof Error);

  /** A second submit repeats only what has failed. */
  async function submit() {
    const results = { ...outcomes };
    const remaining = () => rows.filter(({ id }) => results[id] !== "restored");
    const queue = remaining();

    async function work() {
      for (let row = queue.shift(); row; row = queue.shift()) {
        const outcome = await restore(namespace, row, comment);
        results[row.id] = outcome;
        setOutcomes({ ...results });
        // Each further row would wait for its own timeout.
        if (outcome instanceof ApiError && outcome.isUnreachable) return;
      }
    }
    await Promise.all(Array.from({ length: CONCURRENCY }, work));

    refreshAll();
    if (remaining().length > 0) throw new Error(t.incomplete(remaining().length));
    toast.success(t.restoredCount(rows.length));
  }

  return (
    <FormDialog
      title={t.title(rows.length)}
      submitLabel={configTexts.restore}
      submitDisabled={isCommentTooLong(comment)}
      onSubmit={submit}
      onClose={close}
    >
      {isPartial && <Alert tone="warning">{t.mixed}</Alert>}
      <p>{t.reach}</p>
      <ul class="config-list" tabIndex={0} aria-label={configTexts.configs}>
        {rows
          .toSorted((a, b) => hasFailed(b) - hasFailed(a))
          .map((row) => (
            <li key={row.id}>
              <span class="grow">
                <Name>{row.dataId}</Name> <span class="muted small">{row.groupName}</span>
              </span>
              <Result outcome={outcomes[row.id]} />
            </li>
          ))}
      </ul>
      <CommentField value={comment} onChange={setComment} />
    </FormDialog>
  );
}

async function restoreByChange(namespace: string, rows: HistoryRow[]) {
  if (rows.length > ITEMS_MAX) throw new Error(changeTexts.tooManyItems(ITEMS_MAX));

  const wanted: Wanted[] = [];
  for (const row of rows) wanted.push({ ...row, version: await loadDeleted(namespace, row) });
  const edits = wanted.map((row) => editOf(keyOfRow(namespace, row), null, row.version));
  const onPropose = () => proposeEdits({ namespace, edits });

  const change = await findRevertible(namespace, wanted);
  if (change) confirmRevert({ change, onPropose });
  else onPropose();
}

/** Offers to restore the deletions in `selected`. It never replaces an existing configuration. */
export async function confirmRestore(namespace: string, selected: HistoryRow[]) {
  const needsApproval = await loadNeedsApproval(namespace);
  const rows = selected.filter((row) => !needsApproval(keyOfRow(namespace, row)));
  if (rows.length === 0) return restoreByChange(namespace, selected);

  const isPartial = rows.length < selected.length;
  void openDialog((close) => <RestoreDialog {...{ namespace, rows, isPartial, close }} />);
}
