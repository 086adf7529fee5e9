import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import RefreshCw from "~icons/refresh-cw";
import { formatClock } from "@/lib/format";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { common } from "@/lib/texts";
import { Async, Button, Card, type Column, Name, Table } from "@/ui";
import { Gaps } from "../../applications/parts";
import { t } from "../texts";
import { Diagram, MAX_NODES, neighbourUrl, type UrlOf } from "./Diagram";
import { loadGraph, type Neighbour } from "./model";
import "./graph.css";

const MAX_ROWS = 500;

function NeighbourTable({
  title,
  rows,
  urlOf,
}: {
  title: string;
  rows: Neighbour[];
  urlOf: UrlOf;
}) {
  if (rows.length <= MAX_NODES) return null;
  const columns: Column<Neighbour>[] = [
    {
      header: common.name,
      kind: "name",
      cell: (row) => (
        <a href={neighbourUrl(row, urlOf)}>
          <Name>{row.label}</Name>
        </a>
      ),
    },
    { header: common.group, cell: (row) => row.service?.group ?? t.notRegistered },
    { header: t.processes, kind: "number", cell: (row) => row.processes },
  ];
  return (
    <Card
      flush
      title={title}
      actions={
        rows.length > MAX_ROWS && (
          <span class="muted small">{t.firstOf(MAX_ROWS, rows.length)}</span>
        )
      }
    >
      <Table
        label={title}
        columns={columns}
        rows={rows.slice(0, MAX_ROWS)}
        rowKey={(row) => neighbourUrl(row, urlOf)}
      />
    </Card>
  );
}

interface Props {
  service: ResourceKey;
  urlOf: UrlOf;
  title?: ComponentChildren;
}

/** Loads on request only, because the nodes must not move by themselves. */
export function Dependencies({ service, urlOf, title = t.graphTitle }: Props) {
  const [refreshes, setRefreshes] = useState(0);
  const query = useQuery((signal) => loadGraph(service, signal), [refreshes]);
  const { data } = query;
  const actions = (
    <>
      {data && <span class="muted small">{t.asOf(formatClock(data.loadedAt))}</span>}
      <Button
        small
        icon={RefreshCw}
        busy={query.loading}
        onClick={() => setRefreshes(refreshes + 1)}
      >
        {t.refresh}
      </Button>
    </>
  );
  return (
    <>
      <Card title={title} actions={actions}>
        <Async query={query}>
          {(graph) => (
            <>
              <Diagram service={service} graph={graph} urlOf={urlOf} />
              <Gaps coverage={graph.coverage} />
            </>
          )}
        </Async>
      </Card>
      {data && <NeighbourTable title={t.callers} rows={data.callers} urlOf={urlOf} />}
      {data && <NeighbourTable title={t.dependsOn} rows={data.dependencies} urlOf={urlOf} />}
    </>
  );
}
