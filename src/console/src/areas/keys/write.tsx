// From the server's previews to one change. Every write of this area ends here.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import type { Change, KeyChange, KeyEditRequest, KeyEditResult } from "@/lib/messages";
import { refreshAll, useQuery } from "@/lib/query";
import { navigate } from "@/lib/router";
import { serverState } from "@/lib/server";
import { useMe } from "@/lib/session";
import { Async, Button, FormDialog, openDialog, toast } from "@/ui";
import { EditHeading } from "../changes/EditDiff";
import { GraysStay, ProposeDialog, editOf } from "../changes/ProposeDialog";
import { type Edit, ITEMS_MAX, act, changeUrl, createChange, itemOf, nameOf } from "../changes/api";
import { useNeedsApproval } from "../changes/policies";
import { t as changeTexts } from "../changes/texts";
import { ContentDiff } from "../configs/Diff";
import { Reach } from "../configs/Listeners";
import { SubmitShortcut } from "../configs/PublishDialog";
import { detailsOf, getConfig, getDelivery, isConflict, keyOfRow } from "../configs/api";
import { CommentField, isCommentTooLong } from "../configs/comment";
import { t as configTexts } from "../configs/texts";
import { WriteImpact } from "../sharing/parts";
import { EDITS_MAX, configOf, previewEdit } from "./api";
import { describeProblem } from "./parts";
import { KeyChanges } from "./review/KeyReview";
import { t } from "./texts";

const REFUSALS_SHOWN = 5;

type KeyedEdit = Edit & { changes: KeyChange[] };

interface Options {
  notes?: ComponentChildren;
  /** A proposal does not open its page, because the user has more to do on this one. */
  stays?: boolean;
  /** With an external database, there is no change. */
  onWritten: (change: Change | null) => void;
  /** Reloads what the user has seen, after a configuration turned out to be newer. */
  onOutdated?: () => void;
}

function outdated(reload = refreshAll): Error {
  reload();
  return new Error(t.outdated);
}

/** Previews edits, and fails with the reasons if the server refuses any. */
export async function checkedPreview(request: KeyEditRequest, onOutdated?: () => void) {
  if ((request.edits?.length ?? 0) > EDITS_MAX) throw new Error(t.tooManyKeys(EDITS_MAX));

  const result = await previewEdit(request).catch((error: unknown) => {
    throw isConflict(error) ? outdated(onOutdated) : error;
  });
  const reasons = result.refused.slice(0, REFUSALS_SHOWN).map(describeProblem);
  if (reasons.length > 0) throw new Error([t.refusedIn(result.file.dataId), ...reasons].join(" "));
  return result;
}

/** Reads the details again, because the MD5 of a preview covers only the content. */
async function editsOf(previews: KeyEditResult[], onOutdated?: () => void): Promise<KeyedEdit[]> {
  const edits = [];
  for (const { file, item, changes } of previews) {
    if (!item) continue;
    if (!item.content?.trim()) throw new Error(configTexts.emptyContent);

    const current = await getConfig(configOf(file));
    if ((current?.md5 ?? "") !== item.baseMd5) throw outdated(onOutdated);

    const inherited = Object.fromEntries(Object.entries(item).filter(([, value]) => value != null));
    const details = detailsOf(current ?? { type: file.format, ...inherited });
    const after = { ...details, content: item.content ?? "" };
    edits.push({ ...editOf(configOf(file), current, after), changes });
  }
  return edits;
}

const supportsChanges = () => serverState.get().external_database !== "true";

async function publish(namespaceId: string, edits: Edit[], comment: string) {
  if (!supportsChanges()) {
    const items = edits.map((edit) => ({ ...itemOf(edit), comment: comment.trim() || undefined }));
    await api.json("POST", "console/cs/config/batch", { namespaceId }, { items });
    return null;
  }

  const draft = await createChange(namespaceId, { comment, plan: null, edits });
  return act(draft, "publish", "").catch((error: unknown) => {
    // The change exists now, and its page shows whether it was published.
    toast.error(error);
    navigate(changeUrl(draft));
    throw error;
  });
}

