import { formatAppName, reportedName } from "@/lib/format";
import { clientUrl } from "@/lib/router";
import { common } from "@/lib/texts";
import { Alert, Badge, Card, type Column, Empty, Table, Time } from "@/ui";
import { PartialBadge } from "../naming/status";
import { type Delivery, type Listener, listenerCount } from "./api";
import { compareAddresses } from "./audience/api";
import { t as audienceTexts } from "./audience/texts";
import { t } from "./texts";

const APPLICATIONS_MAX = 8;

/** "pay-api, orders": the applications among the listed listeners. */
export function applicationsOf(deliveries: Delivery[]): string {
  const names = [
    ...new Set(deliveries.flatMap(({ rows }) => rows.map((row) => reportedName(row.appName)))),
  ].filter(Boolean);
  return (
    names.slice(0, APPLICATIONS_MAX).join(", ") + (names.length > APPLICATIONS_MAX ? ", …" : "")
  );
}

/** Whom a publish to all clients affects. */
export function Reach({ delivery, grayCount = 0 }: { delivery: Delivery; grayCount?: number }) {
  const count = listenerCount(delivery);
  return (
    <Alert tone={count > 0 || delivery.silent.length > 0 ? "warning" : "neutral"}>
      {count === 0 && delivery.silent.length > 0
        ? audienceTexts.listenersUnknown
        : t.reach(count, applicationsOf([delivery]))}{" "}
      {grayCount > 0 && t.graysKeepContent(grayCount)}{" "}
      {delivery.silent.length > 0 && t.silentNodes(delivery.silent.join(", "))}
    </Alert>
  );
}

export function DeliveryBadge({
  delivery: { clients, haveNewest, silent },
}: {
  delivery: Delivery;
}) {
  if (silent.length > 0) return <PartialBadge nodes={silent} />;
  if (clients === 0) return null;
  return (
    <Badge dot tone={haveNewest === clients ? "success" : "warning"}>
      {t.upToDateCount(haveNewest, clients)}
    </Badge>
  );
}

function describeDelay({ state, acknowledgedAfterMs }: Listener): string {
  // An acknowledged push stays scheduled until the client has fetched the content.
  if (state === "told again soon" && acknowledgedAfterMs !== null) return audienceTexts.notFetched;
  return t.pushStates[state] ?? state;
}

/** Outdated listeners come first. */
const compareListeners = (a: Listener, b: Listener) =>
  Number(a.hasNewest) - Number(b.hasNewest) ||
  a.appName.localeCompare(b.appName) ||
  compareAddresses(a.ip, b.ip);

const columnsOf = (exists: boolean): Column<Listener>[] => [
  {
    header: t.address,
    kind: "name",
    cell: (row) => (
      <a class="mono" href={clientUrl(row.clientId)}>
        {row.ip}
      </a>
    ),
  },
  { header: t.application, cell: (row) => formatAppName(row.appName) },
  {
    header: common.status,
    cell: (row) =>
      !exists && row.hasNewest ? (
        <Badge dot>{t.hasNoContent}</Badge>
      ) : (
        <Badge dot tone={row.hasNewest ? "success" : "warning"}>
          {row.hasNewest ? t.upToDate : describeDelay(row)}
        </Badge>
      ),
  },
  { header: t.lastPush, cell: (row) => row.pushedTime && <Time value={row.pushedTime} /> },
  {
    header: t.acknowledgedAfter,
    kind: "number",
    secondary: true,
    cell: ({ acknowledgedAfterMs: ms }) => ms !== null && `${ms} ms`,
  },
];

export function Listeners({ delivery, exists }: { delivery: Delivery; exists: boolean }) {
  const { clients, longPolls, rows, silent, slowestMs } = delivery;
  const summary = [
    longPolls > 0 && t.longPolls(longPolls),
    slowestMs && t.slowest(slowestMs),
    clients > rows.length && t.showing(rows.length, clients),
  ].filter(Boolean);
  return (
    <Card
      flush
      title={t.listeners}
      actions={summary.length > 0 && <span class="muted small">{summary.join(" · ")}</span>}
    >
      {silent.length > 0 && <Alert tone="warning">{t.silentNodes(silent.join(", "))}</Alert>}
      <Table
        label={t.listeners}
        columns={columnsOf(exists)}
        rows={rows.toSorted(compareListeners)}
        rowKey={(row) => row.clientId}
        empty={
          longPolls > 0 ? (
            <Empty title={t.noGrpcListeners}>{t.longPollsHint}</Empty>
          ) : (
            <Empty title={silent.length > 0 ? audienceTexts.listenersUnknown : t.noListeners} />
          )
        }
      />
    </Card>
  );
}
