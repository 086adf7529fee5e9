import { useEffect, useState } from "preact/hooks";
import Copy from "~icons/copy";
import Download from "~icons/download";
import FileText from "~icons/file-text";
import Plus from "~icons/plus";
import Trash from "~icons/trash";
import Upload from "~icons/upload";
import { type Paged, api } from "@/lib/api";
import { useQuery } from "@/lib/query";
import {
  ALL_NAMESPACES,
  type PageProps,
  configUrl,
  listUrl,
  navigate,
  setQuery,
  usePaging,
} from "@/lib/router";
import { ALL_POLL_MS, type Coverage, type InNamespace, coverageOf, pageOfEach } from "@/lib/scope";
import { type Me, currentUser, useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  AllNamespacesButton,
  Async,
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  ErrorAlert,
  Menu,
  Name,
  NoResults,
  OmittedNamespaces,
  Page,
  Pagination,
  SearchField,
  SelectField,
  Table,
  Time,
  Toolbar,
  inOneNamespace,
  namespaceColumn,
} from "@/ui";
import { useNeedsApproval } from "../changes/policies";
import { ConnectNamespace } from "../connect";
import { ReasonText } from "../reasons/onDemand";
import { LinkedPreview } from "../sharing/LinkedPage";
import { confirmDelete } from "./DeleteDialog";
import { type ConfigRow, FORMATS, keyOfRow } from "./api";
import { SilentNodes } from "./audience/Receivers";
import { COUNTS_REFRESH_MS, missingNodeOf, useListenerColumn } from "./audience/counts";
import { t as audienceTexts } from "./audience/texts";
import { rememberList } from "./crumbs";
import { getOrphans } from "./gray";
import { ListenedConfigs, useListenedConfigs } from "./ListenedConfigs";
import { t } from "./texts";
import { TransferReport } from "./transfer/Report";
import { openClone, openImport } from "./transfer/dialogs";
import { download } from "./transfer/download";

const TEXT_FILTERS = {
  name: t.dataId,
  group: common.group,
  app: t.application,
  tag: t.tag,
  text: t.content,
};
const FILTERS = [...Object.keys(TEXT_FILTERS), "type", "listeners"];

/** The largest page; its IDs still fit into a URL that proxies accept. */
const EXPORT_IDS_MAX = 500;
const EXPORT_TIMEOUT_MS = 600_000;

const ORPHANS_SHOWN = 10;

type Row = InNamespace<ConfigRow>;

const keyOf = (row: Row) => keyOfRow(row.namespace, row);

const archiveName = (me: Me, namespace: string) => `${me.namespaceName(namespace)}.zip`;

type Filter = ReturnType<typeof filterOf>;

/** A breadcrumb sets `exact`, because `PROD` must not select the configurations of `PREPROD`. */
function filterOf(namespaceId: string, query: URLSearchParams) {
  const value = (name: string) => query.get(name)?.trim() || undefined;
  const containing = (name: string) => value(name) && `*${value(name)}*`;
  return {
    namespaceId,
    ignoreCase: !query.has("exact"),
    dataId: containing("name"),
    groupName: query.has("exact") ? value("group") : containing("group"),
    configDetail: containing("text"),
    appName: value("app"),
    configTags: value("tag"),
    type: value("type"),
    withoutListeners: value("listeners") === "none" || undefined,
    sort: namespaceId === ALL_NAMESPACES ? undefined : value("sort"),
    descending: Boolean(value("descending")),
  };
}

/**
 * Nacos' routes use the name index, but cannot sort or filter by listeners, and need the whole
 * namespace to be readable.
 */
const needsOwnRoutes = ({ namespaceId, sort, withoutListeners }: Filter) =>
  Boolean(sort || withoutListeners || currentUser.get()?.readsPartly(namespaceId, "configs"));

function listConfigs(filter: Filter, pageNo: number, pageSize: number, signal?: AbortSignal) {
  const { sort, descending, withoutListeners, ...values } = { ...filter, pageNo, pageSize };
  const page = needsOwnRoutes(filter)
    ? api.get(
        "console/nacre/configs",
        { ...values, sort, descending, withoutListeners },
        { signal },
      )
    : api.get("console/cs/config/list", { ...values, search: "blur" }, { signal });
  return page as Promise<Paged<ConfigRow>>;
}

