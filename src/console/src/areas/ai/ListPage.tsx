import Bot from "~icons/bot";
import Plus from "~icons/plus";
import Upload from "~icons/upload";
import type { Paged } from "@/lib/api";
import { useQuery } from "@/lib/query";
import { type PageProps, setQuery, usePaging } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Async,
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  Name,
  NoResults,
  Page,
  Pagination,
  SearchField,
  Table,
  Tabs,
  Toolbar,
} from "@/ui";
import { editVersion, upload } from "./dialogs";
import { KINDS, findKind } from "./kinds";
import { type Resource, kindUrl, requests, resourceUrl } from "./model";
import { StatusBadge } from "./parts";
import { t } from "./texts";

/** The types name their members differently. */
interface Row extends Omit<Resource, "versions"> {
  name?: string;
  promptKey?: string;
  latestVersion?: string;
  latestPublishedVersion?: string;
  editingVersion?: string;
  enabled?: boolean;
}

const nameOf = (row: Row) => row.name ?? row.promptKey ?? "";

function RowStatus({ row }: { row: Row }) {
  const latest = row.labels?.latest ?? row.latestVersion ?? row.latestPublishedVersion;
  return (
    <span class="row">
      {latest && (
        <Badge dot tone="success">
          {t.statuses.online} {latest}
        </Badge>
      )}
      {row.editingVersion ? (
        <StatusBadge status="draft" />
      ) : (
        !latest && <StatusBadge status="offline" />
      )}
      {(row.enable ?? row.enabled) === false && <Badge tone="danger">{t.disabled}</Badge>}
      {row.scope === "PRIVATE" && <Badge>{t.scopes.PRIVATE}</Badge>}
    </span>
  );
}

export function ListPage({ namespace, params, query }: PageProps) {
  const me = useMe();
  const kind = findKind(params.kind);
  const texts = t.kinds[kind.id];
  const { page, pageSize } = usePaging(query);
  const name = query.get("name") ?? "";
  const rows = useQuery(
    (signal) =>
      requests({ kind, namespace, name: name.trim() }, signal).get("/list", {
        search: "blur",
        pageNo: page,
        pageSize,
      }) as Promise<Paged<Row>>,
    [kind, namespace, name, page, pageSize],
    { live: true },
  );
  const filter = (name: string) => setQuery({ name, page: null }, { replace: true });
  const columns: Column<Row>[] = [
    {
      header: common.name,
      kind: "name",
      width: "30%",
      cell: (row) => (
        <a href={resourceUrl({ kind, namespace, name: nameOf(row) })}>
          <Name>{nameOf(row)}</Name>
        </a>
      ),
    },
    {
      header: common.description,
      secondary: true,
      cell: ({ description }) => <span class="muted name ai-description">{description}</span>,
    },
    { header: common.status, width: "25%", cell: (row) => <RowStatus row={row} /> },
  ];
  const empty = name ? (
    <NoResults onClear={() => filter("")} />
  ) : (
    <Empty icon={Bot} title={texts.none}>
      {texts.hint}
    </Empty>
  );
  const actions = me.canWriteIn(namespace, "ai") && (
    <>
      {kind.hasArchive && (
        <Button icon={Upload} onClick={() => upload(kind, namespace)}>
          {t.upload}
        </Button>
      )}
      <Button
        variant="primary"
        icon={Plus}
        onClick={() => editVersion({ kind, namespace, name: "" })}
      >
        {texts.create}
      </Button>
    </>
  );
  const tabs = KINDS.map((each) => ({
    label: t.kinds[each.id].title,
    href: kindUrl(namespace, each),
    active: each === kind,
  }));
  return (
    <Page title={t.title} subtitle={t.subtitle(me.namespaceTitle(namespace))} actions={actions}>
      <Tabs label={t.types} items={tabs} />
      <Card flush>
        <Toolbar>
          <SearchField label={common.name} value={name} onChange={filter} />
        </Toolbar>
        <Async query={rows}>
          {({ pageItems, totalCount }) => (
            <>
              <Table
                label={texts.title}
                columns={columns}
                rows={pageItems}
                rowKey={nameOf}
                empty={empty}
              />
              <Pagination total={totalCount} query={query} />
            </>
          )}
        </Async>
      </Card>
    </Page>
  );
}
