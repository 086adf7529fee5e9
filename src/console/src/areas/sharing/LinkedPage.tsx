// The names that a namespace gets through its links. Its own lists do not include them.

import { orIfForbidden } from "@/lib/api";
import type { LinkedName } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type PageProps, configUrl, listUrl, serviceUrl, setQuery, usePaging } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Async,
  Button,
  Card,
  ErrorAlert,
  Name,
  NoResults,
  Page,
  Pagination,
  SearchField,
  Table,
  Toolbar,
} from "@/ui";
import { type Kind, listLinked } from "./api";
import { ActiveBadge, SourceLink } from "./parts";
import { t } from "./texts";

const PREVIEW_ROWS = 10;

interface Props {
  namespace: string;
  kind: Kind;
}

function LinkedTable({ namespace, kind, rows }: Props & { rows: LinkedName[] }) {
  const urlOf = kind === "config" ? configUrl : serviceUrl;
  const href = ({ groupName: group, name }: LinkedName) =>
    urlOf({ namespace, group, name }) + (kind === "service" ? "?tab=sources" : "");
  return (
    <Table
      label={t.linked[kind]}
      rows={rows}
      rowKey={href}
      empty={<NoResults />}
      columns={[
        {
          header: t.names[kind],
          kind: "name",
          cell: (row) => (
            <a href={href(row)}>
              <Name>{row.name}</Name>
            </a>
          ),
        },
        { header: common.group, cell: (row) => <Name>{row.groupName}</Name> },
        {
          header: t.source,
          cell: ({ source, name }) => <SourceLink source={source} name={name} urlOf={urlOf} />,
        },
        { header: common.status, cell: ({ active }) => <ActiveBadge active={active} /> },
        { header: t.link, secondary: true, cell: (row) => row.link },
      ]}
    />
  );
}

/** The first linked names, for the end of a namespace's own list. */
export function LinkedPreview({ namespace, kind, search }: Props & { search: string }) {
  const values = { namespaceId: namespace, search: search.trim(), pageSize: PREVIEW_ROWS };
  const { data, error } = useQuery(
    (signal) => listLinked(kind, values, signal).catch(orIfForbidden(null)),
    [namespace, search],
    { live: true },
  );
  if (!data?.totalCount) return error ? <ErrorAlert error={error} /> : null;
  const url = `${listUrl(namespace, "linked")}/${kind}s?${new URLSearchParams({ name: search })}`;
  return (
    <Card
      flush
      title={t.linked[kind]}
      actions={
        data.totalCount > PREVIEW_ROWS && (
          <Button small href={url}>
            {t.viewAll(data.totalCount)}
          </Button>
        )
      }
    >
      <LinkedTable namespace={namespace} kind={kind} rows={data.pageItems} />
    </Card>
  );
}

function LinkedPage({ namespace, kind, query }: PageProps & Props) {
  const { page, pageSize } = usePaging(query);
  const search = query.get("name") ?? "";
  const values = { namespaceId: namespace, search: search.trim(), pageNo: page, pageSize };
  const names = useQuery((signal) => listLinked(kind, values, signal), [search, page, pageSize], {
    live: true,
  });
  return (
    <Page title={t.linked[kind]} subtitle={useMe().namespaceTitle(namespace)}>
      <Card flush>
        <Toolbar>
          <SearchField
            label={t.names[kind]}
            value={search}
            onChange={(name) => setQuery({ name, page: null }, { replace: true })}
          />
        </Toolbar>
        <Async query={names}>
          {(data) => (
            <>
              <LinkedTable namespace={namespace} kind={kind} rows={data?.pageItems ?? []} />
              <Pagination total={data?.totalCount ?? 0} query={query} />
            </>
          )}
        </Async>
      </Card>
    </Page>
  );
}

export const LinkedConfigsPage = (props: PageProps) => <LinkedPage {...props} kind="config" />;
export const LinkedServicesPage = (props: PageProps) => <LinkedPage {...props} kind="service" />;
