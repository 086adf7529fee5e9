import Trash from "~icons/trash";
import { formatBytes, formatDuration, formatNumber } from "@/lib/format";
import type { Mirror, MirrorStatus, Site } from "@/lib/messages";
import { listUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Badge, Button, Card, Facts, Table, Time } from "@/ui";
import { ReasonText } from "../reasons/ReasonText";
import { Namespaces } from "../sharing/SharingPage";
import { type PendingAction, namespaceOfLink, originOf } from "./api";
import {
  disableInstance,
  editMirror,
  enableInstance,
  removeMirror,
  reviewPending,
} from "./dialogs";
import { PendingTable, StateBadge, StateReason, TONES, formatAge } from "./status";
import { t } from "./texts";

const PREVIEW_ROWS = 5;

function LastError({ lastError, codedLastError, lastErrorTime }: MirrorStatus) {
  return (
    <div class="muted small name">
      <Time value={lastErrorTime} /> · {t.lastError}
      <ReasonText reason={codedLastError} text={lastError} />
    </div>
  );
}

function Summary({ mirror, status }: { mirror: Mirror; status: MirrorStatus }) {
  const { namespaceId, delaySeconds, quotaBytes } = mirror;
  const usage = (list: string, count: string, bytes: number) => (
    <>
      <a href={listUrl(namespaceId, list)}>{count}</a>
      <div class="muted small">{t.ofQuota(formatBytes(bytes), formatBytes(quotaBytes))}</div>
    </>
  );
  const services = t.serviceCount(status.serviceCount, status.instanceCount);
  const renamed = Object.entries(mirror.clusterNames).map((pair) => pair.join(" → "));
  return (
    <div class="card-body stack sites-summary">
      {status.reason && (
        <Alert tone={TONES[status.state]}>
          <StateReason {...status} />
        </Alert>
      )}
      <Facts
        items={[
          [
            t.origin,
            <>
              {originOf(mirror)}
              <div class="muted small">{status.server || t.notConnected}</div>
            </>,
          ],
          [t.lastMatch, formatAge(status)],
          [t.services, usage("services", services, status.instanceBytes)],
          [t.configs, usage("configs", t.configCount(status.configCount), status.configBytes)],
          [t.consumers, <Namespaces ids={mirror.consumers} />],
          [t.usedBy, <Namespaces ids={mirror.links.map(namespaceOfLink)} />],
          delaySeconds > 0 && [t.delay, formatDuration(delaySeconds * 1000)],
          renamed.length > 0 && [t.clusterNames, renamed.join(", ")],
        ]}
      />
      {status.lastError && mirror.nodes.length === 1 && <LastError {...status} />}
    </div>
  );
}

function Pending({ status }: { status: MirrorStatus }) {
  const { administrator } = useMe();
  const button = (action: PendingAction) =>
    administrator && (
      <Button
        small
        variant={action === "confirm" ? "primary" : "default"}
        disabled={status.state === "stale" || status.state === "connecting"}
        label={`${t.apply[action]} ${status.namespaceId}`}
        onClick={() => reviewPending(action, status)}
      >
        {t.apply[action]}
      </Button>
    );
  return (
    <>
      <div class="card-header sites-section">
        <h3>{t.pendingCount(status.pendingCount)}</h3>
        <div class="row">
          {status.pending.some(({ waitsFor }) => waitsFor === "delay") && button("release")}
          {status.state === "paused" && button("confirm")}
        </div>
      </div>
      {status.pendingCount > 0 && (
        <PendingTable {...status} pending={status.pending.slice(0, PREVIEW_ROWS)} />
      )}
    </>
  );
}

function DisabledInstances({ namespaceId, disabledInstances }: Mirror) {
  const { administrator } = useMe();
  return (
    <div class="sites-section">
      <Table
        label={t.disabledHere}
        rows={disabledInstances}
        rowKey={(instance) => JSON.stringify(instance)}
        columns={[
          { header: t.disabledHere, kind: "name", cell: ({ ip, port }) => `${ip}:${port}` },
          {
            header: t.service,
            cell: (row) => (
              <span class="name">
                {row.groupName}/{row.serviceName}
              </span>
            ),
          },
          administrator && {
            header: common.actions,
            kind: "actions",
            cell: (row) => (
              <Button
                small
                label={`${t.enable} ${row.ip}:${row.port}`}
                onClick={() => enableInstance(namespaceId, row)}
              >
                {t.enable}
              </Button>
            ),
          },
        ]}
      />
    </div>
  );
}

function Nodes({ namespaceId, nodes }: Mirror) {
  const count = (header: string, field: "instanceCount" | "configCount") => ({
    header,
    kind: "number" as const,
    cell: (status: MirrorStatus) => formatNumber(status[field]),
  });
  return (
    <div class="sites-section">
      <Table
        label={t.nodesOf(namespaceId)}
        rows={nodes.toSorted((one, other) => one.node.localeCompare(other.node))}
        rowKey={({ node }) => node}
        columns={[
          { header: t.node, kind: "name", cell: ({ node }) => <span class="mono">{node}</span> },
          {
            header: common.status,
            cell: (status) => (
              <>
                <StateBadge state={status.state} />
                {status.reason !== nodes[0]?.reason && (
                  <div class="small name">
                    <StateReason {...status} />
                  </div>
                )}
                {status.lastError && <LastError {...status} />}
              </>
            ),
          },
          { header: t.lastMatch, kind: "nowrap", cell: formatAge },
          { header: t.server, secondary: true, cell: ({ server }) => server || t.notConnected },
          count(t.instances, "instanceCount"),
          count(t.configs, "configCount"),
        ]}
      />
    </div>
  );
}

/** Describes a mirror as the responding node has it, and lists every node of a cluster. */
export function MirrorCard({ mirror, sites }: { mirror: Mirror; sites: Site[] }) {
  const { namespaceId, nodes } = mirror;
  const me = useMe();
  const [status] = nodes;
  const differing = nodes.filter(({ state }) => state !== status?.state).length;
  const title = (
    <span class="row">
      <span class="name">{me.namespaceName(namespaceId)}</span>
      {status && <StateBadge state={status.state} />}
      {differing > 0 && <Badge tone="warning">{t.nodesDiffer(differing)}</Badge>}
    </span>
  );
  const actions = me.administrator && (
    <>
      <Button small onClick={() => disableInstance(namespaceId)}>
        {t.disableInstance}
      </Button>
      <Button small label={t.editMirror(namespaceId)} onClick={() => editMirror(sites, mirror)}>
        {common.edit}
      </Button>
      <Button
        small
        variant="ghost"
        icon={Trash}
        label={t.deleteMirror(namespaceId)}
        onClick={() => removeMirror(mirror)}
      />
    </>
  );
  return (
    <Card flush title={title} actions={actions}>
      {status && <Summary mirror={mirror} status={status} />}
      {status && (status.pendingCount > 0 || status.state === "paused") && (
        <Pending status={status} />
      )}
      {mirror.disabledInstances?.length > 0 && <DisabledInstances {...mirror} />}
      {nodes.length > 1 && <Nodes {...mirror} />}
    </Card>
  );
}
