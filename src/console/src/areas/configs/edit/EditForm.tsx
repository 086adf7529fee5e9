import { useRef, useState } from "preact/hooks";
import Search from "~icons/search";
import { configUrl, currentHash, listUrl, navigate } from "@/lib/router";
import { useMe } from "@/lib/session";
import { useShortcut } from "@/lib/shortcuts";
import { common } from "@/lib/texts";
import { Alert, Badge, Button, Card, Page, confirm, toast } from "@/ui";
import { useNeedsApproval } from "../../changes/policies";
import { OpenChanges } from "../../changes/status";
import { t as changeTexts } from "../../changes/texts";
import { DraftKeys, ViewTabs, showText, useShowsKeys } from "../../keys/views";
import { t as sharingTexts } from "../../sharing/texts";
import { resolve } from "../Conflicts";
import { grayEditUrl } from "../GrayReleases";
import { EMPTY_MD5, type Review, authorOf, formatToCheck, publisherOf } from "../api";
import { useCrumbs } from "../crumbs";
import { CodeEditor, type EditorHandle } from "../editor/CodeEditor";
import { t } from "../texts";
import { FieldsCard } from "./FieldsCard";
import { MergeDialog } from "./MergeDialog";
import { ReviewDialog } from "./ReviewDialog";
import { type Draft, draftKey, useDraft } from "./draft";
import { fieldsOf, targetOf, validate } from "./form";
import { useFormatCheck } from "./formatCheck";
import { type Plan, type Session, execute, makePlan } from "./plan";

const NO_PROBLEMS: Review["problems"] = [];

function Taken({ plan: { target, release } }: { plan: Plan }) {
  const open = (
    <Button small href={release ? grayEditUrl(target, release.name) : configUrl(target)}>
      {t.open}
    </Button>
  );
  return (
    <Alert tone="danger" action={open}>
      {release ? t.grayTaken(release.name) : t.taken}
    </Alert>
  );
}

