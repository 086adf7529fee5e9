import type { ComponentChildren } from "preact";
import Unplug from "~icons/unplug";
import { ApiError } from "@/lib/api";
import { formatAppName } from "@/lib/format";
import { refreshAll, useQuery } from "@/lib/query";
import {
  clientUrl,
  configUrl,
  type PageProps,
  type ResourceKey,
  serviceUrl,
  setQuery,
  usePaging,
} from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  Async,
  Badge,
  Button,
  Card,
  type Column,
  confirm,
  Empty,
  Facts,
  Name,
  NamespaceName,
  NoResults,
  Page,
  Pagination,
  SearchField,
  Table,
  Tabs,
  Time,
  toast,
  Toolbar,
} from "@/ui";
import { explainUrl, problemsUrl, useProblems } from "../diagnosis/api";
import { ProblemsPreview } from "../diagnosis/Problems";
import { t as diagnosisTexts } from "../diagnosis/texts";
import { drain } from "../drains/api";
import { addressOf } from "../naming/api";
import { t as namingTexts } from "../naming/texts";
import { AddressEvents } from "../timeline";
import { DownBadge } from "../timeline/outages/DownBadge";
import { type Client, getClient, type ServiceRef, setClientEnabled } from "./api";
import { ClientStatus } from "./ClientsPage";
import { t } from "./texts";

const TABS = ["instances", "subscriptions", "configs"] as const;
const LISTED_SERVICES = 10;

interface Row extends ResourceKey {
  id: string;
  href: string;
  extra?: ComponentChildren;
}

function rowsOf({ publishes, subscribes, listens }: Client): Record<(typeof TABS)[number], Row[]> {
  const ofService = ({ namespaceId, groupName, serviceName }: ServiceRef, suffix = ""): Row => {
    const key = { namespace: namespaceId, group: groupName, name: serviceName };
    return { ...key, id: serviceUrl(key) + suffix, href: serviceUrl(key) };
  };
  return {
    instances: publishes.map((each) => ({
      ...ofService(each, ` ${addressOf(each)} ${each.clusterName}`),
      extra: <span class="mono">{addressOf(each)}</span>,
    })),
    subscriptions: subscribes.map((each) => ofService(each)),
    configs: listens.map(({ namespaceId, groupName, dataId, hasNewest, exists }) => {
      const key = { namespace: namespaceId, group: groupName, name: dataId };
      // Not a warning: frameworks listen to many configurations that do not exist.
      const extra =
        exists === false ? (
          <Badge dot>{t.missing}</Badge>
        ) : (
          <Badge dot tone={hasNewest ? "success" : "warning"}>
            {hasNewest ? t.upToDate : t.outdated}
          </Badge>
        );
      return { ...key, id: configUrl(key), href: configUrl(key), extra };
    }),
  };
}

async function setEnabled({ clientId, ip, publishes }: Client, enabled: boolean): Promise<void> {
  const names = [...new Set(publishes.map(({ serviceName }) => serviceName))];
  await confirm({
    title: enabled ? t.enableNamed(ip) : t.disableNamed(ip),
    namespaces: [...new Set(publishes.map(({ namespaceId }) => namespaceId))],
    reach: (
      <>
        <p>{(enabled ? t.enableReach : t.disableReach)(publishes.length, names.length)}</p>
        <ul>
          {names.slice(0, LISTED_SERVICES).map((name) => (
            <li key={name}>
              <Name>{name}</Name>
            </li>
          ))}
          {names.length > LISTED_SERVICES && <li>{t.andMore(names.length - LISTED_SERVICES)}</li>}
        </ul>
      </>
    ),
    action: enabled ? t.enableAll : t.disableAll,
    danger: !enabled,
    async run() {
      const { changed, refused } = await setClientEnabled(clientId, enabled);
      if (changed.length > 0)
        toast.success((enabled ? t.wasEnabled : t.wasDisabled)(changed.length));
      if (refused.length > 0)
        toast.error(new Error(t.denied(refused.map(({ serviceName }) => serviceName).join(", "))));
      refreshAll();
    },
  });
}

