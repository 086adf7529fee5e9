// Returns the configurations of a namespace to an earlier time. The server decides what that takes.

import { useState } from "preact/hooks";
import Undo from "~icons/undo-2";
import { formatTime } from "@/lib/format";
import type { Change, RollbackItem, RollbackPlan } from "@/lib/messages";
import { refreshAll } from "@/lib/query";
import { ALL_NAMESPACES } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  Button,
  Dialog,
  FormDialog,
  SelectField,
  TextField,
  inOneNamespace,
  openDialog,
} from "@/ui";
import { ITEMS_MAX, changeUrl } from "../../changes/api";
import { Status } from "../../changes/status";
import { CommentField, isCommentTooLong } from "../../configs/comment";
import { serverNow } from "../clock";
import { type Range, formatZone, periodOf } from "../range";
import { t as timelineTexts } from "../texts";
import type { Filter } from "../urls";
import { type Scope, loadPlan, submitItems } from "./api";
import { Gaps, Items, Preview, isSkipped } from "./Plan";
import { t } from "./texts";

/** A previewed plan, and how far it has been submitted. */
interface Run {
  scope: Scope;
  plan: RollbackPlan;
  remaining: RollbackItem[];
  skipped: RollbackItem[];
  changes: Change[];
}

function startRun(scope: Scope, plan: RollbackPlan): Run {
  // Deletions come first, so that a full quota has room for the configurations that return.
  const rank = ({ action }: RollbackItem) => Number(action !== "delete");
  const remaining = plan.items.filter((item) => !isSkipped(item)).sort((a, b) => rank(a) - rank(b));
  return { scope, plan, remaining, skipped: plan.items.filter(isSkipped), changes: [] };
}

async function submitNext(run: Run, comment: string): Promise<Run> {
  const result = await submitItems(run.scope, run.remaining.slice(0, ITEMS_MAX), comment);
  return {
    ...run,
    remaining: run.remaining.slice(result.handled),
    skipped: [...run.skipped, ...result.skipped],
    changes: result.change ? [...run.changes, result.change] : run.changes,
  };
}

const countItems = (changes: Change[]) => changes.reduce((sum, it) => sum + it.items.length, 0);

function Outcome({ run, close }: { run: Run; close: () => void }) {
  const { scope, plan, skipped, changes } = run;
  const done = countItems(changes.filter(({ state }) => state === "completed"));
  const waiting = countItems(changes) - done;
  return (
    <Dialog
      wide
      title={t.title}
      namespaces={[scope.namespaceId]}
      onClose={close}
      footer={<Button onClick={close}>{common.close}</Button>}
    >
      {done > 0 && <Alert tone="success">{t.done(done)}</Alert>}
      {waiting > 0 && <Alert>{t.waiting(waiting)}</Alert>}
      {changes.length === 0 && skipped.length === 0 && <p>{t.nothing}</p>}
      {changes.length > 0 && (
        <ul class="config-list" tabIndex={0} aria-label={t.changes}>
          {changes.map((change) => (
            <li key={change.id}>
              <a class="grow" href={changeUrl(change)}>
                {t.change(change.id)}
              </a>
              <Status change={change} />
            </li>
          ))}
        </ul>
      )}
      <Gaps plan={plan} skipped={skipped.length} />
      <Items namespace={scope.namespaceId} items={skipped} />
    </Dialog>
  );
}

interface Props {
  initial: Scope;
  namespaces: string[];
  close: () => void;
}

function RollbackDialog({ initial, namespaces, close }: Props) {
  const me = useMe();
  const [form, setForm] = useState({
    ...initial,
    time: formatTime(initial.since).replace(" ", "T"),
  });
  const [comment, setComment] = useState("");
  const [previewed, setPreviewed] = useState<Run | null>(null);
  const [isStarted, setStarted] = useState(false);

  const since = Date.parse(form.time);
  const scope: Scope = {
    namespaceId: form.namespaceId,
    since,
    groupName: form.groupName.trim(),
    user: form.user.trim(),
  };
  // A plan is only offered for the values that the form shows.
  const run = JSON.stringify(previewed?.scope) === JSON.stringify(scope) ? previewed : null;
  if (run && isStarted && run.remaining.length === 0) return <Outcome run={run} close={close} />;

  /** After a failure, a second submit continues with the remaining items. */
  async function submit() {
    if (!run) {
      setPreviewed(startRun(scope, await loadPlan(scope)));
      return false;
    }

    setStarted(true);
    try {
      for (let next = run; next.remaining.length > 0;) {
        next = await submitNext(next, comment);
        setPreviewed(next);
      }
    } finally {
      refreshAll();
    }
    return false;
  }

  const field = (name: "namespaceId" | "time" | "groupName" | "user") => ({
    value: form[name],
    disabled: isStarted,
    onChange: (value: string) => setForm({ ...form, [name]: value }),
  });
  const isFuture = since > serverNow();
  const total = run?.plan.items.filter((item) => !isSkipped(item)).length ?? 0;
  const isInvalid = !(since >= 0) || isFuture || isCommentTooLong(comment);
  return (
    <FormDialog
      wide
      danger={total > 0}
      title={t.title}
      namespaces={[scope.namespaceId]}
      submitLabel={run && total > 0 ? t.submit(run.remaining.length) : t.preview}
      submitDisabled={isInvalid || run?.remaining.length === 0}
      onSubmit={submit}
      onClose={close}
    >
      <p>{t.intro}</p>
      <div class="timeline-rollback-fields">
        <SelectField
          {...field("namespaceId")}
          label={t.namespace}
          options={namespaces.map((id) => ({ value: id, label: me.namespaceTitle(id) }))}
        />
        <TextField
          {...field("time")}
          type="datetime-local"
          step={1}
          required
          label={t.time}
          hint={timelineTexts.zone(formatZone(since || initial.since))}
          error={isFuture && t.inFuture}
        />
        <TextField {...field("groupName")} label={t.group} />
        <TextField {...field("user")} label={t.user} />
      </div>
      {run && <Preview scope={scope} plan={run.plan} />}
      {total > 0 && <CommentField value={comment} onChange={setComment} />}
      {run && isStarted && <p role="status">{t.progress(total - run.remaining.length, total)}</p>}
    </FormDialog>
  );
}

/** Opens the dialog with the start of the timeline's range, and its filters. */
export function RollbackButton({ filter, range }: { filter: Filter; range: Range }) {
  const me = useMe();
  const { namespaceId, groupName = "", user = "" } = filter;
  const known = new Set([...(namespaceId ? [namespaceId] : []), ...me.namespaceIds]);
  const namespaces = [...known].filter((id) => me.canWriteIn(id, "configs"));
  const [first] = namespaces;
  if (!first || (namespaceId && namespaceId !== first)) return null;

  function open(namespaceId: string) {
    const initial = { namespaceId, since: periodOf(range).since, groupName, user };
    void openDialog((close) => <RollbackDialog {...{ initial, namespaces, close }} />);
  }
  return (
    <Button
      icon={Undo}
      onClick={() => inOneNamespace(namespaceId ?? ALL_NAMESPACES, namespaces, open)}
    >
      {t.open}
    </Button>
  );
}
