import { useState } from "preact/hooks";
import { formatNumber } from "@/lib/format";
import type {
  ProcessCoverage,
  StartCounts,
  StartStatus,
  UnattributedClients,
} from "@/lib/messages";
import { Alert, Badge, Button, type Column, Name, Table } from "@/ui";
import { UnreachableNodes } from "../naming/status";
import { applicationUrl } from "./api";
import { t } from "./texts";

const FIRST_ROWS = 20;
const LISTED_HOSTS = 3;
const TONES = { started: "success", "not-started": "warning", unknown: undefined } as const;

export const ApplicationLink = ({ namespace, name }: { namespace: string; name: string }) => (
  <a href={applicationUrl(namespace, name)}>
    <Name>{name}</Name>
  </a>
);

export const StartBadge = ({ status, count }: { status: StartStatus; count?: number }) => (
  <Badge dot tone={TONES[status]}>
    {t.starts[status]}
    {count !== undefined && `: ${formatNumber(count)}`}
  </Badge>
);

export const StartBadges = ({ counts }: { counts: StartCounts }) => (
  <span class="row">
    {counts.notStarted > 0 && <StartBadge status="not-started" count={counts.notStarted} />}
    {counts.unknown > 0 && <StartBadge status="unknown" count={counts.unknown} />}
    {counts.started > 0 && <StartBadge status="started" count={counts.started} />}
  </span>
);

interface GapsProps {
  coverage: ProcessCoverage;
  unattributed?: UnattributedClients[];
}

/** Says what a survey of the processes may lack. */
export const Gaps = ({ coverage, unattributed = [] }: GapsProps) => (
  <>
    <UnreachableNodes nodes={coverage.silent} />
    {coverage.truncated && <Alert tone="warning">{t.truncated}</Alert>}
    {coverage.reconnecting && <Alert tone="warning">{t.reconnecting}</Alert>}
    {unattributed.length > 0 && (
      <Alert tone="info">
        {unattributed
          .slice(0, LISTED_HOSTS)
          .map((each) => t.unattributed(each.address, each.connections, each.candidates))
          .join(" ")}{" "}
        {unattributed.length > LISTED_HOSTS && t.moreHosts(unattributed.length - LISTED_HOSTS)}
      </Alert>
    )}
  </>
);

export interface RowsProps<T> {
  label: string;
  columns: Column<T>[];
  rows: T[];
}

/** A table that shows its first rows until the user asks for all. */
export function Rows<T>({ label, columns, rows }: RowsProps<T>) {
  const [showsAll, setShowsAll] = useState(false);
  const shown = showsAll ? rows : rows.slice(0, FIRST_ROWS);
  if (rows.length === 0) return <p class="pagination muted">{t.none}</p>;
  return (
    <>
      <Table label={label} columns={columns} rows={shown} rowKey={(row) => JSON.stringify(row)} />
      {shown.length < rows.length && (
        <div class="pagination">
          <Button
            small
            onClick={() => setShowsAll(true)}
          >{`${t.showAll} (${formatNumber(rows.length)})`}</Button>
        </div>
      )}
    </>
  );
}
