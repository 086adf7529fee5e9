import { api } from "@/lib/api";
import { formatAppName } from "@/lib/format";
import type { DeniedAccess, EnforcementCheck, NamespaceEnforcement } from "@/lib/messages";
import { refreshAll, useQuery } from "@/lib/query";
import { type PageProps, setQuery } from "@/lib/router";
import { type Me, reloadMe, useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  Async,
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  NamespaceName,
  Page,
  SelectField,
  Table,
  Time,
  Toolbar,
  confirm,
} from "@/ui";
import { t as diagnosisTexts } from "../diagnosis/texts";
import { ReasonList } from "../reasons/ReasonText";
import { t } from "./enforcementTexts";

const PATH = "auth/enforcement";
const TONES = { yes: "success", no: "danger", unknown: "warning" } as const;
const WINDOWS = Object.entries(t.windows).map(([value, label]) => ({ value, label }));

async function save(namespaceId: string, enforced: boolean) {
  await api.put(PATH, { namespaceId, enforced });
  await reloadMe();
  refreshAll();
}

async function enforce(namespaceId: string, name: string, windowSeconds: string) {
  // The page's own verdict may be outdated.
  const { verdict } = await api.get(PATH, { namespaceId, windowSeconds });
  void confirm({
    title: t.enforceTitle(name),
    reach: t.enforceReach[verdict],
    action: t.enforce,
    danger: verdict !== "yes",
    typeToConfirm: verdict === "yes" ? undefined : namespaceId,
    run: () => save(namespaceId, true),
  });
}

const observe = (namespaceId: string, name: string) =>
  void confirm({
    title: t.observeTitle(name),
    reach: t.observeReach,
    action: t.observe,
    danger: true,
    run: () => save(namespaceId, false),
  });

const namespaceColumns = (me: Me, windowSeconds: string): Column<NamespaceEnforcement>[] => [
  { header: t.namespace, kind: "name", cell: (row) => me.namespaceTitle(row.namespaceId) },
  {
    header: t.state,
    cell: ({ enforced }) => (
      <Badge tone={enforced ? "success" : "warning"}>{enforced ? t.enforced : t.observed}</Badge>
    ),
  },
  {
    header: t.ready,
    cell: ({ verdict }) => <Badge tone={TONES[verdict]}>{t.verdicts[verdict]}</Badge>,
  },
  {
    header: common.actions,
    kind: "actions",
    cell: ({ namespaceId: id, enforced }) =>
      enforced ? (
        <Button
          small
          label={`${t.observe} ${me.namespaceName(id)}`}
          onClick={() => observe(id, me.namespaceTitle(id))}
        >
          {t.observe}
        </Button>
      ) : (
        <Button
          small
          label={`${t.enforce} ${me.namespaceName(id)}`}
          onClick={() => enforce(id, me.namespaceTitle(id), windowSeconds)}
        >
          {t.enforce}
        </Button>
      ),
  },
];

function describeCause(cause: string): string {
  const kinds: Record<string, { title: string }> = diagnosisTexts.kinds;
  return t.causes[cause] ?? kinds[cause]?.title ?? cause;
}

/** The namespace has its own column. */
function describeNeed({ action, resource, namespaceId }: DeniedAccess): string {
  if (!resource) return t.login;
  const prefix = `${namespaceId}:`;
  const item = resource.startsWith(prefix) ? resource.slice(prefix.length) : resource;
  return `${action === "w" ? t.write : t.read} ${item}`;
}

const deniedColumns: Column<DeniedAccess>[] = [
  { header: t.application, cell: (row) => formatAppName(row.appName) },
  {
    header: t.address,
    cell: ({ address, reportedAddress: own }) => (own ? `${address} (${own})` : address),
  },
  { header: t.user, cell: (row) => row.user },
  { header: t.cause, cell: (row) => describeCause(row.cause) },
  {
    header: t.namespace,
    cell: ({ namespaceId: id }) => id && (id === "*" ? t.all : <NamespaceName id={id} />),
  },
  {
    header: t.needs,
    kind: "name",
    cell: describeNeed,
  },
  { header: t.seen, cell: (row) => (row.connected ? t.connected : <Time value={row.lastTime} />) },
];

function Report({ check, windowSeconds }: { check: EnforcementCheck; windowSeconds: string }) {
  const me = useMe();
  if (check.mode !== "observe") return <Alert>{check.mode === "on" ? t.modeOn : t.modeOff}</Alert>;
  return (
    <>
      {check.unknown.length > 0 && (
        <Alert tone="warning" title={t.unknown}>
          <ReasonList reasons={check.codedUnknown} texts={check.unknown} />
        </Alert>
      )}
      <Card flush>
        <Toolbar>
          <SelectField
            label={t.window}
            options={WINDOWS}
            value={windowSeconds}
            onChange={(since) => setQuery({ since })}
          />
        </Toolbar>
        <Table
          label={t.namespaces}
          columns={namespaceColumns(me, windowSeconds)}
          rows={check.namespaces}
          rowKey={(row) => row.namespaceId}
        />
      </Card>
      <Card flush title={t.denied}>
        <Table
          label={t.denied}
          columns={deniedColumns}
          rows={check.denied}
          rowKey={(row) => String(check.denied.indexOf(row))}
          empty={<Empty title={t.noneDenied} />}
        />
      </Card>
      {check.total > check.denied.length && (
        <Alert>{t.more(check.total - check.denied.length)}</Alert>
      )}
      {check.earlier > 0 && <Alert>{t.earlier(check.earlier)}</Alert>}
    </>
  );
}

export function EnforcementPage({ query }: PageProps) {
  const windowSeconds = query.get("since") ?? "3600";
  const check = useQuery((signal) => api.get(PATH, { windowSeconds }, { signal }), [windowSeconds]);
  const actions = check.data?.mode === "observe" && !check.data.enforced && (
    <Button
      variant={check.data.verdict === "yes" ? "primary" : "default"}
      onClick={() => enforce("*", t.all, windowSeconds)}
    >
      {t.enforceAll}
    </Button>
  );
  return (
    <Page title={t.title} subtitle={t.subtitle} actions={actions}>
      <Async query={check}>{(data) => <Report check={data} windowSeconds={windowSeconds} />}</Async>
    </Page>
  );
}
