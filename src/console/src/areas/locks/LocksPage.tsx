import LockIcon from "~icons/lock";
import { api } from "@/lib/api";
import { formatDuration } from "@/lib/format";
import type * as messages from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type PageProps, setQuery, usePaging } from "@/lib/router";
import { common } from "@/lib/texts";
import {
  Async,
  Badge,
  Card,
  type Column,
  Empty,
  Name,
  NoResults,
  Page,
  Pagination,
  SearchField,
  Table,
  Time,
  Toolbar,
} from "@/ui";
import { t } from "./texts";

type Lock = messages.LockStatus;

function Holder({ holder }: Pick<Lock, "holder">) {
  if (!holder) return <Badge tone="warning">{t.handingOver}</Badge>;
  return (
    <div>
      <Name>{holder.owner}</Name>{" "}
      {holder.holdCount > 1 && <Badge>{t.holdCount(holder.holdCount)}</Badge>}
    </div>
  );
}

function Waiters({ waiters, waiterCount }: Pick<Lock, "waiters" | "waiterCount">) {
  if (waiterCount === 0) return <>—</>;
  return (
    <div>
      {waiters.map(({ owner, sinceTime }, index) => (
        <div key={owner}>
          {index + 1}. <Name>{owner}</Name>{" "}
          <span class="muted small">
            <Time value={sinceTime} />
          </span>
        </div>
      ))}
      {waiterCount > waiters.length && (
        <div class="muted">{t.more(waiterCount - waiters.length)}</div>
      )}
    </div>
  );
}

const COLUMNS: Column<Lock>[] = [
  { header: common.name, kind: "name", cell: ({ name }) => <Name>{name}</Name> },
  { header: t.type, kind: "nowrap", secondary: true, cell: ({ type }) => t.types[type] },
  { header: t.holder, cell: ({ holder }) => <Holder holder={holder} /> },
  {
    header: t.acquired,
    secondary: true,
    cell: ({ holder }) => <Time value={holder?.acquiredTime ?? 0} />,
  },
  {
    header: t.fencingToken,
    cell: ({ holder }) => (holder ? <code>{holder.fencingToken}</code> : "—"),
  },
  {
    header: t.lease,
    kind: "nowrap",
    cell: ({ holder }) =>
      holder
        ? t.remaining(formatDuration(holder.remainingMs), formatDuration(holder.leaseMs))
        : "—",
  },
  { header: t.waiters, cell: (lock) => <Waiters {...lock} /> },
];

export function LocksPage({ query }: PageProps) {
  const { page, pageSize } = usePaging(query);
  const search = query.get("name") ?? "";
  const locks = useQuery(
    (signal) =>
      api.get("console/nacre/locks", { search: search.trim(), pageNo: page, pageSize }, { signal }),
    [search, page, pageSize],
    { live: true },
  );
  const filter = (name: string) => setQuery({ name, page: null }, { replace: true });
  const empty = search ? (
    <NoResults onClear={() => filter("")} />
  ) : (
    <Empty icon={LockIcon} title={t.none}>
      {t.noneHint}
    </Empty>
  );
  return (
    <Page title={t.title} subtitle={t.subtitle}>
      <Card flush>
        <Toolbar>
          <SearchField label={common.name} value={search} onChange={filter} />
        </Toolbar>
        <Async query={locks}>
          {({ pageItems, totalCount }) => (
            <>
              <Table
                label={t.title}
                columns={COLUMNS}
                rows={pageItems}
                rowKey={({ type, name }) => `${type} ${name}`}
                empty={empty}
              />
              <Pagination total={totalCount} query={query} />
            </>
          )}
        </Async>
      </Card>
    </Page>
  );
}
