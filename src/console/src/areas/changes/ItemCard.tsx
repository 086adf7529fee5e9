// One item of a change: its diff, or an editor for its content.

import { useState } from "preact/hooks";
import type { Change, ChangeItem } from "@/lib/messages";
import { configUrl } from "@/lib/router";
import { common } from "@/lib/texts";
import { Alert, Badge, Button, Card, Name, confirm, toast } from "@/ui";
import { type Version, keyOfRow } from "../configs/api";
import { useDraft } from "../configs/edit/draft";
import { useFormatCheck } from "../configs/edit/formatCheck";
import { CodeEditor } from "../configs/editor/CodeEditor";
import { t as configTexts } from "../configs/texts";
import { DraftKeys, ViewTabs, useShowsKeys } from "../keys/views";
import { WriteImpact } from "../sharing/parts";
import { EditDiff, OperationBadge } from "./EditDiff";
import { canBeStaged } from "./ProposeDialog";
import { getEdit, getEdits, isDraft, isEditable, nameOf, putEdits, updateChange } from "./api";
import { t } from "./texts";

interface Props {
  change: Change;
  item: ChangeItem;
  reload: () => void;
}

function ItemEditor({
  change,
  item,
  opened,
  reload,
  close,
}: Props & { opened: Version; close: () => void }) {
  const initial = { baseMd5: item.md5, content: opened.content, edits: {} };
  const { draft, setDraft, ...drafts } = useDraft(
    `nacre.draft ${change.id} ${nameOf(item)}`,
    initial,
  );
  const { content } = draft;
  const [check] = useFormatCheck(keyOfRow(change.namespaceId, item), content, opened.type);
  const showsKeys = useShowsKeys();
  const isOutdated = draft.baseMd5 !== item.md5;
  function end() {
    drafts.end();
    close();
  }
  async function save() {
    const edit = await getEdit(change, item);
    await putEdits(change, [{ ...edit, after: { ...(edit.after ?? opened), content } }]).finally(
      reload,
    );
    toast.success(t.draftSaved);
    end();
  }
  return (
    <>
      {drafts.isRestored && <Alert>{configTexts.draftRestored}</Alert>}
      {isOutdated && <Alert tone="danger">{t.itemOutdated}</Alert>}
      <ViewTabs />
      {showsKeys && (
        <DraftKeys
          config={keyOfRow(change.namespaceId, item)}
          content={content}
          type={opened.type}
          onChange={(content) => setDraft({ ...draft, content })}
        />
      )}
      <div hidden={showsKeys}>
        <CodeEditor
          autofocus
          content={content}
          format={opened.type}
          problems={check?.problems}
          onChange={(content) => setDraft({ ...draft, content })}
        />
      </div>
      <div class="dialog-footer">
        <span class="change-note small" aria-live="polite">
          {check?.problems[0] ? (
            <span class="field-error">{configTexts.problem(check.problems[0])}</span>
          ) : (
            t.editVoids
          )}
        </span>
        <Button onClick={end}>{configTexts.discard}</Button>
        <Button
          variant="primary"
          disabled={!drafts.isDirty || !content.trim() || isOutdated}
          onClick={save}
        >
          {t.saveDraft}
        </Button>
      </div>
    </>
  );
}

const remove = ({ change, item, reload }: Props) =>
  void confirm({
    title: t.removeTitle(item.dataId, change.id),
    reach: t.editVoids,
    action: t.remove,
    async run() {
      const edits = (await getEdits(change)).filter((edit) => nameOf(edit) !== nameOf(item));
      await updateChange(change, { edits, plan: edits.some(canBeStaged) ? change.plan : null });
    },
  }).then(reload);

export function ItemCard(props: Props) {
  const { change, item } = props;
  const [opened, setOpened] = useState<Version | null>(null);
  async function edit() {
    const { after } = await getEdit(change, item);
    if (after?.dataKey) throw new Error(t.ciphertext);
    setOpened(after);
  }
  const title = (
    <span class="row">
      <a href={configUrl(keyOfRow(change.namespaceId, item))}>
        <Name>{item.dataId}</Name>
      </a>
      <span class="muted small name">{item.groupName}</span>
      <OperationBadge {...item} />
      {item.stale && <Badge tone="warning">{t.stale}</Badge>}
    </span>
  );
  const actions = isEditable(change) && !opened && (
    <>
      {item.action === "publish" && (
        <Button small label={`${common.edit} ${item.dataId}`} onClick={edit}>
          {common.edit}
        </Button>
      )}
      {change.items.length > 1 && (
        <Button small label={`${t.remove} ${item.dataId}`} onClick={() => remove(props)}>
          {t.remove}
        </Button>
      )}
    </>
  );
  return (
    <Card flush={opened !== null} title={title} actions={actions}>
      {isDraft(change) && (
        <WriteImpact
          config={keyOfRow(change.namespaceId, item)}
          deletes={item.action === "delete"}
        />
      )}
      {opened ? (
        <ItemEditor {...props} opened={opened} close={() => setOpened(null)} />
      ) : (
        <EditDiff
          key={change.digest}
          namespace={change.namespaceId}
          load={(signal) => getEdit(change, item, signal)}
        />
      )}
    </Card>
  );
}