export function EditForm({ session }: { session: Session }) {
  const { key, mode, opened } = session;
  const source = opened.gray ?? opened.config;
  const { draft, setDraft, ...drafts } = useDraft(draftKey(key, mode), {
    baseMd5: source?.md5 ?? EMPTY_MD5,
    content: (source ?? opened.linked)?.content ?? "",
    edits: {},
  });
  const fields = fieldsOf(key, mode, opened, draft.edits);
  const target = targetOf(key.namespace, fields);
  const [check, setCheck] = useFormatCheck(
    target,
    draft.content,
    formatToCheck(fields.type, source?.dataKey),
  );
  const [comment, setComment] = useState("");
  const [step, setStep] = useState<{ plan: Plan; note?: string }>();
  const [isValidated, setIsValidated] = useState(false);
  const [isBusy, setIsBusy] = useState(false);
  const editor = useRef<EditorHandle>(null);
  const showsKeys = useShowsKeys() && !source?.dataKey;
  const latest = useRef(draft);
  latest.current = draft;
  const needsApproval = useNeedsApproval(key.namespace)(target);
  const errors = validate(mode, fields, draft.content);
  if (!useMe().canWrite(target, "configs")) errors.group ??= t.notWritable;
  if (needsApproval && fields.audience !== "all") errors.expression = changeTexts.noGrays;
  const shownErrors = isValidated ? errors : {};

  /** Plans the publish of a draft, after merging other users' changes if they do not conflict. */
  async function prepare(next: Draft, note?: string): Promise<void> {
    const plan = await makePlan(session, next);
    const merged = plan.isOutdated && !plan.isTaken && plan.merge ? resolve(plan.merge) : null;
    if (merged !== null) return adopt(plan, merged);
    // The draft may have changed during the requests, and the dialog must show what is published.
    if (latest.current !== next) return prepare(latest.current, note);
    setCheck(plan);
    setStep({ plan, note });
  }

  function adopt({ draft, base }: Plan, content: string): Promise<void> {
    if (latest.current === draft)
      setDraft((latest.current = { ...draft, content, baseMd5: base?.md5 ?? EMPTY_MD5 }));
    return prepare(latest.current, t.merged(publisherOf(base)));
  }

  function update(change: Partial<Draft>) {
    setDraft((latest.current = { ...latest.current, ...change }));
    setStep(undefined);
  }

  function startReview() {
    setIsValidated(true);
    if (Object.keys(errors).length > 0 || isBusy || document.querySelector("dialog[open]")) return;
    setIsBusy(true);
    prepare(latest.current)
      .catch(toast.error)
      .finally(() => setIsBusy(false));
  }

  async function publish(plan: Plan) {
    const page = currentHash.get();
    if (!(await execute(session, plan, comment))) {
      await prepare(latest.current, t.changedMeanwhile);
      return false;
    }
    drafts.end();
    toast.success(plan.release ? t.grayPublished : t.published);
    if (currentHash.get() === page) navigate(configUrl(plan.target));
    return true;
  }

  async function cancel() {
    if (
      drafts.isDirty &&
      !(await confirm({
        title: t.discardTitle,
        reach: t.discardReach,
        action: t.discard,
        danger: true,
      }))
    )
      return;
    drafts.end();
    navigate(mode.kind === "create" ? listUrl(key.namespace, "configs") : configUrl(key));
  }

  useShortcut("mod+s", startReview);
  const problems = check?.problems ?? NO_PROBLEMS;
  const isGray = fields.audience !== "all";
  const isOutdated =
    (mode.kind === "edit" || mode.kind === "newGray") &&
    check?.now &&
    check.now.md5 !== draft.baseMd5;
  const close = () => setStep(undefined);
  const badge = isGray && (
    <Badge tone="info">{mode.kind === "gray" ? t.grayRelease(mode.grayName) : t.newGray}</Badge>
  );
  const actions = (
    <>
      <Button onClick={() => void cancel()}>{common.cancel}</Button>
      <Button variant="primary" title="Ctrl+S" busy={isBusy} onClick={startReview}>
        {needsApproval ? changeTexts.reviewAndPropose : t.review}
      </Button>
    </>
  );
  const editorActions = (
    <>
      <span class="muted small config-shortcut">{t.editorHint}</span>
      <Button small icon={Search} title="Ctrl+F" onClick={() => editor.current?.openSearch()}>
        {t.findAndReplace}
      </Button>
    </>
  );
  return (
    <Page
      title={key.name || t.create}
      crumbs={useCrumbs(key, key.name && common.edit)}
      badges={badge}
      actions={actions}
    >
      {drafts.isRestored && (
        <Alert
          action={
            <Button small onClick={drafts.reset}>
              {t.discardDraft}
            </Button>
          }
        >
          {t.draftRestored}
        </Alert>
      )}
      {key.name && <OpenChanges config={key} />}
      {opened.linked && <Alert>{sharingTexts.overrideHint}</Alert>}
      {drafts.isTooLarge && <Alert tone="warning">{t.draftTooLarge}</Alert>}
      {source?.dataKey && <Alert>{t.ciphertextReadOnly}</Alert>}
      {step?.plan.isTaken && <Taken plan={step.plan} />}
      <FieldsCard
        config={key}
        mode={mode}
        allowsGray={!needsApproval && !opened.linked}
        fields={fields}
        errors={shownErrors}
        onChange={(edits) => update({ edits: { ...latest.current.edits, ...edits } })}
      />
      <Card flush title={t.content} actions={!showsKeys && editorActions}>
        {!source?.dataKey && <ViewTabs />}
        {showsKeys && (
          <DraftKeys
            config={target}
            content={draft.content}
            type={fields.type}
            onChange={(content) => update({ content })}
          />
        )}
        {/* Hidden instead of removed, so that it keeps its undo history. */}
        <div hidden={showsKeys}>
          <CodeEditor
            content={draft.content}
            format={fields.type}
            problems={problems}
            autofocus={mode.kind !== "create"}
            handle={editor}
            onChange={
              source?.dataKey
                ? undefined
                : (content) => content !== latest.current.content && update({ content })
            }
          />
        </div>
        <div class="config-status" aria-live="polite">
          {shownErrors.content && <span class="field-error">{shownErrors.content}</span>}
          {isOutdated && check.now && (
            <Badge tone="warning">{t.publishedMeanwhile(authorOf(check.now))}</Badge>
          )}
          {problems.map((problem, index) => (
            <button
              key={index}
              type="button"
              class="config-problem"
              title="F8"
              onClick={() => (showsKeys ? showText() : editor.current?.goTo(problem))}
            >
              {t.problem(problem)}
            </button>
          ))}
          {check?.changes && problems.length === 0 && <span class="muted">{t.noFormatErrors}</span>}
        </div>
      </Card>
      {step &&
        !step.plan.isTaken &&
        (step.plan.isOutdated && step.plan.merge ? (
          <MergeDialog
            key={step.plan.base?.md5}
            pieces={step.plan.merge}
            author={publisherOf(step.plan.base)}
            onResolve={(content) => adopt(step.plan, content)}
            onClose={close}
          />
        ) : (
          <ReviewDialog
            mode={mode}
            isNew={!source}
            {...step}
            needsApproval={needsApproval}
            onProposed={drafts.end}
            comment={comment}
            onComment={setComment}
            onPublish={() => publish(step.plan)}
            onClose={close}
          />
        ))}
    </Page>
  );
}
