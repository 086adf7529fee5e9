import Plug from "~icons/plug";
import { formatAppName, formatNumber } from "@/lib/format";
import { useQuery } from "@/lib/query";
import { clientUrl, type ResourceKey, usePaging } from "@/lib/router";
import { common } from "@/lib/texts";
import { Async, Badge, Card, type Column, Empty, Pagination, Table, Time } from "@/ui";
import { type Delivery, type ListedSubscriber, listSubscribers, type Subscriber } from "./api";
import { t } from "./texts";

interface Props {
  service: ResourceKey;
  query: URLSearchParams;
}

/** The push status has at most 100 rows and no 1.x clients; this list has everything. */
function AllSubscribers({ service, query }: Props) {
  const { page, pageSize } = usePaging(query);
  const list = useQuery(
    (signal) => listSubscribers(service, { pageNo: page, pageSize }, signal),
    [page, pageSize],
    { live: 10_000 },
  );
  const columns: Column<ListedSubscriber & { index: number }>[] = [
    { header: t.address, kind: "name", cell: ({ ip }) => <span class="mono">{ip}</span> },
    { header: t.application, cell: ({ appName }) => formatAppName(appName) },
    { header: t.clientVersion, cell: ({ agent }) => agent || "—" },
  ];
  return (
    <Card flush title={t.allSubscribers}>
      <Async query={list}>
        {({ pageItems, totalCount }) => (
          <>
            <Table
              label={t.allSubscribers}
              columns={columns}
              rows={pageItems.map((row, index) => ({ ...row, index }))}
              rowKey={({ index }) => String(index)}
            />
            <Pagination total={totalCount} query={query} />
          </>
        )}
      </Async>
    </Card>
  );
}

function PushState({ hasNewest, state }: Subscriber) {
  if (hasNewest)
    return (
      <Badge dot tone="success">
        {t.upToDate}
      </Badge>
    );
  return (
    <Badge dot tone={state === "does not read" ? "danger" : "warning"}>
      {t.pushStates[state] ?? t.outdated}
    </Badge>
  );
}

export function SubscribersTab({ delivery, ...props }: Props & { delivery: Delivery }) {
  const { clients, rows, slowestMs } = delivery;
  if (delivery.total === 0) {
    return (
      <Card flush>
        <Empty icon={Plug} title={t.noSubscribers}>
          {t.noSubscribersHint}
        </Empty>
      </Card>
    );
  }
  const columns: Column<Subscriber>[] = [
    {
      header: t.address,
      kind: "name",
      cell: ({ clientId, ip }) => (
        <a class="mono" href={clientUrl(clientId)}>
          {ip}
        </a>
      ),
    },
    { header: t.application, cell: ({ appName }) => formatAppName(appName) },
    { header: common.status, cell: (row) => <PushState {...row} /> },
    {
      header: t.lastPush,
      kind: "nowrap",
      cell: ({ pushedTime }) => <Time value={pushedTime ?? 0} />,
    },
    {
      header: t.acknowledgedAfter,
      kind: "number",
      secondary: true,
      cell: ({ acknowledgedAfterMs: ms }) => (ms === null ? "—" : `${formatNumber(ms)} ms`),
    },
  ];
  const notes = [
    rows.length < clients && t.firstOf(rows.length, clients),
    slowestMs && t.slowest(slowestMs),
  ];
  return (
    <>
      {clients > 0 && (
        <Card
          flush
          title={t.pushStatus}
          actions={<span class="muted small">{notes.filter(Boolean).join(" · ")}</span>}
        >
          <Table
            label={t.pushStatus}
            columns={columns}
            rows={rows}
            rowKey={({ clientId }) => clientId}
          />
        </Card>
      )}
      {delivery.total > rows.length && <AllSubscribers {...props} />}
    </>
  );
}
