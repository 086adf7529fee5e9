// The state of a mirror on one node.

import { formatDuration } from "@/lib/format";
import type { MirrorStatus, PendingConfig } from "@/lib/messages";
import { refreshAll } from "@/lib/query";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Badge, Button, Name, Table, type Tone, confirm } from "@/ui";
import { ReasonText } from "../reasons/ReasonText";
import { t as configTexts } from "../configs/texts";
import { originOf, releaseConfig } from "./api";
import { t } from "./texts";

export const TONES: Record<MirrorStatus["state"], Tone> = {
  connecting: "info",
  current: "success",
  stale: "danger",
  paused: "warning",
  failing: "danger",
};

export const StateBadge = ({ state }: Pick<MirrorStatus, "state">) => (
  <Badge dot tone={TONES[state]}>
    {t.states[state] ?? state}
  </Badge>
);

export const formatAge = ({ ageMs }: MirrorStatus) =>
  ageMs === null ? t.never : common.ago(formatDuration(ageMs));

export const StateReason = ({ reason, codedReason }: MirrorStatus) => (
  <ReasonText reason={codedReason} text={reason} />
);

/** For the explanation of a name that is in a mirror, or links to one. */
export function MirrorLine({ status }: { status: MirrorStatus }) {
  const { namespaceId, state } = status;
  const name = useMe().namespaceName(namespaceId);
  const text = t.explanation(name, originOf(status), t.states[state], formatAge(status));
  if (state === "current") return <p>{text}</p>;
  return (
    <Alert tone="warning" title={text}>
      <StateReason {...status} />
    </Alert>
  );
}

const releaseOne = (status: MirrorStatus, config: PendingConfig): void =>
  void confirm({
    title: t.releaseTitle(config.dataId),
    reach: t.releaseReach,
    action: t.apply.release,
    danger: config.action === "delete",
    run: () => releaseConfig(status, config).finally(refreshAll),
  });

export function PendingTable(status: MirrorStatus) {
  const { namespaceId, pending, pendingCount } = status;
  const { administrator } = useMe();
  return (
    <>
      <Table
        label={t.pendingOf(namespaceId)}
        rows={pending}
        rowKey={({ groupName, dataId }) => `${groupName}/${dataId}`}
        columns={[
          { header: "Data ID", kind: "name", cell: ({ dataId }) => <Name>{dataId}</Name> },
          { header: common.group, cell: ({ groupName }) => <Name>{groupName}</Name> },
          {
            header: t.change,
            cell: ({ action }) => (
              <Badge tone={action === "delete" ? "danger" : "info"}>{t.actions[action]}</Badge>
            ),
          },
          {
            header: t.waitsFor,
            cell: ({ waitsFor, remainingMs }) =>
              waitsFor === "delay" ? t.delayLeft(formatDuration(remainingMs)) : t.waits[waitsFor],
          },
          administrator &&
            pendingCount > 1 && {
              header: common.actions,
              kind: "actions",
              cell: (config) =>
                config.waitsFor === "delay" && (
                  <Button
                    small
                    label={`${t.releaseOne} ${config.dataId}`}
                    onClick={() => releaseOne(status, config)}
                  >
                    {t.releaseOne}
                  </Button>
                ),
            },
        ]}
      />
      {pendingCount > pending.length && (
        <p class="pagination muted">{configTexts.showing(pending.length, pendingCount)}</p>
      )}
    </>
  );
}
