// The confirmation of every publish that does not come from the editor: rollback, restore,
// promotion of a gray release, and copying from another namespace.

import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { refreshAll, useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { useShortcut } from "@/lib/shortcuts";
import { Alert, Async, FormDialog, openDialog, toast } from "@/ui";
import { GraysStay, editOf, proposeEdits } from "../changes/ProposeDialog";
import { useNeedsApproval } from "../changes/policies";
import { EndsRollout } from "../changes/status";
import { t as changeTexts } from "../changes/texts";
import { CopyGuard, changedSecrets, linkedContent } from "../keys/review/CopyGuard";
import { KeyReview, summarizeKeys } from "../keys/review/KeyReview";
import { WriteImpact } from "../sharing/parts";
import { type Choices, resolve } from "./Conflicts";
import { Diff, FieldChanges, changedDetails } from "./Diff";
import { Reach } from "./Listeners";
import { LaterChanges, mayRevert, mergeRelease } from "./Promotion";
import {
  type Config,
  EMPTY_MD5,
  type Version,
  formatToCheck,
  getConfig,
  getDelivery,
  isConflict,
  publishConfig,
  review,
} from "./api";
import { PromotionEvidence } from "./audience/Receivers";
import { receiversOf, useAudience } from "./audience/api";
import { CommentField, isCommentTooLong } from "./comment";
import type { Gray } from "./gray";
import { t } from "./texts";

/** Submits the enclosing form on Ctrl+Enter. */
export function SubmitShortcut() {
  const hint = useRef<HTMLSpanElement>(null);
  useShortcut("mod+enter", () => hint.current?.closest("form")?.requestSubmit());
  return (
    <span ref={hint} class="config-shortcut">
      <kbd>Ctrl+Enter</kbd>
    </span>
  );
}

interface Publication {
  title: string;
  action: string;
  success: string;
  target: ResourceKey;
  /** What to publish, given the target's current state. */
  version: (current: Config | null) => Version;
  note?: ComponentChildren;
  /** A gray release that is merged with later changes, and that `after` stops. */
  promotes?: Gray;
  /** For a copy from another environment: the page that promotes only some of its keys. */
  promoteUrl?: string;
  after?: () => unknown;
}

function PublishDialog({ target, promotes, close, ...props }: Publication & { close: () => void }) {
  const needsApproval = useNeedsApproval(target.namespace)(target);
  const [hasConflict, setHasConflict] = useState(false);
  const [comment, setComment] = useState("");
  // Choices apply only to the version of the configuration for which they were made.
  const [chosen, setChosen] = useState<{ md5?: string; choices: Choices }>({ choices: {} });
  const choicesFor = (current: Config | null) =>
    chosen.md5 === current?.md5 ? chosen.choices : {};
  const query = useQuery(
    async (signal) => {
      const [current, delivery] = await Promise.all([
        getConfig(target, signal),
        getDelivery(target, signal),
      ]);
      const version = props.version(current);
      const pieces = promotes ? await mergeRelease(target, promotes, current, signal) : null;
      const content = pieces ? resolve(pieces, choicesFor(current)) : version.content;
      const type = formatToCheck(version.type, version.dataKey);
      const replaced = current ?? (props.promoteUrl ? await linkedContent(target) : null);
      const reviewed =
        content === null
          ? null
          : {
              content,
              keys: await summarizeKeys(target.name, replaced, { ...version, content }, signal),
              ...(await review(
                target,
                { content, type, before: current?.content ?? "", sides: { before: current } },
                signal,
              )),
            };
      return { current, replaced, delivery, version, pieces, reviewed };
    },
    [chosen],
  );
  const audience = useAudience(target, { enabled: Boolean(promotes) });
  const isLoading = query.loading || (promotes !== undefined && audience === undefined);
  const isUntested = promotes && !receiversOf(audience, promotes.grayName)?.current;
  const isDangerous =
    promotes &&
    query.data &&
    (isUntested || mayRevert(promotes, query.data.current, query.data.pieces));

  async function publish() {
    if (!query.data?.reviewed) return false;
    const { current, version, reviewed } = query.data;
    if (needsApproval) {
      const edits = [editOf(target, current, { ...version, content: reviewed.content })];
      const children = Boolean(current?.grayNames?.length) && <GraysStay />;
      return proposeEdits({ namespace: target.namespace, edits, comment, children });
    }
    try {
      // The compare-and-swap covers only the content, so details are taken from the latest state.
      const latest = await getConfig(target);
      await publishConfig(
        target,
        { ...props.version(latest ?? current), content: reviewed.content },
        current?.md5 ?? EMPTY_MD5,
        comment,
      );
    } catch (error) {
      if (!isConflict(error)) throw error;
      setHasConflict(true);
      query.reload();
      return false;
    }
    await props.after?.();
    toast.success(props.success);
    refreshAll();
  }

  const footer = query.data?.reviewed?.problems.length === 0 && !isDangerous && <SubmitShortcut />;
  return (
    <FormDialog
      wide
      title={props.title}
      namespaces={[target.namespace]}
      submitLabel={needsApproval ? changeTexts.propose : props.action}
      danger={isDangerous}
      submitDisabled={!query.data?.reviewed || isLoading || isCommentTooLong(comment)}
      onSubmit={publish}
      onClose={close}
      footer={footer}
    >
      {hasConflict && <Alert tone="danger">{t.changedMeanwhile}</Alert>}
      {props.note && <p>{props.note}</p>}
      {promotes && <PromotionEvidence audience={audience} grayName={promotes.grayName} />}
      <WriteImpact config={target} />
      <CommentField value={comment} onChange={setComment} />
      <Async query={query}>
        {({ current, replaced, delivery, version, pieces, reviewed }) => (
          <>
            {needsApproval ? (
              <Alert>{changeTexts.policyApplies}</Alert>
            ) : (
              <Reach
                delivery={delivery}
                grayCount={current?.grayNames?.filter((name) => name !== promotes?.grayName).length}
              />
            )}
            {!needsApproval && <EndsRollout config={current} />}
            {current?.dataKey && !version.dataKey && (
              <Alert tone="danger">{t.replacesCiphertext}</Alert>
            )}
            {promotes && (
              <LaterChanges
                gray={promotes}
                current={current}
                pieces={pieces}
                choices={choicesFor(current)}
                onChange={(choices) => setChosen({ md5: current?.md5, choices })}
              />
            )}
            {reviewed?.problems[0] && (
              <Alert tone="danger" title={t.formatErrors(reviewed.problems.length)}>
                {t.problem(reviewed.problems[0])}
              </Alert>
            )}
            {props.promoteUrl && replaced && reviewed && (
              <CopyGuard
                key={current?.md5}
                namespace={target.namespace}
                secrets={changedSecrets(target.name, reviewed.keys)}
                promoteUrl={props.promoteUrl}
              />
            )}
            {reviewed && <KeyReview summary={reviewed.keys} />}
            <FieldChanges changes={changedDetails(current, version)} />
            {reviewed && <Diff changes={reviewed.changes} />}
          </>
        )}
      </Async>
    </FormDialog>
  );
}

export const confirmPublish = (publication: Publication) =>
  openDialog((close) => <PublishDialog {...publication} close={close} />);