function ListenerReach({ namespace, edit }: { namespace: string; edit: Edit }) {
  const query = useQuery((signal) => getDelivery(keyOfRow(namespace, edit), signal), []);
  return <Async query={query}>{(delivery) => <Reach delivery={delivery} />}</Async>;
}

function EditSection(props: { namespace: string; edit: KeyedEdit; isOnly: boolean }) {
  const { namespace, edit } = props;
  const [showsLines, setShowsLines] = useState(props.isOnly);
  const config = keyOfRow(namespace, edit);
  return (
    <section class="change-edit">
      <EditHeading edit={edit} />
      <WriteImpact config={config} />
      <KeyChanges changes={edit.changes} />
      {showsLines ? (
        <ContentDiff
          sides={edit}
          config={config}
          before={edit.before?.content ?? ""}
          after={edit.after?.content ?? ""}
        />
      ) : (
        <div>
          <Button small onClick={() => setShowsLines(true)}>
            {t.showLines}
          </Button>
        </div>
      )}
    </section>
  );
}

interface DialogProps extends Options {
  namespace: string;
  edits: KeyedEdit[];
  close: () => void;
}

function WriteDialog({ namespace, edits, notes, close, ...props }: DialogProps) {
  const name = useMe().namespaceName(namespace);
  const needsApproval = useNeedsApproval(namespace);
  const [proposes, setProposes] = useState(false);
  const [comment, setComment] = useState("");
  const only = edits.length === 1 ? edits[0] : undefined;

  if (proposes || edits.some((edit) => needsApproval(keyOfRow(namespace, edit))))
    return (
      <ProposeDialog
        namespace={namespace}
        edits={edits}
        comment={comment}
        stays={props.stays}
        onSaved={props.onWritten}
        onClose={close}
      >
        {notes}
      </ProposeDialog>
    );

  async function submit() {
    const change = await publish(namespace, edits, comment).catch((error: unknown) => {
      throw isConflict(error) ? outdated(props.onOutdated) : error;
    });
    toast.success(configTexts.published);
    props.onWritten(change);
    refreshAll();
  }

  const footer = (
    <>
      <SubmitShortcut />
      {supportsChanges() && (
        <Button onClick={() => setProposes(true)}>{changeTexts.propose}</Button>
      )}
    </>
  );
  return (
    <FormDialog
      wide
      title={configTexts.publishTitle(only?.dataId ?? t.configCount(edits.length), name)}
      namespaces={[namespace]}
      submitLabel={configTexts.publish}
      submitDisabled={isCommentTooLong(comment)}
      footer={footer}
      onSubmit={submit}
      onClose={close}
    >
      {notes}
      {only ? <ListenerReach namespace={namespace} edit={only} /> : <p>{t.publishesAll}</p>}
      <CommentField value={comment} onChange={setComment} />
      {edits.map((edit) => (
        <EditSection key={nameOf(edit)} namespace={namespace} edit={edit} isOnly={edit === only} />
      ))}
    </FormDialog>
  );
}

/** Opens the review of previews in one namespace, and resolves when it closes. */
export async function confirmWrite(namespace: string, previews: KeyEditResult[], options: Options) {
  if (previews.length > ITEMS_MAX) throw new Error(changeTexts.tooManyItems(ITEMS_MAX));

  const edits = await editsOf(previews, options.onOutdated);
  if (edits.length === 0) throw new Error(changeTexts.nothingToChange);

  const notes = (
    <>
      {options.notes}
      {previews.some(({ file }) => file.grayCount > 0) && <GraysStay />}
    </>
  );
  await openDialog((close) => (
    <WriteDialog {...options} namespace={namespace} edits={edits} notes={notes} close={close} />
  ));
}
