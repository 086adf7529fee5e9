import { formatDuration, formatTime } from "@/lib/format";
import type { ResourceStatus } from "@/lib/messages";
import type { ResourceKey } from "@/lib/router";
import { Alert, Badge, type Tone } from "@/ui";
import { DownBadge } from "../timeline/outages/DownBadge";
import { useOutages } from "../timeline/outages/store";
import type { Counts, Instance } from "./api";
import type { Edit } from "./editors";
import { t } from "./texts";

const STATUSES: Record<ResourceStatus, { tone: Tone; label: string }> = {
  down: { tone: "danger", label: t.down },
  unavailable: { tone: "danger", label: t.unavailable },
  disabled: { tone: "danger", label: t.disabled },
  drained: { tone: "warning", label: t.drained },
  degraded: { tone: "warning", label: t.degraded },
  "partly-disabled": { tone: "info", label: t.partlyDisabled },
  unknown: { tone: "neutral", label: t.unknownStatus },
  "no-instances": { tone: "neutral", label: t.noInstances },
  healthy: { tone: "success", label: t.healthy },
};

export const describeStatus = (status: ResourceStatus) => STATUSES[status];

export function StatusBadge({ status }: { status: ResourceStatus }) {
  const { tone, label } = describeStatus(status);
  return (
    <Badge dot tone={tone}>
      {label}
    </Badge>
  );
}

/** Also shows for how long a service has been down. */
export function ServiceStatus({
  service,
  status,
}: {
  service: ResourceKey;
  status: ResourceStatus;
}) {
  const hasOutage = useOutages().of(service) !== undefined;
  return (
    <span class="naming-status">
      {status === "down" && hasOutage ? (
        <DownBadge service={service} />
      ) : (
        <StatusBadge status={status} />
      )}
    </span>
  );
}

/** Whether clients are sent unhealthy instances too, because too few are healthy. */
export function isProtected(
  { all, disabled, available, drained = 0 }: Counts,
  threshold: number,
): boolean {
  const [enabled, healthy] = [all - disabled, available + drained];
  return threshold > 0 && healthy < enabled && healthy / enabled <= threshold;
}

function explain({ healthy, livesBy, reason, unhealthySince }: Instance): string {
  const since =
    !healthy && unhealthySince ? ` · ${formatDuration(Date.now() - unhealthySince)}` : "";
  if (reason && !(healthy && livesBy === "beat")) return (t.reasons[reason] ?? reason) + since;
  return livesBy ? t.livesBy[livesBy] : "";
}

export function InstanceHealth({
  instance,
  isDrained,
  edit,
}: {
  instance: Instance;
  isDrained?: boolean;
  /** It takes the place of the explanation, so that the row keeps its height. */
  edit?: Edit;
}) {
  const { healthy, enabled, livesBy, lastSign, reason } = instance;
  const isPending = livesBy === "check" && !lastSign && !reason;
  const lastSeen = lastSign ? t.lastSeen(formatDuration(Date.now() - lastSign)) : undefined;
  return (
    <div class="naming-health" title={lastSeen}>
      <span class="row">
        {!enabled && (
          <Badge dot tone="warning">
            {isDrained ? t.drained : t.disabled}
          </Badge>
        )}
        {!healthy && (
          <Badge dot tone="danger">
            {t.unhealthy}
          </Badge>
        )}
        {healthy && enabled && (
          <Badge dot tone="success">
            {t.healthy}
          </Badge>
        )}
        {enabled && instance.weight === 0 && <Badge tone="warning">{t.zeroWeight}</Badge>}
      </span>
      {healthy && edit?.user ? (
        <span class="muted small naming-editor" title={`${edit.user} · ${formatTime(edit.time)}`}>
          {t.lastEditedBy(edit.user)}
        </span>
      ) : (
        <span class="muted small">{isPending ? t.notCheckedYet : explain(instance)}</span>
      )}
    </div>
  );
}

export function UnreachableNodes({ nodes }: { nodes: string[] }) {
  if (nodes.length === 0) return null;
  return <Alert tone="warning">{t.unreachableNodes([...new Set(nodes)].join(", "))}</Alert>;
}

/** For a page's header, whose counts lack the clients of these nodes. */
export function PartialBadge({ nodes }: { nodes: string[] }) {
  if (nodes.length === 0) return null;
  return <Badge tone="warning">{t.partial([...new Set(nodes)].join(", "))}</Badge>;
}
