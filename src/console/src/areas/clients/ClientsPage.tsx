import ChevronRight from "~icons/chevron-right";
import Plug from "~icons/plug";
import { formatAppName, formatNumber } from "@/lib/format";
import type { ClientProblems } from "@/lib/messages";
import { type Query, useQuery } from "@/lib/query";
import { clientUrl, namespaceFilter, type PageProps, setQuery } from "@/lib/router";
import { common } from "@/lib/texts";
import {
  AllNamespacesButton,
  Async,
  Badge,
  Button,
  Card,
  Checkbox,
  type Column,
  Empty,
  ErrorAlert,
  Name,
  NamespaceName,
  NoResults,
  Page,
  SearchField,
  Table,
  Time,
  Toolbar,
} from "@/ui";
import { isLoginFrom, useProblems } from "../diagnosis/api";
import { titleOf } from "../diagnosis/Problems";
import { UnreachableNodes } from "../naming/status";
import { type Client, type ClientSummary, listClients } from "./api";
import { t } from "./texts";

interface StatusProps {
  client: Pick<Client, "clientId" | "doesNotRead" | "user">;
  problems: Query<ClientProblems | null>;
}

export function ClientStatus({ client: { clientId, doesNotRead, user }, problems }: StatusProps) {
  if (doesNotRead)
    return (
      <Badge dot tone="danger">
        {t.stalled}
      </Badge>
    );

  const { rows = [], total = 0 } = problems.data ?? {};
  const own = rows.filter(({ clientIds }) => clientIds.includes(clientId));
  const login = rows.find((problem) => isLoginFrom(problem, clientId));
  // Missing credentials are only the effect of a failed login.
  const cause = own[0]?.afterFailedLogin ? (login ?? own[0]) : own[0];
  if (cause)
    return (
      <Badge dot tone="danger" title={own.map(titleOf).join(", ")}>
        {titleOf(cause)}
        {own.length > 1 && ` +${own.length - 1}`}
      </Badge>
    );
  if (login && !user)
    return (
      <Badge dot tone="warning" title={t.failedLoginHint}>
        {t.failedLogin}
      </Badge>
    );

  // Green only if the client is known to have no problem.
  const isKnown = problems.data !== undefined && total === rows.length;
  return (
    <Badge dot tone={isKnown ? "success" : "neutral"}>
      {t.active}
    </Badge>
  );
}

export function ClientsPage({ scope, query }: PageProps) {
  const [text, from] = [query.get("text") ?? "", query.get("from")];
  const stalled = query.has("stuck") || query.has("stalled");
  const clients = useQuery(
    (signal) =>
      listClients(
        { text, doesNotRead: stalled, namespaceId: namespaceFilter(scope) },
        from,
        signal,
      ),
    [text, stalled, scope, from],
    { live: true },
  );
  const problems = useProblems();
  const filter = (changes: Parameters<typeof setQuery>[0]) =>
    setQuery({ ...changes, from: null }, { replace: true });
  const columns: Column<ClientSummary>[] = [
    {
      header: t.address,
      kind: "name",
      cell: ({ clientId, ip, version }) => (
        <>
          <a class="mono" href={clientUrl(clientId)} title={clientId}>
            {ip}
          </a>
          <div class="muted small">{version.replace(/^Nacos-(.+)-Client:/, "$1 ")}</div>
        </>
      ),
    },
    {
      header: t.application,
      cell: ({ appName, module = "" }) => (
        <>
          <Name>{formatAppName(appName)}</Name>
          <div class="muted small">{t.modules[module] ?? module}</div>
        </>
      ),
    },
    { header: t.user, cell: ({ user }) => user || "—" },
    {
      header: common.namespace,
      cell: ({ namespace }) => (namespace ? <NamespaceName id={namespace} /> : "—"),
    },
    {
      header: common.status,
      cell: (client) => <ClientStatus client={client} problems={problems} />,
    },
    {
      header: t.uses,
      kind: "nowrap",
      cell: (client) => {
        const kinds = (["publishes", "subscribes", "listens"] as const).filter(
          (kind) => client[kind] > 0,
        );
        return kinds.length > 0
          ? kinds.map((kind) => <div key={kind}>{t.counts[kind](client[kind])}</div>)
          : "—";
      },
    },
    {
      header: t.lastSeen,
      kind: "nowrap",
      width: "110px",
      secondary: true,
      cell: ({ silentMs, node }) => (
        <>
          <Time value={Date.now() - silentMs} />
          <div class="muted small" title={t.node}>
            {node}
          </div>
        </>
      ),
    },
  ];
  const emptyOf = (hasMore: boolean) => {
    if (hasMore) return <Empty title={t.noMatchYet}>{t.noMatchYetHint}</Empty>;
    if (text || stalled || from)
      return <NoResults onClear={() => filter({ text: null, stuck: null, stalled: null })} />;
    return (
      <Empty icon={Plug} title={t.noClients}>
        {t.noClientsHint}
      </Empty>
    );
  };
  return (
    <Page title={t.clients} subtitle={t.clientsHint}>
      <Card flush>
        <Toolbar>
          <SearchField label={t.filter} value={text} onChange={(text) => filter({ text })} />
          <Checkbox
            label={t.stalledOnly}
            checked={stalled}
            onChange={(stuck) => filter({ stuck, stalled: null })}
          />
          <AllNamespacesButton scope={scope} />
        </Toolbar>
        <Async query={clients}>
          {({ rows, next }) => (
            <>
              <Table
                label={t.clients}
                columns={columns}
                rows={rows.toSorted(
                  (one, other) => Number(other.doesNotRead) - Number(one.doesNotRead),
                )}
                rowKey={({ clientId }) => clientId}
                empty={emptyOf(next !== null)}
              />
              {(rows.length > 0 || from || next) && (
                <nav class="pagination" aria-label={common.pagination}>
                  <span class="muted grow">
                    {from || next
                      ? t.onThisPage(rows.length)
                      : common.total(formatNumber(rows.length))}
                  </span>
                  {from && (
                    <Button small onClick={() => setQuery({ from: null })}>
                      {t.firstPage}
                    </Button>
                  )}
                  {next && (
                    <Button small icon={ChevronRight} onClick={() => setQuery({ from: next })}>
                      {common.nextPage}
                    </Button>
                  )}
                </nav>
              )}
            </>
          )}
        </Async>
      </Card>
      {problems.error && !clients.error && <ErrorAlert error={problems.error} />}
      <UnreachableNodes nodes={clients.data?.silent ?? []} />
    </Page>
  );
}