/** The first click sorts times newest first, and texts in ascending order. */
function sortBy(field: keyof ConfigRow, filter: Filter): Column<Row>["sort"] {
  const { namespaceId, sort, descending } = filter;
  // The server sorts within one namespace.
  if (namespaceId === ALL_NAMESPACES) return undefined;

  const isActive = sort === field;
  const next = isActive ? !descending : field === "modifyTime";
  return {
    order: isActive ? (descending ? "descending" : "ascending") : undefined,
    onToggle: () => setQuery({ sort: field, descending: next, page: null }, { replace: true }),
  };
}

/** Exports the given rows, or else all that match the filter. */
async function exportConfigs(fileName: string, filter: Filter, rows?: ConfigRow[]) {
  // The export route has no content filter, so the matches are exported by ID.
  if (!rows && filter.configDetail) {
    const { totalCount, pageItems } = await listConfigs(filter, 1, EXPORT_IDS_MAX);
    if (totalCount === 0) throw new Error(common.noResultsHint);
    if (totalCount > EXPORT_IDS_MAX) throw new Error(t.exportTooMany(EXPORT_IDS_MAX));
    rows = pageItems;
  }
  const { namespaceId, ignoreCase, dataId, groupName, appName, configTags, type } = filter;
  const values = rows
    ? { namespaceId, ids: rows.map((row) => row.id).join(",") }
    : { namespaceId, ignoreCase, dataId, groupName, appName, configTags, type };
  const withoutListeners = !rows && filter.withoutListeners;
  const options = { timeoutMs: EXPORT_TIMEOUT_MS };
  const archive = needsOwnRoutes(filter)
    ? api.file("console/nacre/configs/export", { ...values, withoutListeners }, options)
    : api.file("console/cs/config/export2", values, options);
  download(fileName, await archive);
}

function Filters({ query }: { query: URLSearchParams }) {
  const bind = (name: string) => ({
    value: query.get(name) ?? "",
    onChange: (value: string) =>
      setQuery(
        { [name]: value, page: null, ...(name === "group" && { exact: null }) },
        { replace: true },
      ),
  });
  const formats = [
    { value: "", label: t.allFormats },
    ...FORMATS.map((value) => ({ value, label: value })),
  ];
  const listeners = [
    { value: "", label: audienceTexts.anyListeners },
    { value: "none", label: audienceTexts.withoutListeners },
  ];
  return (
    <div class="toolbar config-filters" role="search" aria-label={t.configs}>
      {Object.entries(TEXT_FILTERS).map(([name, label]) => (
        <SearchField key={name} label={label} {...bind(name)} />
      ))}
      <SelectField inline label={t.format} options={formats} {...bind("type")} />
      <SelectField inline label={t.listeners} options={listeners} {...bind("listeners")} />
    </div>
  );
}

function NoMatches({ scope, query }: Pick<PageProps, "scope" | "query">) {
  const text = query.get("name");
  return (
    <>
      <NoResults onClear={() => navigate(listUrl(scope, "configs"))}>
        <AllNamespacesButton scope={scope} />
      </NoResults>
      <p class="config-footnote">
        {t.filterHint}{" "}
        {text && <a href={`#/find?${new URLSearchParams({ text })}`}>{t.searchEverywhere}</a>}
      </p>
    </>
  );
}

/** Finding them reads every configuration, so the query is not repeated. */
function Orphans({ namespace }: { namespace: string }) {
  const { data, error } = useQuery(
    (signal) => getOrphans({ namespaceId: namespace, pageSize: ORPHANS_SHOWN }, signal),
    [namespace],
  );
  if (!data?.rows.length) return error ? <ErrorAlert error={error} /> : null;
  return (
    <Alert tone="warning" title={t.orphans(data.totalCount)}>
      <span class="row">
        {data.rows.map((row) => (
          <a
            key={`${row.groupName}/${row.dataId}`}
            class="config-link"
            href={configUrl(keyOfRow(namespace, row))}
          >
            <Name>{`${row.groupName}/${row.dataId}`}</Name>
          </a>
        ))}
        {data.totalCount > data.rows.length && t.showing(data.rows.length, data.totalCount)}
      </span>
    </Alert>
  );
}

interface ActionsProps {
  coverage: Coverage;
  filter: Filter;
  isFiltered: boolean;
  isEmpty: boolean;
}

