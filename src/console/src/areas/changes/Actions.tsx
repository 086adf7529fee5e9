// The buttons of a change. The server decides which exist: `Change.actions`.

import { useState } from "preact/hooks";
import type { Change } from "@/lib/messages";
import { listUrl, navigate } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Alert, Button, FormDialog, Menu, Name, openDialog } from "@/ui";
import { CommentField, isCommentTooLong } from "../configs/comment";
import { keyOfRow } from "../configs/api";
import { t as configTexts } from "../configs/texts";
import { ItemKeys, OperationBadge } from "./EditDiff";
import { GateLimits, PlanFields, toPlan, toPlanForm } from "./PlanFields";
import { type Action, act, changeUrl, isEditable, isStale, nameOf, updateChange } from "./api";
import { proposeAgain } from "./ProposeAgainDialog";
import { EndsRollouts } from "./status";
import { t } from "./texts";

const BUTTONS: Action[] = [
  "comment",
  "pause",
  "resume",
  "advance",
  "rollback",
  "revert",
  "retry",
  "reject",
  "approve",
  "publish",
];
const IN_MENU: Action[] = ["withdraw", "bypass", "delete"];
const DANGEROUS: Action[] = ["bypass", "rollback", "reject", "delete"];
const NEED_CURRENT_BASE: Action[] = ["approve", "publish", "bypass", "retry"];

const textsOf = (change: Change, action: Action) =>
  t.actions[action === "publish" && change.plan ? "start" : action];

function isOffered(change: Change, action: Action): boolean {
  if (isStale(change) && NEED_CURRENT_BASE.includes(action)) return false;
  // With nothing to bypass, it would be the same as a publish.
  if (action === "bypass" && change.approvalsMissing === 0 && !change.plan) return false;
  return change.actions.includes(action);
}

interface Props {
  change: Change;
  /** The users who have edited the change since its page was opened. */
  recentEditors: string;
}

function ActionDialog({
  change,
  action,
  recentEditors,
  close,
}: Props & { action: Action; close: () => void }) {
  const namespace = useMe().namespaceName(change.namespaceId);
  const [comment, setComment] = useState("");
  const { label, reach } = textsOf(change, action);
  const skipsRequiredStage = action === "advance" && Boolean(change.requiresStages);
  const isBypass = action === "bypass" || skipsRequiredStage;
  const needsComment = isBypass || action === "reject" || action === "comment";
  async function submit() {
    const result = await act(change, action, comment);
    navigate(result ? changeUrl(result) : listUrl(change.namespaceId, "changes"));
  }
  return (
    <FormDialog
      wide={NEED_CURRENT_BASE.includes(action)}
      title={t.actionTitle(label, change.id, namespace)}
      submitLabel={label}
      danger={DANGEROUS.includes(action)}
      submitDisabled={isCommentTooLong(comment) || (needsComment && !comment.trim())}
      onSubmit={submit}
      onClose={close}
    >
      {recentEditors && NEED_CURRENT_BASE.includes(action) && (
        <Alert tone="warning">{t.editedMeanwhile(recentEditors)}</Alert>
      )}
      {isBypass ? <Alert tone="danger">{reach}</Alert> : <p>{reach}</p>}
      {action === "bypass" && <EndsRollouts change={change} />}
      {skipsRequiredStage && <p>{t.advanceIsBypass}</p>}
      <ul class="config-list" tabIndex={0} aria-label={t.configs}>
        {change.items.map((item) => (
          <li key={nameOf(item)}>
            <span class="grow">
              <Name>{nameOf(item)}</Name>
            </span>
            {NEED_CURRENT_BASE.includes(action) && <OperationBadge {...item} />}
            {NEED_CURRENT_BASE.includes(action) && <ItemKeys change={change} item={item} />}
          </li>
        ))}
      </ul>
      {action === "publish" && change.plan && <GateLimits />}
      {action !== "delete" && (
        <CommentField required={needsComment} value={comment} onChange={setComment} />
      )}
    </FormDialog>
  );
}

function PlanDialog({ change, close }: { change: Change; close: () => void }) {
  const [comment, setComment] = useState(change.comment);
  const [plan, setPlan] = useState(toPlanForm(change.plan));
  return (
    <FormDialog
      wide
      title={t.editPlan}
      submitLabel={t.saveDraft}
      submitDisabled={isCommentTooLong(comment)}
      onSubmit={() => updateChange(change, { comment, plan: toPlan(plan) })}
      onClose={close}
    >
      <p>{t.editVoids}</p>
      <CommentField value={comment} onChange={setComment} />
      <PlanFields value={plan} onChange={setPlan} />
    </FormDialog>
  );
}

export function Actions({ reload, ...props }: Props & { reload: () => void }) {
  const { change } = props;
  const offered = (actions: Action[]) => actions.filter((action) => isOffered(change, action));
  const open = (action: Action) =>
    void openDialog((close) => <ActionDialog {...props} action={action} close={close} />).then(
      reload,
    );
  const editPlan = () =>
    void openDialog((close) => <PlanDialog change={change} close={close} />).then(reload);
  const [primary] = offered(["publish", "approve", "resume"]);
  const me = useMe();
  const mayProposeAgain =
    change.state === "rejected" &&
    change.items.every((item) => me.canWrite(keyOfRow(change.namespaceId, item), "configs"));
  return (
    <>
      {mayProposeAgain && (
        <Button variant="primary" onClick={() => proposeAgain(change)}>
          {t.proposeAgain}
        </Button>
      )}
      {isEditable(change) && <Button onClick={editPlan}>{t.editPlan}</Button>}
      {offered(BUTTONS).map((action) => (
        <Button
          key={action}
          variant={
            action === primary ? "primary" : DANGEROUS.includes(action) ? "danger" : "default"
          }
          onClick={() => open(action)}
        >
          {textsOf(change, action).label}
        </Button>
      ))}
      <Menu
        label={configTexts.moreActions}
        items={offered(IN_MENU).map((action) => ({
          label: textsOf(change, action).label,
          danger: DANGEROUS.includes(action),
          onSelect: () => open(action),
        }))}
      />
    </>
  );
}