function Resources({ client, query }: { client: Client; query: URLSearchParams }) {
  const { page, pageSize } = usePaging(query);
  const all = rowsOf(client);
  const tab =
    TABS.find((each) => each === query.get("tab")) ??
    TABS.find((each) => all[each].length > 0) ??
    "instances";
  const text = query.get("name") ?? "";
  const rows = all[tab]
    .filter(({ name }) => name.toLowerCase().includes(text.trim().toLowerCase()))
    .sort((one, other) => (one.id < other.id ? -1 : 1));
  const filter = (name: string) => setQuery({ name, page: null }, { replace: true });
  const columns: (Column<Row> | false)[] = [
    {
      header: tab === "configs" ? "Data ID" : t.service,
      kind: "name",
      cell: (row) => (
        <>
          <a href={row.href}>
            <Name>{row.name}</Name>
          </a>{" "}
          {tab !== "configs" && <DownBadge service={row} />}
        </>
      ),
    },
    { header: common.group, cell: ({ group }) => group },
    { header: common.namespace, cell: ({ namespace }) => <NamespaceName id={namespace} /> },
    tab !== "subscriptions" && {
      header: tab === "configs" ? common.status : t.address,
      kind: "nowrap",
      cell: ({ extra }) => extra,
    },
    {
      header: common.actions,
      kind: "actions",
      cell: (row) => (
        <Button
          small
          label={`${diagnosisTexts.explain} ${row.name}`}
          href={explainUrl(
            tab === "configs" ? "config" : "naming",
            row,
            tab === "instances" ? undefined : client.ip,
          )}
        >
          {diagnosisTexts.explain}
        </Button>
      ),
    },
  ];
  return (
    <>
      <Tabs
        label={t.client}
        items={TABS.map((id) => ({
          label: t[id],
          count: all[id].length,
          active: id === tab,
          href: `${clientUrl(client.clientId)}?tab=${id}`,
        }))}
      />
      <Card flush>
        <Toolbar>
          <SearchField label={common.name} value={text} onChange={filter} />
        </Toolbar>
        <Table
          label={t[tab]}
          columns={columns}
          rows={rows.slice((page - 1) * pageSize, page * pageSize)}
          rowKey={({ id }) => id}
          empty={text ? <NoResults onClear={() => filter("")} /> : <Empty title={t.nothing[tab]} />}
        />
        <Pagination total={rows.length} query={query} />
      </Card>
    </>
  );
}

export function ClientPage({ params, query }: PageProps) {
  const id = params.id ?? "";
  const me = useMe();
  const loaded = useQuery((signal) => getClient(id, signal), [id], { live: true });
  const problems = useProblems({ client: id });
  const { data, error } = loaded;
  const canWrite = data?.publishes.some(({ namespaceId, groupName, serviceName }) =>
    me.canWrite({ namespace: namespaceId, group: groupName, name: serviceName }, "services"),
  );
  return (
    <Page
      title={data?.ip ?? t.client}
      crumbs={[{ label: t.clients, href: "#/clients" }]}
      badges={data && <ClientStatus client={data} problems={problems} />}
      actions={
        data &&
        canWrite && (
          <>
            <Button onClick={() => void setEnabled(data, true)}>{t.enableAll}</Button>
            <Button onClick={() => void setEnabled(data, false)}>{t.disableAll}</Button>
            <Button onClick={() => drain(data.publishes)}>{namingTexts.drain}</Button>
          </>
        )
      }
    >
      <ProblemsPreview ofOneClient query={problems} href={problemsUrl({ client: id })} />
      {error instanceof ApiError && error.isNotFound ? (
        <Card flush>
          <Empty icon={Unplug} title={t.notConnected}>
            {t.notConnectedHint(id)}
          </Empty>
        </Card>
      ) : (
        <Async query={loaded}>
          {(client) => (
            <>
              {client.doesNotRead && <Alert tone="danger">{t.stalledHint}</Alert>}
              <Card>
                <Facts
                  items={[
                    [t.application, formatAppName(client.appName ?? "")],
                    [t.user, client.user],
                    [t.version, client.version],
                    [t.connected, <Time key="connected" value={client.connectedTime ?? 0} />],
                    [t.lastSeen, <Time key="seen" value={client.lastSign ?? 0} />],
                    client.node ? [t.node, client.node] : null,
                    [
                      t.clientId,
                      <span key="id" class="mono">
                        <Name>{client.clientId}</Name>
                      </span>,
                    ],
                  ]}
                />
              </Card>
              <Resources client={client} query={query} />
            </>
          )}
        </Async>
      )}
      {!loaded.loading && (
        <AddressEvents address={data?.publishes[0]?.ip ?? data?.ip ?? id.split("_")[1]} />
      )}
    </Page>
  );
}
