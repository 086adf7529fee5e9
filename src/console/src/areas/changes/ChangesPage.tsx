import GitPullRequest from "~icons/git-pull-request";
import type { Change } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type PageProps, setQuery, usePaging } from "@/lib/router";
import { ALL_POLL_MS, type Coverage, type InNamespace, coverageOf, listEach } from "@/lib/scope";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Async,
  Card,
  type Column,
  Empty,
  Name,
  NoResults,
  OmittedNamespaces,
  Page,
  Pagination,
  SearchField,
  Table,
  Tabs,
  Time,
  Toolbar,
  namespaceColumn,
} from "@/ui";
import { t as configTexts } from "../configs/texts";
import { WaitingChanges } from "./WaitingChanges";
import { changeUrl, isDraft, isRollingOut, isStale, listChanges, nameOf } from "./api";
import { Status } from "./status";
import { commentOf } from "./events";
import { t } from "./texts";

const NAMES_SHOWN = 2;

const VIEWS = {
  all: () => true,
  open: (change: Change) => isDraft(change) || isRollingOut(change),
  toApprove: (change: Change) =>
    change.approvalsMissing > 0 && change.actions.includes("approve") && !isStale(change),
};

const VIEW_NAMES = Object.keys(VIEWS) as (keyof typeof VIEWS)[];

const columnsOf = (coverage: Coverage): (Column<InNamespace<Change>> | false)[] => [
  {
    header: t.changeHeader,
    kind: "name",
    cell: (change) => (
      <>
        <a class="config-link" href={changeUrl(change)}>
          {t.change(change.id)}
        </a>
        <div class="config-comment-line muted small">{commentOf(change)}</div>
      </>
    ),
  },
  namespaceColumn(coverage),
  { header: common.status, cell: (change) => <Status change={change} /> },
  {
    header: t.configs,
    cell: ({ items }) => (
      <>
        <Name>
          {items
            .slice(0, NAMES_SHOWN)
            .map((item) => item.dataId)
            .join(", ")}
        </Name>
        {items.length > NAMES_SHOWN && <span class="muted"> +{items.length - NAMES_SHOWN}</span>}
      </>
    ),
  },
  { header: t.author, cell: (change) => change.author },
  {
    header: configTexts.modified,
    secondary: true,
    cell: (change) => <Time value={change.modifyTime} />,
  },
];

export function ChangesPage({ scope, query }: PageProps) {
  const me = useMe();
  const coverage = coverageOf(scope, me, "configs");
  const changes = useQuery(
    async (signal) => {
      const all = await listEach(coverage, (namespace) => listChanges(namespace, null, signal));
      return coverage.isAll ? all.sort((a, b) => (b.modifyTime ?? 0) - (a.modifyTime ?? 0)) : all;
    },
    [coverage.namespaces.join()],
    { live: coverage.isAll ? ALL_POLL_MS : true },
  );
  const { page, pageSize } = usePaging(query);
  const view = VIEW_NAMES.find((name) => name === query.get("view")) ?? "all";
  const text = query.get("text") ?? "";
  const filter = (values: Record<string, string>) =>
    setQuery({ ...values, page: null }, { replace: true });
  const matches = ({ id, author, comment, items }: Change) =>
    [id, author, comment, ...items.map(nameOf)]
      .join(" ")
      .toLowerCase()
      .includes(text.trim().toLowerCase());
  const rows = changes.data?.filter(VIEWS[view]).filter(matches) ?? [];
  const empty = changes.data?.length ? (
    <NoResults onClear={() => filter({ text: "", view: "" })} />
  ) : (
    <Empty icon={GitPullRequest} title={t.noChanges}>
      {coverage.namespaces.some((id) => me.canWriteIn(id, "configs")) && t.noChangesHint}
    </Empty>
  );
  return (
    <Page title={t.changes} subtitle={me.namespaceTitle(scope)}>
      <OmittedNamespaces {...coverage} />
      <Card flush>
        <Tabs
          label={common.status}
          items={VIEW_NAMES.map((name) => ({
            label: t.views[name],
            count: changes.data?.filter(VIEWS[name]).length,
            active: name === view,
            onClick: () => filter({ view: name }),
          }))}
        />
        <Toolbar>
          <SearchField label={t.filter} value={text} onChange={(text) => filter({ text })} />
        </Toolbar>
        <Async query={changes}>
          {() => (
            <>
              <Table
                label={t.changes}
                columns={columnsOf(coverage)}
                rows={rows.slice((page - 1) * pageSize, page * pageSize)}
                rowKey={changeUrl}
                empty={empty}
              />
              <Pagination total={rows.length} query={query} />
            </>
          )}
        </Async>
      </Card>
      {!coverage.isAll && <WaitingChanges except={scope} />}
    </Page>
  );
}
