import { useRef } from "preact/hooks";
import type { Change } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type PageProps, listUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Alert, Async, Button, Card, Facts, Page, Time } from "@/ui";
import { Restarts } from "../applications";
import { Actions } from "./Actions";
import { ItemCard } from "./ItemCard";
import { openRebase } from "./RebaseDialog";
import { Rollout } from "./Rollout";
import { changeUrl, getChange, isDraft, isStale, nameOf } from "./api";
import { commentOf, detailOf, isOfCheck, outputOf, reasonOf, titleOf } from "./events";
import { Status } from "./status";
import { t } from "./texts";

const MANUAL_PAUSES = ["user", "write-rejected", "restored"];

/** Why a rollout has stopped, or that a policy was bypassed. */
function Interruption({ change: { state, events } }: { change: Change }) {
  const event = events?.findLast((each) => each.type !== "commented" && !isOfCheck(each));
  const hasFailed = state === "rolled-back" || state === "rejected";
  if (!event || (state !== "paused" && !hasFailed && event.reason !== "bypass")) return null;

  if (state === "rejected")
    return (
      <Alert tone="danger" title={t.rejectedBy(event.user)}>
        <span class="config-comment">{detailOf(event)}</span>
      </Alert>
    );

  const resumes = state === "paused" && !MANUAL_PAUSES.includes(event.reason);
  return (
    <Alert
      tone={hasFailed ? "danger" : "warning"}
      title={[titleOf(event), reasonOf(event), event.user].filter(Boolean).join(" · ")}
    >
      {detailOf(event)}
      {resumes && <div>{t.resumesAutomatically}</div>}
    </Alert>
  );
}

function Summary({ change }: { change: Change }) {
  const { namespaceId, author, editors, approvals, policies, reverts } = change;
  const rejection = change.earlierRejection;
  const isEditor = editors.includes(useMe().username ?? "");
  return (
    <Card title={t.review}>
      <Facts
        items={[
          [t.author, author],
          editors.length > 1 && [t.editors, editors.join(", ")],
          [t.approvedBy, approvals.map(({ user }) => user).join(", ")],
          policies.length > 0 && [
            t.policies,
            <a href={listUrl(namespaceId, "policies")}>{policies.join(", ")}</a>,
          ],
          reverts !== null && [
            t.reverts,
            <a href={changeUrl({ namespaceId, id: reverts })}>{t.change(reverts)}</a>,
          ],
        ]}
      />
      {rejection && (
        <Alert tone="warning" title={t.repeatsRejected(rejection.changeId, rejection.user)}>
          {rejection.comment}
        </Alert>
      )}
      {isDraft(change) && change.approvalsMissing > 0 && isEditor && (
        <p class="muted small">{t.ownChange}</p>
      )}
    </Card>
  );
}

function Activity({ change: { events, comment } }: { change: Change }) {
  return (
    <Card title={t.activity}>
      <ol class="change-events" reversed>
        {events?.toReversed().map((event, index) => (
          <li key={index}>
            <div class="row">
              <strong>{titleOf(event)}</strong>
              <span class="muted small">
                {event.user && `${event.user} · `}
                <Time value={event.time} />
              </span>
            </div>
            <div>{reasonOf(event)}</div>
            <div class="config-comment muted">{event.text !== comment && detailOf(event)}</div>
            {outputOf(event) && (
              <details open={event.type === "check-failed"}>
                <summary>{t.checkOutput}</summary>
                <pre class="change-output">{outputOf(event)}</pre>
              </details>
            )}
          </li>
        ))}
      </ol>
    </Card>
  );
}

/** The page updates itself, so an approver must be told if the diffs are no longer those read. */
function useRecentEditors(change: Change | undefined): string {
  const { username } = useMe();
  const first = useRef(change);
  first.current ??= change;
  if (!change || !first.current || first.current.digest === change.digest) return "";
  const since = first.current.modifyTime ?? 0;
  const edits = change.events?.filter(
    ({ type, time, user }) => type === "edited" && time > since && user !== username,
  );
  return [...new Set(edits?.map(({ user }) => user))].join(", ");
}

export function ChangePage({ namespace, params: { id = "" } }: PageProps) {
  const query = useQuery((signal) => getChange({ namespaceId: namespace, id }, signal), [], {
    live: true,
  });
  const { data: change, reload } = query;
  const recentEditors = useRecentEditors(change);
  const crumbs = [
    { label: useMe().namespaceTitle(namespace) },
    { label: t.changes, href: listUrl(namespace, "changes") },
  ];
  const rebase = change?.actions.includes("edit") && (
    <Button small onClick={() => openRebase(change).then(reload)}>
      {t.merge}
    </Button>
  );
  return (
    <Page
      title={t.change(id)}
      crumbs={crumbs}
      subtitle={change?.comment && <span class="config-comment">{commentOf(change)}</span>}
      badges={change && <Status change={change} />}
      actions={change && <Actions change={change} recentEditors={recentEditors} reload={reload} />}
    >
      <Async query={query}>
        {(change) => (
          <>
            {recentEditors && isDraft(change) && (
              <Alert tone="warning">{t.editedMeanwhile(recentEditors)}</Alert>
            )}
            {isStale(change) && (
              <Alert tone="warning" action={rebase}>
                {t.staleHint}
              </Alert>
            )}
            <Interruption change={change} />
            <div class="change-layout">
              <div class="stack">
                <Rollout change={change}>
                  {change.items.map((item) => (
                    <ItemCard key={nameOf(item)} change={change} item={item} reload={reload} />
                  ))}
                </Rollout>
                {change.state === "completed" && (
                  <Restarts of={{ namespaceId: change.namespaceId, id: change.id }} />
                )}
              </div>
              <div class="stack">
                <Summary change={change} />
                <Activity change={change} />
              </div>
            </div>
          </>
        )}
      </Async>
    </Page>
  );
}
