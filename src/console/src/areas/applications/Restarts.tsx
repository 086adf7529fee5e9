import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import type { ProcessStart } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { Alert, Async, Button, Card, type Column } from "@/ui";
import { paramsOf } from "../configs/api";
import { REFRESH } from "./api";
import { ApplicationLink, Gaps, Rows, StartBadge, StartBadges } from "./parts";
import { t } from "./texts";

const columns: Column<ProcessStart>[] = [
  {
    header: t.application,
    kind: "name",
    cell: ({ namespaceId, application }) =>
      application ? <ApplicationLink namespace={namespaceId} name={application} /> : t.ambiguous,
  },
  { header: t.address, cell: ({ address }) => <span class="mono">{address}</span> },
  { header: t.processes, kind: "number", cell: ({ count }) => count },
  { header: t.sinceChange, cell: ({ status }) => <StartBadge status={status} /> },
];

/** Which clients of a config, or of a completed change, have started since it was published. */
export function Restarts({ of }: { of: ResourceKey | { namespaceId: string; id: number } }) {
  const [isOpen, setOpen] = useState(false);
  const query = useQuery(
    (signal) =>
      "id" in of
        ? api.get("console/cs/change/restarts", of, { signal })
        : api.get("console/cs/config/restarts", paramsOf(of), { signal }),
    [JSON.stringify(of)],
    REFRESH,
  );
  const canOpen = !isOpen && Boolean(query.data?.rows.length);
  return (
    <Card
      title={t.restarts}
      actions={
        canOpen && (
          <Button small onClick={() => setOpen(true)}>
            {t.listProcesses}
          </Button>
        )
      }
    >
      <Async query={query}>
        {({
          counts,
          rows,
          unusedConfigs,
          overwrittenConfigs,
          reconnected,
          reconnectedCount,
          coverage,
        }) => (
          <>
            {overwrittenConfigs.length > 0 && (
              <Alert tone="warning">{t.overwritten(overwrittenConfigs)}</Alert>
            )}
            <StartBadges counts={counts} />
            <p class="muted small">
              {t.restartsHint} {unusedConfigs.length > 0 && t.unused(unusedConfigs)}
            </p>
            {reconnectedCount > 0 && (
              <p class="muted small">{t.reconnected(reconnectedCount, reconnected)}</p>
            )}
            <Gaps coverage={coverage} />
            {isOpen && <Rows label={t.restarts} columns={columns} rows={rows} />}
          </>
        )}
      </Async>
    </Card>
  );
}