/** Each of these works in one namespace, and asks for it if all are selected. */
function Actions({ coverage, filter, isFiltered, isEmpty }: ActionsProps) {
  const me = useMe();
  const scope = filter.namespaceId;
  const needsApproval = useNeedsApproval(scope);
  const selected = coverage.isAll ? me.namespaceIds : [scope];
  const readable = selected.filter((id) => me.canReadIn(id, "configs"));
  const writable = selected.filter((id) => me.canWriteIn(id, "configs"));
  const importable = writable.filter((namespace) => {
    const everything = { namespace, group: "*", name: "*" };
    const isCovered = coverage.isAll ? me.isProtected(namespace) : needsApproval(everything);
    return me.canWrite(everything, "configs") && !isCovered;
  });

  const downloadFrom = (namespaceId: string) =>
    exportConfigs(archiveName(me, namespaceId), { ...filter, namespaceId });
  const newUrl = (namespace: string) => `${listUrl(namespace, "configs")}/new`;
  const create = coverage.isAll
    ? { onClick: () => inOneNamespace(scope, writable, (id) => navigate(newUrl(id))) }
    : { href: newUrl(scope) };
  return (
    <>
      {importable.length > 0 && (
        <Button icon={Upload} onClick={() => inOneNamespace(scope, importable, openImport)}>
          {t.import}
        </Button>
      )}
      <Button
        icon={Download}
        disabled={isEmpty}
        onClick={() =>
          coverage.isAll ? inOneNamespace(scope, readable, downloadFrom) : downloadFrom(scope)
        }
      >
        {isFiltered ? t.exportResults : t.exportAll}
      </Button>
      {writable.length > 0 && (
        <Button variant="primary" icon={Plus} {...create}>
          {t.create}
        </Button>
      )}
    </>
  );
}

