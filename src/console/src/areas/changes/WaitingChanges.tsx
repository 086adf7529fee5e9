import type { WaitingChange } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Async, Badge, Card, type Column, Table, Time, type Tone } from "@/ui";
import { nullIfNotFound } from "../configs/api";
import { t as configTexts } from "../configs/texts";
import { changeUrl, listWaiting } from "./api";
import { commentOf, detailOf } from "./events";
import { t } from "./texts";

const POLL_MS = 10_000;

const TONES: Record<WaitingChange["needs"], Tone> = {
  approval: "info",
  publish: "success",
  paused: "warning",
  "rolled-back": "danger",
};

function Need({ change: { needs, lastEvent } }: { change: WaitingChange }) {
  const hasStopped = needs === "paused" || needs === "rolled-back";
  return (
    <>
      <Badge dot tone={TONES[needs]}>
        {t.needs[needs]}
      </Badge>
      {hasStopped && lastEvent && (
        <div class="config-comment-line muted small">{detailOf(lastEvent)}</div>
      )}
    </>
  );
}

/** What waits for the user in all namespaces but `except`. Renders nothing if nothing does. */
export function WaitingChanges({ except }: { except?: string }) {
  const me = useMe();
  const query = useQuery((signal) => listWaiting(signal).catch(nullIfNotFound), [], {
    live: POLL_MS,
  });
  const { rows: all = [], total = 0 } = query.data ?? {};
  const rows = all.filter(({ namespaceId }) => namespaceId !== except);
  if (rows.length === 0 && !query.error) return null;

  const title = except === undefined ? t.waiting : t.waitingElsewhere;
  const columns: Column<WaitingChange>[] = [
    {
      header: t.changeHeader,
      kind: "name",
      cell: (change) => (
        <>
          <a class="config-link" href={changeUrl(change)}>
            {me.namespaceName(change.namespaceId)} · {t.change(change.id)}
          </a>
          <div class="config-comment-line muted small">{commentOf(change)}</div>
        </>
      ),
    },
    { header: common.status, cell: (change) => <Need change={change} /> },
    { header: t.author, cell: (change) => change.author },
    {
      header: configTexts.modified,
      secondary: true,
      cell: (change) => <Time value={change.modifyTime} />,
    },
  ];
  return (
    <Card flush title={title}>
      <Async query={query}>
        {() => <Table label={title} columns={columns} rows={rows} rowKey={changeUrl} />}
      </Async>
      {total > all.length && (
        <p class="pagination muted">{configTexts.showing(all.length, total)}</p>
      )}
    </Card>
  );
}
