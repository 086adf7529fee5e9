import type { ComponentChildren } from "preact";
import { useRef } from "preact/hooks";
import Cpu from "~icons/cpu";
import HardDrive from "~icons/hard-drive";
import MemoryStick from "~icons/memory-stick";
import Plug from "~icons/plug";
import { nodeAlerts } from "@/lib/alerts";
import { formatAppName, formatBytes, formatDuration } from "@/lib/format";
import { useQuery } from "@/lib/query";
import { clientUrl } from "@/lib/router";
import { useStore } from "@/lib/store";
import { common } from "@/lib/texts";
import { Alert, Async, Badge, Card, ErrorAlert, Page, Stat, Stats, Table } from "@/ui";
import { Charts } from "./Charts";
import { type CpuSamples, type Node, loadNodes, loadResources, loadStalledClients } from "./data";
import { t } from "./texts";
import "./cluster.css";

const NEAR_LIMIT = 0.8;

const percent = (ratio: number) => `${Math.round(ratio * 100)}%`;

function State({ node }: { node: Node }) {
  if (node.state === "SUSPICIOUS")
    return (
      <Badge dot tone="warning">
        {t.suspicious}
      </Badge>
    );
  return (
    <Badge dot tone={node.isUp ? "success" : "danger"}>
      {node.isUp ? t.up : t.down}
    </Badge>
  );
}

function Role({ node }: { node: Node }) {
  if (!node.isVoter) return <Badge title={t.learnerHint}>{t.learner}</Badge>;
  if (!node.isUp) return null;
  return node.isLeader ? <Badge tone="info">{t.leader}</Badge> : <Badge>{t.follower}</Badge>;
}

function Nodes({ nodes }: { nodes: Node[] }) {
  const down = nodes.filter((node) => !node.isUp).length;
  const hasQuorum = !useStore(nodeAlerts).writesRejected.includes("quorum");
  return (
    <>
      {down > 0 && (
        <Alert tone={hasQuorum ? "warning" : "danger"}>
          {(hasQuorum ? t.quorum : t.noQuorum)(down, nodes.length)}
        </Alert>
      )}
      <Table
        label={t.nodes}
        rows={nodes}
        rowKey={(node) => node.address}
        columns={[
          {
            header: t.address,
            kind: "name",
            cell: (node) => <span class="mono">{node.address}</span>,
          },
          { header: common.status, cell: (node) => <State node={node} /> },
          nodes.length > 1 && {
            header: t.role,
            cell: (node) => <Role node={node} />,
          },
          { header: t.version, cell: (node) => node.version || "—" },
        ]}
      />
    </>
  );
}

function StalledClients() {
  const { data, error } = useQuery(loadStalledClients, [], { live: true });
  if (!data?.length) return error && !data ? <ErrorAlert error={error} /> : null;
  return (
    <Card flush title={t.stalled}>
      <Alert tone="warning">{t.stalledHint}</Alert>
      <Table
        label={t.stalled}
        rows={data}
        rowKey={(client) => client.clientId}
        columns={[
          {
            header: t.address,
            kind: "name",
            cell: (client) => (
              <a class="mono" href={clientUrl(client.clientId)}>
                {client.ip}
              </a>
            ),
          },
          { header: t.application, cell: (client) => formatAppName(client.appName) },
          { header: t.node, cell: (client) => client.node },
        ]}
      />
    </Card>
  );
}

function Resources({ children }: { children: ComponentChildren }) {
  const samples = useRef<CpuSamples>(new Map());
  const query = useQuery((signal) => loadResources(samples.current, signal), [], { live: true });
  return (
    <Async query={query}>
      {(node) => (
        <>
          {node.isReadOnly && <Alert tone="danger">{t.readOnly}</Alert>}
          <Stats>
            <Stat
              label={t.connections}
              icon={Plug}
              value={node.connections}
              hint={t.uptime(formatDuration(node.uptime * 1000))}
            />
            <Stat
              label={t.cpu}
              icon={Cpu}
              value={percent(Math.max(0, ...node.cores))}
              hint={t.cores(node.cores.length)}
            />
            <Stat
              label={t.memory}
              icon={MemoryStick}
              value={formatBytes(node.memory)}
              hint={t.resident}
            />
            <Stat
              label={t.disk}
              icon={HardDrive}
              value={formatBytes(node.freeDisk)}
              hint={t.dataDirectory}
            />
          </Stats>
          {children}
          <Card title={t.limits}>
            <div class="cluster-limits">
              {node.limits.map(({ label, value }) => (
                <label key={label} class={value >= NEAR_LIMIT ? "tone-danger" : undefined}>
                  <span class="row">
                    <span class="grow">{t.limitNames[label] ?? label}</span>
                    {value >= NEAR_LIMIT && <Badge tone="danger">{t.nearLimit}</Badge>}
                    <span class="muted">{percent(value)}</span>
                  </span>
                  <progress value={value} />
                </label>
              ))}
            </div>
          </Card>
        </>
      )}
    </Async>
  );
}

export function ClusterPage() {
  const nodes = useQuery(loadNodes, [], { live: true });
  return (
    <Page title={t.title} subtitle={t.subtitle}>
      <Card flush>
        <Async query={nodes}>{(all) => <Nodes nodes={all} />}</Async>
      </Card>
      {nodes.data && (
        <>
          <StalledClients />
          <h2 class="cluster-heading">
            {t.thisNode}
            {nodes.data.length === 1 && ` · ${nodes.data[0]?.address ?? ""}`}
          </h2>
          <Resources>
            <Charts isReplicated={nodes.data.length > 1} />
          </Resources>
        </>
      )}
    </Page>
  );
}
