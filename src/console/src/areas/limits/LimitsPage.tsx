import Gauge from "~icons/gauge";
import Plus from "~icons/plus";
import Trash from "~icons/trash";
import { api } from "@/lib/api";
import { formatNumber } from "@/lib/format";
import { useQuery } from "@/lib/query";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  Async,
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  openDialog,
  Page,
  Table,
} from "@/ui";
import {
  type Limits,
  LIMITS_PATH,
  type MergedRule,
  mergeRules,
  type NodeLimits,
  type Rule,
} from "./api";
import { ConnectionsDialog, deleteRule, RuleDialog } from "./dialogs";
import { t } from "./texts";

const SETTING = "nacos.plugin.control.manager.type=nacos";

function Rules({ limits }: { limits: Limits }) {
  const { administrator } = useMe();
  const edit = (rule?: Rule) =>
    void openDialog((close) => <RuleDialog rule={rule} limits={limits} close={close} />);
  const columns: (Column<MergedRule> | false)[] = [
    {
      header: t.requestType,
      kind: "name",
      cell: ({ pointName, nodes }) => (
        <>
          {pointName}{" "}
          {nodes.length < limits.nodes.length && (
            <Badge tone="warning">{t.onlyOn(nodes.join(", "))}</Badge>
          )}
        </>
      ),
    },
    {
      header: t.limit,
      kind: "nowrap",
      cell: ({ maxCount, period }) => `${formatNumber(maxCount)} / ${t.periods[period]}`,
    },
    {
      header: t.overLimit,
      cell: ({ monitorType }) => (
        <Badge tone={monitorType === "intercept" ? "warning" : "neutral"}>
          {t.modes[monitorType]}
        </Badge>
      ),
    },
    {
      header: t.currentRate,
      kind: "number",
      cell: ({ perSecond }) => `${formatNumber(perSecond)} / ${common.units.s}`,
    },
    { header: t.rejected, kind: "number", cell: ({ denied }) => formatNumber(denied) },
    {
      header: t.allowedOverLimit,
      kind: "number",
      cell: ({ monitored }) => formatNumber(monitored),
    },
    administrator && {
      header: "",
      kind: "actions",
      cell: (rule) => (
        <>
          <Button small label={t.editNamed(rule.pointName)} onClick={() => edit(rule)}>
            {common.edit}
          </Button>
          <Button
            small
            variant="ghost"
            icon={Trash}
            label={`${common.delete} ${rule.pointName}`}
            onClick={() => deleteRule(rule, limits)}
          />
        </>
      ),
    },
  ];
  return (
    <Card
      flush
      title={t.requests}
      actions={
        administrator && (
          <Button small variant="primary" icon={Plus} onClick={() => edit()}>
            {t.addRule}
          </Button>
        )
      }
    >
      <Table
        label={t.requests}
        columns={columns}
        rows={mergeRules(limits.nodes)}
        rowKey={({ id }) => id}
        empty={
          <Empty icon={Gauge} title={t.noRules}>
            {t.noRulesHint}
          </Empty>
        }
      />
    </Card>
  );
}

function ConnectionLimits({ limits }: { limits: Limits }) {
  const { administrator } = useMe();
  const opened = limits.nodes[0]?.connections;
  const edit = () =>
    opened &&
    void openDialog((close) => <ConnectionsDialog opened={opened} limits={limits} close={close} />);
  const columns: Column<NodeLimits>[] = [
    { header: t.node, kind: "name", cell: ({ node }) => node || t.thisServer },
    {
      header: t.limit,
      kind: "number",
      cell: ({ connections: { countLimit } }) =>
        countLimit < 0 ? t.unlimited : formatNumber(countLimit),
    },
    { header: t.open, kind: "number", cell: ({ connections }) => formatNumber(connections.open) },
    {
      header: t.rejected,
      kind: "number",
      cell: ({ connections }) => formatNumber(connections.refused),
    },
    {
      header: t.loggedClients,
      width: "40%",
      cell: ({ connections }) => (
        <span class="mono">{connections.monitorIpList.join(", ") || "—"}</span>
      ),
    },
  ];
  return (
    <Card
      flush
      title={t.connections}
      actions={
        administrator && (
          <Button small label={t.editConnections} onClick={edit}>
            {common.edit}
          </Button>
        )
      }
    >
      <Table
        label={t.connections}
        columns={columns}
        rows={limits.nodes}
        rowKey={({ node }) => node}
      />
    </Card>
  );
}

export function LimitsPage() {
  const query = useQuery((signal) => api.get(LIMITS_PATH, {}, { signal }), [], {
    live: true,
  });
  return (
    <Page title={t.title} subtitle={t.subtitle}>
      <Async query={query}>
        {(limits) => (
          <>
            {limits.nodes.some(({ on }) => on) ? (
              <>
                <Rules limits={limits} />
                <ConnectionLimits limits={limits} />
              </>
            ) : (
              <Card flush>
                <Empty icon={Gauge} title={t.off}>
                  {t.offHint} <code class="name">{SETTING}</code>
                </Empty>
              </Card>
            )}
            {limits.silent.length > 0 && (
              <Alert tone="warning">{t.unreachable(limits.silent.join(", "))}</Alert>
            )}
          </>
        )}
      </Async>
    </Page>
  );
}
