// What the explanations of configurations and services have in common.

import type { ComponentChildren } from "preact";
import { formatAppName } from "@/lib/format";
import type {
  ConfigClient,
  ConfigExplanation,
  ServiceClient,
  ServiceExplanation,
} from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type PageProps, type ResourceKey, clientUrl, listUrl, setQuery } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  Async,
  Badge,
  Card,
  type Column,
  Empty,
  NamespaceName,
  Page,
  SearchField,
  Table,
  Toolbar,
} from "@/ui";
import { keyOfPage } from "../../configs/api";
import { isAddress } from "../../configs/edit/form";
import { UnreachableNodes } from "../../naming/status";
import { MirrorLine } from "../../sites/status";
import { POLL_MS, type ResourceType, URLS } from "../api";
import { Match, ProblemTable } from "../Problems";
import { t as problemTexts } from "../texts";
import { t } from "./texts";

type Explanation = ConfigExplanation | ServiceExplanation;
type Watcher = ConfigClient | ServiceClient;

/** Whether a client uses the name itself, and not a name that links to it. */
export const isDirect = (client: Watcher, { namespaceId, groupName }: Explanation) =>
  client.namespaceId === namespaceId && client.groupName === groupName;

interface WatchersProps<T> {
  title: string;
  rows: T[];
  hasMore: boolean;
  columns: Column<T>[];
}

export function Watchers<T extends Watcher>({ title, rows, hasMore, columns }: WatchersProps<T>) {
  return (
    <Card flush title={title} actions={hasMore && <span class="muted small">{t.moreClients}</span>}>
      <Table<T>
        label={title}
        rows={rows}
        rowKey={(row) =>
          [
            row.clientId || rows.indexOf(row),
            row.namespaceId,
            row.groupName,
            "clusters" in row && row.clusters,
          ].join(" ")
        }
        empty={<Empty title={t.noClients} />}
        columns={[
          {
            header: problemTexts.client,
            kind: "name",
            cell: ({ clientId, address, withheld, tooLarge }) => (
              <span class="row">
                {clientId ? (
                  <a class="mono" href={clientUrl(clientId)}>
                    {address}
                  </a>
                ) : (
                  <span class="mono">{address}</span>
                )}
                {withheld && <Badge tone="danger">{t.withheld}</Badge>}
                {tooLarge && <Badge tone="danger">{t.tooLarge}</Badge>}
              </span>
            ),
          },
          { header: t.application, cell: ({ appName }) => formatAppName(appName) },
          { header: t.user, secondary: true, cell: ({ user }) => user || "—" },
          {
            header: common.namespace,
            cell: ({ namespaceId, groupName }) => (
              <>
                <NamespaceName id={namespaceId} />
                <div class="muted small">{groupName}</div>
              </>
            ),
          },
          ...columns,
        ]}
      />
    </Card>
  );
}

interface Props<T> extends PageProps {
  type: ResourceType;
  load: (key: ResourceKey, client: string | null, signal: AbortSignal) => Promise<T>;
  /** The sentences that say what `client`, or any client, receives. */
  summary: (explanation: T, client: string | null) => ComponentChildren;
  details: (explanation: T) => ComponentChildren;
}

export function ExplanationPage<T extends Explanation>({
  type,
  load,
  summary,
  details,
  ...page
}: Props<T>) {
  const key = keyOfPage(page);
  const text = page.query.get("client") ?? "";
  const address = isAddress(text.trim()) ? text.trim() : null;
  // The previous data stays while the next loads, and must be described with its own client.
  const query = useQuery(
    async (signal) => ({ client: address, explanation: await load(key, address, signal) }),
    [address],
    { live: POLL_MS },
  );
  const crumbs = [
    { label: useMe().namespaceTitle(key.namespace) },
    {
      label: t.lists[type],
      href: listUrl(key.namespace, type === "config" ? "configs" : "services"),
    },
    { label: key.group },
    { label: key.name, href: URLS[type](key) },
    { label: problemTexts.explain },
  ];
  return (
    <Page title={key.name} subtitle={t.explainHint} crumbs={crumbs}>
      <Toolbar>
        <SearchField
          label={t.clientAddress}
          value={text}
          onChange={(client) => setQuery({ client }, { replace: true })}
        />
        {text.trim() && !address && <span class="field-error">{t.invalidAddress}</span>}
      </Toolbar>
      <Async query={query}>
        {({ client, explanation }) => {
          const own = explanation.clients.filter((each) => isDirect(each, explanation));
          return (
            <>
              <Card title={client ? t.receivedBy(client) : t.received}>
                <div class="explanation stack">
                  {explanation.connected && <p>{t.connected[explanation.connected]}</p>}
                  {client && own.length === 0 && (
                    <Alert tone="warning">{t.notWatching[type](client)}</Alert>
                  )}
                  {client && own.some(({ withheld }) => withheld) && (
                    <Alert tone="danger">{t.withheldHint}</Alert>
                  )}
                  {client && own.some(({ tooLarge }) => tooLarge) && (
                    <Alert tone="danger">{t.tooLargeHint}</Alert>
                  )}
                  {summary(explanation, client)}
                  {explanation.mirrors?.map((status) => (
                    <MirrorLine key={status.namespaceId} status={status} />
                  ))}
                  {!explanation.namespaceExists && <p>{t.noNamespace(key.namespace)}</p>}
                  {explanation.matches.map((match, index) => (
                    <Match key={index} match={match} type={type} />
                  ))}
                </div>
              </Card>
              {explanation.problems.length > 0 && (
                <Card flush title={problemTexts.problems}>
                  <ProblemTable rows={explanation.problems} />
                </Card>
              )}
              {details(explanation)}
              <UnreachableNodes nodes={explanation.silent} />
            </>
          );
        }}
      </Async>
    </Page>
  );
}