export function ListPage({ scope, query }: PageProps) {
  const me = useMe();
  const coverage = coverageOf(scope, me, "configs");
  const { isAll } = coverage;
  const canWrite = coverage.namespaces.some((id) => me.canWriteIn(id, "configs"));
  const canEdit = (row: Row) => me.canWrite(keyOf(row), "configs");
  const canClone = me.namespaces.some((each) => me.canWriteIn(each.namespace, "configs"));
  const paging = usePaging(query);
  const filter = filterOf(scope, query);
  const view = JSON.stringify([filter, paging, coverage.namespaces]);
  const interval = isAll ? ALL_POLL_MS : filter.withoutListeners ? COUNTS_REFRESH_MS : true;
  const fetched = useQuery(
    (signal) =>
      pageOfEach(coverage, paging, (namespaceId, pageNo, pageSize) =>
        listConfigs({ ...filter, namespaceId }, pageNo, pageSize, signal),
      ),
    [view],
    // A content filter reads every config, which is too expensive to repeat.
    { live: !filter.configDetail && interval },
  );
  // Rows of an earlier result must not pass for configurations without listeners.
  const missingNode = missingNodeOf(fetched.error);
  const isOutdated = filter.withoutListeners && (fetched.loading || fetched.error);
  const list = isOutdated ? { ...fetched, data: undefined } : fetched;
  const listeners = useListenerColumn(scope, isAll ? [] : list.data?.pageItems);
  const listened = useListenedConfigs(scope, filter.appName);
  const listenedRows = (!listened.loading && listened.data) || [];
  useEffect(() => rememberList(scope, query), [scope, query]);

  // A selection belongs to its filter and page, so an action never includes rows that are not displayed.
  const [selection, setSelection] = useState({ view, ids: new Set<string>() });
  const selected = selection.view === view ? selection.ids : new Set<string>();
  const rows = list.data?.pageItems.filter((row) => selected.has(row.id)) ?? [];
  const selectable = {
    selected,
    onChange: (ids: Set<string>) => setSelection({ view, ids }),
    label: (row: Row) => row.dataId,
  };
  const isFiltered = FILTERS.some((name) => query.get(name));
  const fileName = archiveName(me, scope);

  const rowActions = (row: Row) => {
    const url = configUrl(keyOf(row));
    const items = [
      canEdit(row) && { label: common.edit, onSelect: () => navigate(`${url}/edit`) },
      { label: t.history, onSelect: () => navigate(`${url}/versions`) },
      canClone && { label: t.clone, onSelect: () => openClone(row.namespace, [row]) },
      canEdit(row) && {
        label: common.delete,
        danger: true,
        onSelect: () => confirmDelete(row.namespace, [row]),
      },
    ];
    return <Menu label={t.actionsFor(row.dataId)} items={items} />;
  };
  const hasAppNames =
    filter.sort === "appName" || Boolean(list.data?.pageItems.some((row) => row.appName));
  const columns: (Column<Row> | false)[] = [
    {
      header: t.dataId,
      sort: sortBy("dataId", filter),
      kind: "name",
      cell: (row) => (
        <>
          <a href={configUrl(keyOf(row))}>
            <Name>{row.dataId}</Name>
          </a>{" "}
          {Boolean(row.grayCount) && <Badge tone="info">{t.grayCount(row.grayCount ?? 0)}</Badge>}
        </>
      ),
    },
    namespaceColumn(coverage),
    {
      header: common.group,
      sort: sortBy("groupName", filter),
      width: "170px",
      cell: (row) => <Name>{row.groupName}</Name>,
    },
    {
      header: t.format,
      sort: sortBy("type", filter),
      secondary: true,
      cell: (row) => <Badge>{row.type}</Badge>,
    },
    hasAppNames && {
      header: t.application,
      sort: sortBy("appName", filter),
      width: "150px",
      secondary: true,
      cell: (row) => row.appName,
    },
    !isAll && listeners.column,
    {
      header: t.modified,
      sort: sortBy("modifyTime", filter),
      secondary: true,
      cell: (row) => <Time value={row.modifyTime} />,
    },
    { header: common.actions, kind: "actions", cell: rowActions },
  ];
  const empty =
    listenedRows.length > 0 ? (
      <p class="config-footnote">{t.noAppAttribute}</p>
    ) : isFiltered ? (
      <NoMatches scope={scope} query={query} />
    ) : (
      <Empty icon={FileText} title={t.noConfigs}>
        {canWrite && t.noConfigsHint}
      </Empty>
    );
  const isEmpty = !list.data?.totalCount;
  const actions = <Actions {...{ coverage, filter, isFiltered, isEmpty }} />;
  return (
    <Page
      title={t.configs}
      subtitle={me.namespaceTitle(scope)}
      badges={!canWrite && <Badge>{t.readOnly}</Badge>}
      actions={actions}
    >
      <TransferReport />
      <OmittedNamespaces {...coverage} />
      <Card flush>
        <Filters query={query} />
        {me.readsPartly(scope, "configs") && <Alert>{t.partialList}</Alert>}
        {filter.withoutListeners && list.data && (
          <Alert>{audienceTexts.withoutListenersHint}</Alert>
        )}
        {missingNode ? (
          <Empty tone="warning" title={audienceTexts.filterUnknown}>
            <ReasonText reason={missingNode} text={missingNode.text} />
          </Empty>
        ) : (
          <Async query={list}>
            {({ totalCount, pageItems }) => (
              <>
                <Table
                  label={t.configs}
                  columns={columns}
                  rows={pageItems}
                  rowKey={(row) => row.id}
                  empty={empty}
                  selection={isAll ? undefined : selectable}
                />
                <Pagination total={totalCount} query={query} />
              </>
            )}
          </Async>
        )}
        {isAll && !isEmpty && <p class="config-footnote">{common.oneNamespaceOnly}</p>}
        <SilentNodes nodes={listeners.silent} />
      </Card>
      {listened.error && <ErrorAlert error={listened.error} />}
      {listenedRows.length > 0 && (
        <ListenedConfigs name={filter.appName ?? ""} rows={listenedRows} />
      )}
      {/* Below the list, so that its rows do not move when this arrives. */}
      {!list.error && !isAll && <Orphans namespace={scope} />}
      {!list.error && !isAll && (
        <LinkedPreview kind="config" namespace={scope} search={query.get("name") ?? ""} />
      )}
      {!isAll && !isFiltered && list.data?.totalCount === 0 && (
        <ConnectNamespace namespace={scope} />
      )}
      {rows.length > 0 && (
        <div class="config-selection">
          <Toolbar>
            <strong>{t.selected(rows.length)}</strong>
            <Button small icon={Download} onClick={() => exportConfigs(fileName, filter, rows)}>
              {t.exportSelected}
            </Button>
            {canClone && (
              <Button small icon={Copy} onClick={() => openClone(scope, rows)}>
                {t.cloneSelected}
              </Button>
            )}
            {rows.every(canEdit) && (
              <Button
                small
                icon={Trash}
                variant="danger"
                onClick={() => confirmDelete(scope, rows)}
              >
                {t.deleteSelected}
              </Button>
            )}
          </Toolbar>
        </div>
      )}
    </Page>
  );
}
