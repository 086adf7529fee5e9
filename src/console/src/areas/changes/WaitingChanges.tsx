import { useState } from "preact/hooks";
import type { WaitingChange } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { ALL_NAMESPACES } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Async, Badge, Button, Card, type Column, Table, Time, type Tone } from "@/ui";
import { nullIfNotFound } from "../configs/api";
import { t as configTexts } from "../configs/texts";
import { changeUrl, listWaiting } from "./api";
import { commentOf, detailOf } from "./events";
import { t } from "./texts";

const POLL_MS = 10_000;
const SHOWN = 4;

const TONES: Record<WaitingChange["needs"], Tone> = {
  approval: "info",
  publish: "success",
  paused: "warning",
  "rolled-back": "danger",
  rejected: "danger",
};

function Need({ change: { needs, lastEvent } }: { change: WaitingChange }) {
  const hasStopped = needs !== "approval" && needs !== "publish";
  return (
    <>
      <Badge dot tone={TONES[needs]}>
        {needs === "rejected" && lastEvent?.type === "rejected"
          ? t.rejectedBy(lastEvent.user)
          : t.needs[needs]}
      </Badge>
      {hasStopped && lastEvent && (
        <div class="config-comment-line muted small">{detailOf(lastEvent)}</div>
      )}
    </>
  );
}

interface Props {
  /** The namespace whose changes are listed first, or all. */
  scope?: string;
  /** Instead of `scope`: lists only those of other namespaces, and renders nothing without any. */
  except?: string;
}

/** What waits for the user. */
export function WaitingChanges({ scope = ALL_NAMESPACES, except }: Props) {
  const me = useMe();
  const [showsAll, setShowsAll] = useState(false);
  const query = useQuery((signal) => listWaiting(signal).catch(nullIfNotFound), [], {
    live: POLL_MS,
  });
  const { rows: all = [], total = 0 } = query.data ?? {};
  const rows = all.filter(
    ({ namespaceId }) => namespaceId !== except && [ALL_NAMESPACES, namespaceId].includes(scope),
  );
  if (except !== undefined && rows.length === 0 && !query.error) return null;

  const title = except === undefined ? t.waiting : t.waitingElsewhere;
  const others = except === undefined ? all.filter((change) => !rows.includes(change)) : [];
  const link = (change: WaitingChange, comment = "") => (
    <a key={changeUrl(change)} class={comment ? undefined : "config-link"} href={changeUrl(change)}>
      {change.namespaceId !== scope && `${me.namespaceName(change.namespaceId)} · `}
      {t.change(change.id)}
      {comment && ` · ${comment}`}
    </a>
  );
  const columns: Column<WaitingChange>[] = [
    {
      header: t.changeHeader,
      kind: "name",
      cell: (change) => (
        <>
          <div class="config-comment-line">{link(change, commentOf(change))}</div>
          <div class="muted small">
            {change.author && `${change.author} · `}
            <Time value={change.modifyTime} />
          </div>
        </>
      ),
    },
    { header: common.status, cell: (change) => <Need change={change} /> },
  ];
  const isComplete = total === all.length;
  const nothing = others.length > 0 ? t.nothingWaitsHere : t.nothingWaits;
  return (
    <Card flush title={title}>
      <Async query={query}>
        {() => (
          <Table
            label={title}
            columns={columns}
            rows={showsAll ? rows : rows.slice(0, SHOWN)}
            rowKey={changeUrl}
            empty={<>{isComplete && <Alert tone="neutral">{nothing}</Alert>}</>}
          />
        )}
      </Async>
      {!showsAll && rows.length > SHOWN && (
        <div class="change-more">
          <Button small onClick={() => setShowsAll(true)}>
            {t.moreWaiting(rows.length - SHOWN)}
          </Button>
        </div>
      )}
      {others.length > 0 && (
        <div class="change-more row">
          <span class="muted">{t.waitingElsewhere}</span>
          {others.slice(0, SHOWN).map((change) => link(change))}
          {others.length > SHOWN && (
            <a href={`#/?namespaceId=${ALL_NAMESPACES}`}>{t.moreWaiting(others.length - SHOWN)}</a>
          )}
        </div>
      )}
      {!isComplete && <p class="change-more muted">{configTexts.showing(all.length, total)}</p>}
    </Card>
  );
}
