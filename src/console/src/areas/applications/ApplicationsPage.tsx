import { formatNumber } from "@/lib/format";
import type { ApplicationSummary } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type PageProps, setQuery, usePaging } from "@/lib/router";
import { common } from "@/lib/texts";
import {
  Async,
  Card,
  type Column,
  Empty,
  NoResults,
  Page,
  Pagination,
  SearchField,
  Table,
  Toolbar,
} from "@/ui";
import { listApplications, REFRESH } from "./api";
import { ApplicationLink, Gaps } from "./parts";
import { t } from "./texts";

export function ApplicationsPage({ namespace, query }: PageProps) {
  const loaded = useQuery((signal) => listApplications(namespace, signal), [namespace], REFRESH);
  const { page, pageSize } = usePaging(query);
  const text = query.get("name") ?? "";
  const filter = (name: string) => setQuery({ name, page: null }, { replace: true });
  const rows = (loaded.data?.rows ?? []).filter(({ name }) =>
    name.toLowerCase().includes(text.trim().toLowerCase()),
  );

  const columns: Column<ApplicationSummary>[] = [
    {
      header: common.name,
      kind: "name",
      cell: ({ name }) => <ApplicationLink namespace={namespace} name={name} />,
    },
    { header: t.processes, kind: "number", cell: (row) => formatNumber(row.processes) },
    {
      header: t.available,
      kind: "number",
      cell: (row) => `${formatNumber(row.availableInstances)} / ${formatNumber(row.instances)}`,
    },
    { header: t.configs, kind: "number", cell: (row) => formatNumber(row.configs) },
    { header: t.calls, kind: "number", cell: (row) => formatNumber(row.calls) },
    { header: "SDK", cell: ({ sdks }) => sdks.join(", ") },
  ];
  return (
    <Page title={t.applications}>
      {loaded.data && <Gaps {...loaded.data} />}
      <Card flush>
        <Toolbar>
          <SearchField label={common.name} value={text} onChange={filter} />
        </Toolbar>
        <Async query={loaded}>
          {() => (
            <>
              <Table
                label={t.applications}
                columns={columns}
                rows={rows.slice((page - 1) * pageSize, page * pageSize)}
                rowKey={({ name }) => name}
                empty={
                  text ? (
                    <NoResults onClear={() => filter("")} />
                  ) : (
                    <Empty title={t.noApplications}>{t.noApplicationsHint}</Empty>
                  )
                }
              />
              <Pagination total={rows.length} query={query} />
            </>
          )}
        </Async>
      </Card>
    </Page>
  );
}
