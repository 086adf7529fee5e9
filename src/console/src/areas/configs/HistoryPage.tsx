import { useEffect } from "preact/hooks";
import History from "~icons/rotate-ccw-clock";
import { formatTime } from "@/lib/format";
import { useQuery } from "@/lib/query";
import { type PageProps, type ResourceKey, configUrl, setQuery, usePaging } from "@/lib/router";
import { useMe } from "@/lib/session";
import {
  Alert,
  Async,
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  Page,
  Pagination,
  Table,
  Tabs,
  toast,
} from "@/ui";
import { translateStored } from "../reasons/stored";
import { ContentDiff, FieldChanges, changedDetails } from "./Diff";
import {
  type Config,
  type HistoryRow,
  authorOf,
  getChange,
  getConfig,
  getHistory,
  keyOfPage,
  operationOf,
} from "./api";
import { useCrumbs } from "./crumbs";
import { CodeEditor } from "./editor/CodeEditor";
import { rollBack, undoChange } from "./rollback";
import { t } from "./texts";

const PAGE_SIZE = 20;
const TONES = { I: "success", U: "neutral", D: "danger" } as const;

function Operation({ row }: { row: Pick<HistoryRow, "opType" | "publishType"> }) {
  const operation = operationOf(row);
  if (row.publishType === "gray") return <Badge tone="info">{t.grayOperations[operation]}</Badge>;
  return <Badge tone={TONES[operation]}>{t.operations[operation]}</Badge>;
}

interface VersionProps {
  configKey: ResourceKey;
  id: string;
  current: Config | null;
  tab: string | null;
}

function VersionCard({ configKey: key, id, current, tab }: VersionProps) {
  const canWrite = useMe().canWrite(key, "configs");
  const query = useQuery((signal) => getChange(key, id, signal), [id]);
  const change = query.data;
  if (!change)
    return (
      <Card>
        <Async query={query}>{() => null}</Async>
      </Card>
    );
  // A deletion is represented by what it removed.
  const version = change.after ?? change.before;
  const isGray = change.publishType === "gray";
  const isCurrent =
    version &&
    current?.content === version.content &&
    changedDetails(current, version).length === 0;
  const [before, after] = tab === "now" ? [current, version] : [change.before, change.after];
  const action = isCurrent ? (
    <Badge tone="success">{t.sameAsCurrent}</Badge>
  ) : (
    canWrite &&
    version && (
      <Button small variant="primary" onClick={() => rollBack(key, version, !current)}>
        {current ? t.rollBackToVersion : t.restoreVersion}
      </Button>
    )
  );
  const tabs = [
    [null, t.versionChanges],
    ["now", t.comparedWithCurrent],
    ["content", t.content],
  ] as const;
  return (
    <Card
      flush
      title={
        <span class="row">
          {formatTime(Date.parse(change.createdTime))} <Operation row={change} /> {change.grayName}
        </span>
      }
      actions={!isGray && action}
    >
      <Tabs
        label={t.version}
        items={tabs.map(([value, label]) => ({
          label,
          active: tab === value,
          onClick: () => setQuery({ with: value }, { replace: true }),
        }))}
      />
      {tab === "content" ? (
        <CodeEditor content={version?.content ?? ""} format={version?.type ?? "text"} />
      ) : (
        <div class="card-body stack">
          {!isGray && !change.before && <Alert tone="neutral">{t.firstVersion}</Alert>}
          <p class="muted">{t.changedBy(change.srcUser, change.srcIp)}</p>
          {change.comment && <p class="config-comment">{translateStored(change.comment)}</p>}
          {!isGray && after && <FieldChanges changes={changedDetails(before, after)} />}
          <ContentDiff
            sides={{ before, after }}
            key={tab}
            config={key}
            before={before?.content ?? ""}
            after={after?.content ?? ""}
          />
        </div>
      )}
    </Card>
  );
}

export function HistoryPage(props: PageProps) {
  const { query } = props;
  const key = keyOfPage(props);
  const url = configUrl(key);
  const canWrite = useMe().canWrite(key, "configs");
  const { page, pageSize } = usePaging(query, PAGE_SIZE);
  const history = useQuery(
    (signal) => Promise.all([getHistory(key, page, pageSize, signal), getConfig(key, signal)]),
    [url, page, pageSize],
  );
  const selected = query.get("version") ?? history.data?.[0].pageItems[0]?.id;

  // The overview links here to undo a change.
  const undoId = query.has("undo") && canWrite ? query.get("version") : null;
  useEffect(() => {
    if (!undoId) return;
    setQuery({ undo: null }, { replace: true });
    undoChange(key, undoId).catch(toast.error);
    // eslint-disable-next-line react-hooks/exhaustive-deps -- the key is constant while the page is mounted
  }, [undoId]);

  // On a narrow screen the version is above the list.
  useEffect(() => {
    if (matchMedia("(width <= 1100px)").matches) scrollTo(0, 0);
  }, [selected]);

  const versionUrl = (id: string) => {
    const next = new URLSearchParams(query);
    next.set("version", id);
    return `${url}/versions?${next}`;
  };
  const columns: Column<HistoryRow>[] = [
    {
      header: t.time,
      kind: "name",
      cell: (row) => (
        <>
          {" "}
          <a
            class="nowrap"
            href={versionUrl(row.id)}
            aria-current={row.id === selected ? "true" : undefined}
          >
            {formatTime(row.modifyTime)}
          </a>
          {row.comment && (
            <div class="config-comment-line muted small">{translateStored(row.comment)}</div>
          )}
        </>
      ),
    },
    { header: t.operation, cell: (row) => <Operation row={row} /> },
    { header: t.user, cell: authorOf },
  ];
  return (
    <Page title={key.name} crumbs={useCrumbs(key, t.history)} badges={<Badge>{t.history}</Badge>}>
      <Async query={history}>
        {([{ totalCount, pageItems }, current]) => (
          <>
            {!current && totalCount > 0 && <Alert tone="warning">{t.wasDeleted}</Alert>}
            <div class={selected && "config-history"}>
              <Card flush>
                <Table
                  label={t.history}
                  columns={columns}
                  rows={pageItems}
                  rowKey={(row) => row.id}
                  rowClass={(row) => row.id === selected && "row-selected"}
                  empty={
                    <Empty icon={History} title={t.noHistory}>
                      {t.retentionHint}
                    </Empty>
                  }
                />
                <Pagination total={totalCount} query={query} defaultSize={PAGE_SIZE} />
              </Card>
              {selected && (
                <VersionCard
                  key={selected}
                  configKey={key}
                  id={selected}
                  current={current}
                  tab={query.get("with")}
                />
              )}
            </div>
          </>
        )}
      </Async>
    </Page>
  );
}
