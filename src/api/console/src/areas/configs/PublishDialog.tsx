// The confirmation of every publish that does not come from the editor: rollback, restore,
// promotion of a gray release, and copying from another namespace.

import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { refreshAll, useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { useShortcut } from "@/lib/shortcuts";
import { Alert, Async, FormDialog, openDialog, toast } from "@/ui";
import { Diff, FieldChanges, changedDetails } from "./Diff";
import { Reach } from "./Listeners";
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
import { CommentField, isCommentTooLong, verifyComment } from "./comment";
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
  /** A gray release that `after` stops. */
  promotes?: string;
  /** More buttons. */
  footer?: (current: Config | null) => ComponentChildren;
  after?: () => unknown;
}

function PublishDialog({ target, close, ...props }: Publication & { close: () => void }) {
  const [hasConflict, setHasConflict] = useState(false);
  const [comment, setComment] = useState("");
  const query = useQuery(async (signal) => {
    const [current, delivery] = await Promise.all([
      getConfig(target, signal),
      getDelivery(target, signal),
    ]);
    const version = props.version(current);
    const { content } = version;
    const type = formatToCheck(version.type, version.dataKey);
    return {
      current,
      delivery,
      version,
      ...(await review(target, { content, type, before: current?.content ?? "" }, signal)),
    };
  }, []);

  async function publish() {
    if (!query.data) return false;
    const { current } = query.data;
    try {
      // The compare-and-swap covers only the content, so details are taken from the latest state.
      const latest = await getConfig(target);
      await publishConfig(
        target,
        props.version(latest ?? current),
        current?.md5 ?? EMPTY_MD5,
        comment,
      );
    } catch (error) {
      if (!isConflict(error)) throw error;
      setHasConflict(true);
      query.reload();
      return false;
    }
    verifyComment(target, comment);
    await props.after?.();
    toast.success(props.success);
    refreshAll();
  }

  const footer = query.data && (
    <>
      {query.data.problems.length === 0 && <SubmitShortcut />}
      {props.footer?.(query.data.current)}
    </>
  );
  return (
    <FormDialog
      wide
      title={props.title}
      submitLabel={props.action}
      submitDisabled={!query.data || isCommentTooLong(comment)}
      onSubmit={publish}
      onClose={close}
      footer={footer}
    >
      {hasConflict && <Alert tone="danger">{t.changedMeanwhile}</Alert>}
      {props.note && <p>{props.note}</p>}
      <CommentField value={comment} onChange={setComment} />
      <Async query={query}>
        {({ current, delivery, version, changes, problems }) => (
          <>
            <Reach
              delivery={delivery}
              grayCount={current?.grayNames?.filter((name) => name !== props.promotes).length}
            />
            {current?.dataKey && !version.dataKey && (
              <Alert tone="danger">{t.replacesCiphertext}</Alert>
            )}
            {problems[0] && (
              <Alert tone="danger" title={t.formatErrors(problems.length)}>
                {t.problem(problems[0])}
              </Alert>
            )}
            <FieldChanges changes={changedDetails(current, version)} />
            <Diff changes={changes} />
          </>
        )}
      </Async>
    </FormDialog>
  );
}

export const confirmPublish = (publication: Publication) =>
  openDialog((close) => <PublishDialog {...publication} close={close} />);
