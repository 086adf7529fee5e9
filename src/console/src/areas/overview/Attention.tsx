import CircleCheck from "~icons/circle-check";
import { formatNumber } from "@/lib/format";
import { listUrl, serviceUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Badge, Card, Empty, Name, Table } from "@/ui";
import { problemsUrl } from "../diagnosis/api";
import type { Overview, Trouble } from "./data";
import { t } from "./texts";

const SHOWN = 8;

function TroubleBadge({ trouble, healthy, instances }: Trouble) {
  const counted = instances === 0 ? t.noProviders : t.healthy(healthy, instances);
  const labels: Record<string, string> = {
    disabled: t.allDisabled,
    protected: t.protected,
    // Its healthy instances are disabled or have a weight of 0.
    down: healthy > 0 ? t.unavailable : counted,
  };
  return (
    <Badge dot tone={trouble === "weak" ? "warning" : "danger"}>
      {labels[trouble] ?? counted}
    </Badge>
  );
}

export function Attention({
  data: { troubles, nodes },
  namespace,
  isHealthy,
  hasProblems,
}: {
  data: Overview;
  namespace: string;
  isHealthy: boolean;
  hasProblems: boolean;
}) {
  const me = useMe();
  const down = nodes?.filter((node) => !node.isUp) ?? [];
  const { count = 0, rows = [], silent = [], elsewhere = {} } = troubles ?? {};
  const unhealthyUrl = (id: string) => `${listUrl(id, "services")}?unhealthy=true`;
  const isListed = (id: string) => me.namespaces.some((each) => each.namespace === id);
  const url = (row: Trouble) =>
    serviceUrl({ namespace, group: row.groupName, name: row.serviceName });
  const total = count + down.length;
  const title = (
    <>
      {t.needsAttention} {total > 0 && <Badge tone="danger">{formatNumber(total)}</Badge>}
    </>
  );
  const allWell = total + silent.length === 0 && isHealthy && (
    <Empty icon={CircleCheck} tone="success" title={hasProblems ? t.servicesHealthy : t.allHealthy}>
      {t.allHealthyHint}
    </Empty>
  );
  return (
    <Card
      flush
      title={title}
      actions={count > SHOWN && <a href={unhealthyUrl(namespace)}>{t.viewAll}</a>}
    >
      {down.map(({ address }) => (
        <Alert key={address} tone="danger">
          <a href="#/node">{t.nodeDown(address)}</a>
        </Alert>
      ))}
      {silent.length > 0 && <Alert tone="warning">{t.silentNodes(silent.join(", "))}</Alert>}
      <Table
        label={t.needsAttention}
        rows={rows.slice(0, SHOWN)}
        rowKey={url}
        empty={<>{allWell}</>}
        columns={[
          {
            header: t.service,
            kind: "name",
            cell: (row) => (
              <>
                <a href={url(row)}>
                  <Name>{row.serviceName}</Name>
                </a>
                <div class="muted small">{row.groupName}</div>
              </>
            ),
          },
          { header: common.status, cell: (row) => <TroubleBadge {...row} /> },
          { header: t.subscribers, kind: "number", cell: (row) => formatNumber(row.subscribers) },
        ]}
      />
      {Object.keys(elsewhere).length > 0 && (
        <div class="overview-elsewhere row">
          <span class="muted">{t.elsewhere}</span>
          {Object.entries(elsewhere).map(([id, number]) => (
            <a key={id} href={isListed(id) ? unhealthyUrl(id) : problemsUrl({ namespaceId: id })}>
              {me.isMissingNamespace(id) ? common.missingNamespace(id) : me.namespaceName(id)} (
              {formatNumber(number)})
            </a>
          ))}
        </div>
      )}
    </Card>
  );
}
