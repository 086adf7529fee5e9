import { useState } from "preact/hooks";
import Trash from "~icons/trash";
import { api } from "@/lib/api";
import { useQuery } from "@/lib/query";
import { type PageProps, configUrl, setQuery } from "@/lib/router";
import { ALL_POLL_MS, type Coverage, type InNamespace, coverageOf, listEach } from "@/lib/scope";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  AllNamespacesButton,
  Async,
  Button,
  Card,
  type Column,
  Empty,
  Name,
  NoResults,
  OmittedNamespaces,
  Page,
  SearchField,
  Table,
  Time,
  Toolbar,
  namespaceColumn,
} from "@/ui";
import { type HistoryRow, authorOf, keyOfRow } from "./api";
import { confirmRestore } from "./restore/RestoreDialog";
import { t as restoreTexts } from "./restore/texts";
import { undoChange } from "./rollback";
import { t } from "./texts";

/** The route has one page, of at most this size. */
const ROWS_MAX = 500;

const contains = (text: string, part: string) =>
  text.toLowerCase().includes(part.trim().toLowerCase());

type Row = InNamespace<HistoryRow>;

const keyOf = (row: Row) => keyOfRow(row.namespace, row);

async function listDeleted(coverage: Coverage, signal: AbortSignal): Promise<Row[]> {
  const rows = await listEach(
    coverage,
    (namespaceId) =>
      api.get(
        "console/cs/history/recent",
        { namespaceId, opType: "D", pageSize: ROWS_MAX },
        { signal },
      ) as Promise<HistoryRow[]>,
  );
  return rows.sort((a, b) => b.modifyTime - a.modifyTime).slice(0, ROWS_MAX);
}

export function DeletedPage({ scope, query }: PageProps) {
  const me = useMe();
  const coverage = coverageOf(scope, me, "configs");
  const canWrite = coverage.namespaces.some((id) => me.canWriteIn(id, "configs"));
  const deleted = useQuery(
    (signal) => listDeleted(coverage, signal),
    [coverage.namespaces.join()],
    {
      live: coverage.isAll ? ALL_POLL_MS : true,
    },
  );
  const name = query.get("name") ?? "";
  const group = query.get("group") ?? "";
  const matches = (row: HistoryRow) => contains(row.dataId, name) && contains(row.groupName, group);
  const filter = (changes: Record<string, string>) => setQuery(changes, { replace: true });

  const [selected, setSelected] = useState(new Set<string>());
  const selection = { selected, onChange: setSelected, label: (row: HistoryRow) => row.dataId };
  const chosen = deleted.data?.filter((row) => selected.has(row.id) && matches(row)) ?? [];
  const restorable = chosen.filter((row) => me.canWrite(keyOf(row), "configs"));

  const columns: (Column<Row> | false)[] = [
    {
      header: t.dataId,
      kind: "name",
      cell: (row) => (
        <a href={`${configUrl(keyOf(row))}/versions?version=${row.id}`}>
          <Name>{row.dataId}</Name>
        </a>
      ),
    },
    namespaceColumn(coverage),
    { header: common.group, width: "170px", cell: (row) => <Name>{row.groupName}</Name> },
    { header: t.deletedAt, cell: (row) => <Time value={row.modifyTime} /> },
    { header: t.user, cell: authorOf },
    canWrite && {
      header: common.actions,
      kind: "actions",
      cell: (row) =>
        me.canWrite(keyOf(row), "configs") && (
          <Button
            small
            label={`${t.restore} ${row.dataId}`}
            onClick={() => undoChange(keyOf(row), row.id)}
          >
            {t.restore}
          </Button>
        ),
    },
  ];
  const empty =
    name || group ? (
      <NoResults onClear={() => filter({ name: "", group: "" })}>
        <AllNamespacesButton scope={scope} />
      </NoResults>
    ) : (
      <Empty icon={Trash} title={t.noDeleted}>
        {t.retentionHint}
      </Empty>
    );
  return (
    <Page title={common.deletedConfigs} subtitle={me.namespaceTitle(scope)}>
      <OmittedNamespaces {...coverage} />
      <Card flush>
        <Toolbar>
          <SearchField label={t.dataId} value={name} onChange={(name) => filter({ name })} />
          <SearchField label={common.group} value={group} onChange={(group) => filter({ group })} />
        </Toolbar>
        <Async query={deleted}>
          {(rows) => (
            <>
              <Table
                label={common.deletedConfigs}
                columns={columns}
                rows={rows.filter(matches)}
                rowKey={(row) => row.id}
                empty={empty}
                selection={canWrite && !coverage.isAll ? selection : undefined}
              />
              {rows.length === ROWS_MAX && (
                <p class="config-footnote">{t.deletedLimit(ROWS_MAX)}</p>
              )}
            </>
          )}
        </Async>
      </Card>
      {chosen.length > 0 && (
        <div class="config-selection">
          <Toolbar>
            <strong>{t.selected(chosen.length)}</strong>
            <Button
              small
              variant="primary"
              disabled={restorable.length === 0}
              onClick={() => confirmRestore(scope, restorable)}
            >
              {restoreTexts.restoreSelected}
            </Button>
          </Toolbar>
        </div>
      )}
    </Page>
  );
}
