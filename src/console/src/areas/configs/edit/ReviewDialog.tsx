import { useState } from "preact/hooks";
import { useMe } from "@/lib/session";
import { Alert, Button, FormDialog } from "@/ui";
import { GraysStay, ProposeDialog, editOf } from "../../changes/ProposeDialog";
import { EndsRollout } from "../../changes/status";
import { t as changeTexts } from "../../changes/texts";
import { KeyReview } from "../../keys/review/KeyReview";
import { UnknownNamespace } from "../../namespaces/UnknownNamespace";
import { WriteImpact } from "../../sharing/parts";
import { Diff, type FieldChange, FieldChanges, changedDetails } from "../Diff";
import { Reach } from "../Listeners";
import { SubmitShortcut } from "../PublishDialog";
import { publisherOf } from "../api";
import { RuleMatches } from "../audience/Receivers";
import { CommentField, isCommentTooLong } from "../comment";
import { t } from "../texts";
import type { Mode } from "./form";
import type { Plan } from "./plan";

function changedFields({ release, stored: { config, gray }, fields }: Plan): FieldChange[] {
  if (!release) return changedDetails(config, fields);
  const { type, expr, priority } = release.rule;
  const changes: FieldChange[] = [[t.ruleTypes[type], gray?.rule.expr ?? "", expr]];
  if (type === "tagv2")
    changes.push([t.priority, String(gray?.rule.priority ?? ""), String(priority)]);
  return changes.filter(([, before, after]) => before !== after);
}

interface Props {
  mode: Mode;
  /** The editor was opened for a name that the namespace does not have. */
  isNew: boolean;
  plan: Plan;
  note?: string;
  comment: string;
  onComment: (comment: string) => void;
  onPublish: () => Promise<boolean>;
  needsApproval: boolean;
  onProposed: () => void;
  onClose: () => void;
}

export function ReviewDialog({
  mode,
  plan,
  note,
  comment,
  onComment,
  onPublish,
  onClose,
  ...props
}: Props) {
  const [proposes, setProposes] = useState(false);
  const { target, release, base, problems } = plan;
  const namespace = useMe().namespaceName(target.namespace);
  const fields = changedFields(plan);
  const isUnchanged = base?.content === plan.draft.content && fields.length === 0;
  const action = release ? t.publishGray : t.publish;
  const notes = (
    <>
      {" "}
      <UnknownNamespace namespace={target.namespace} />
      {note && <Alert>{note}</Alert>}
      {plan.isOutdated && <Alert tone="danger">{t.overwrites(publisherOf(base))}</Alert>}
      {!base && !props.isNew && (
        <Alert tone="warning">
          {mode.kind === "gray" ? t.stoppedMeanwhile : t.deletedMeanwhile}
        </Alert>
      )}
    </>
  );
  if (!release && (proposes || props.needsApproval))
    return (
      <ProposeDialog
        namespace={target.namespace}
        edits={[editOf(target, base, plan.version)]}
        comment={comment}
        onSaved={props.onProposed}
        onClose={onClose}
      >
        {notes}
        {Boolean(base?.grayNames?.length) && <GraysStay />}
      </ProposeDialog>
    );
  const footer = (
    <>
      {problems.length === 0 && !plan.isOutdated && <SubmitShortcut />}
      {!release && (
        <Button disabled={isUnchanged} onClick={() => setProposes(true)}>
          {changeTexts.propose}
        </Button>
      )}
    </>
  );
  return (
    <FormDialog
      wide
      title={
        release
          ? t.publishGrayTitle(release.name, target.name, namespace)
          : t.publishTitle(target.name, namespace)
      }
      submitLabel={problems.length > 0 ? t.publishAnyway : action}
      submitDisabled={isUnchanged || isCommentTooLong(comment)}
      danger={problems.length > 0 || plan.isOutdated}
      footer={footer}
      onSubmit={onPublish}
      onClose={onClose}
    >
      {notes}
      {!release && <EndsRollout config={base} />}
      {release ? (
        <Alert>
          {t.grayReach} <code>{release.rule.expr}</code>
        </Alert>
      ) : (
        <Reach delivery={plan.delivery} grayCount={plan.stored.config?.grayNames?.length} />
      )}
      {release && <RuleMatches config={target} rule={release.rule} />}
      <WriteImpact config={target} />
      {problems[0] && (
        <Alert tone="danger" title={t.formatErrors(problems.length)}>
          {t.problem(problems[0])}
        </Alert>
      )}
      <CommentField value={comment} onChange={onComment} />
      <KeyReview summary={plan.keys} />
      <FieldChanges changes={fields} />
      <Diff changes={plan.changes} />
    </FormDialog>
  );
}
