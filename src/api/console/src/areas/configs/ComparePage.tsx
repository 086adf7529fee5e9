import ArrowLeftRight from "~icons/arrow-left-right";
import CircleCheck from "~icons/circle-check";
import { api } from "@/lib/api";
import { useQuery } from "@/lib/query";
import {
  type PageProps,
  type ResourceKey,
  configUrl,
  listUrl,
  navigate,
  setQuery,
} from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Async,
  Badge,
  Button,
  Card,
  type Column,
  Dialog,
  Empty,
  Name,
  Page,
  SelectField,
  Table,
  Time,
  Toolbar,
  openDialog,
} from "@/ui";
import { ContentDiff, FieldChanges, changedDetails } from "./Diff";
import { confirmPublish } from "./PublishDialog";
import { type Config, detailsOf, getConfig, keyOfRow } from "./api";
import { draftKey, saveDraft } from "./edit/draft";
import { t } from "./texts";

const PAGE_SIZE = 100;

type Side = { modifyTime: number; srcUser: string } | null;

interface Difference {
  groupName: string;
  dataId: string;
  here: Side;
  there: Side;
}

interface Comparison {
  items: Difference[];
  same: number;
  next: string | null;
}

/** A response covers a bounded number of configurations, so a page may take several. */
async function compare(
  namespaceId: string,
  other: string,
  from: string | null,
  signal: AbortSignal,
) {
  const result: Comparison = { items: [], same: 0, next: from };
  do {
    const query = {
      namespaceId,
      with: other,
      from: result.next,
      pageSize: PAGE_SIZE - result.items.length,
    };
    const part = await api.get<Comparison>("console/nacre/compare", query, { signal });
    result.items.push(...part.items);
    result.same += part.same;
    result.next = part.next;
  } while (result.next !== null && result.items.length < PAGE_SIZE);
  return result;
}

async function showDifference(title: string, here: ResourceKey, there: ResourceKey) {
  const [before, after] = await Promise.all([getConfig(here), getConfig(there)]);
  void openDialog((close) => (
    <Dialog wide title={title} onClose={close}>
      {before && after && <FieldChanges changes={changedDetails(before, after)} />}
      <ContentDiff config={here} before={before?.content ?? ""} after={after?.content ?? ""} />
    </Dialog>
  ));
}

async function copy(source: ResourceKey, target: ResourceKey, targetName: string) {
  const config = await getConfig(source);
  if (!config) throw new Error(t.notFound);
  const { content, type, dataKey } = config;
  const editFirst = (current: Config) => {
    if (
      !saveDraft(draftKey(target, { kind: "edit" }), {
        baseMd5: current.md5,
        content,
        edits: { type },
      })
    )
      throw new Error(t.draftTooLarge);
    navigate(`${configUrl(target)}/edit`);
  };
  void confirmPublish({
    title: t.publishTitle(target.name, targetName),
    action: t.publish,
    success: t.published,
    target,
    // An existing configuration keeps its description, application and tags.
    version: (current) => ({ ...detailsOf(current ?? config), content, type, dataKey }),
    footer: (current) =>
      current &&
      !current.dataKey &&
      !dataKey && <Button onClick={async () => editFirst(current)}>{t.editFirst}</Button>,
  });
}

function Differences({
  namespace,
  other,
  from,
}: {
  namespace: string;
  other: string;
  from: string | null;
}) {
  const me = useMe();
  const query = useQuery(
    (signal) => compare(namespace, other, from, signal),
    [namespace, other, from],
  );
  const [name, otherName] = [me.namespaceName(namespace), me.namespaceName(other)];
  const sideColumn = (id: string, side: "here" | "there"): Column<Difference> => ({
    header: me.namespaceName(id),
    secondary: true,
    cell: (row) =>
      row[side] ? (
        <a href={configUrl(keyOfRow(id, row))} title={row[side].srcUser}>
          <Time value={row[side].modifyTime} />
        </a>
      ) : (
        "—"
      ),
  });
  const copyButton = (row: Difference, source: string, target: string) => {
    const targetName = me.namespaceName(target);
    return (
      me.canWriteIn(target, "configs") && (
        <Button
          small
          label={`${t.copyTo(targetName)}: ${row.dataId}`}
          onClick={() => copy(keyOfRow(source, row), keyOfRow(target, row), targetName)}
        >
          {t.copyTo(targetName)}
        </Button>
      )
    );
  };
  const columns: Column<Difference>[] = [
    {
      header: t.dataId,
      kind: "name",
      cell: (row) => (
        <>
          <Name>{row.dataId}</Name>
          <div class="muted small">{row.groupName}</div>
        </>
      ),
    },
    {
      header: common.status,
      cell: ({ here, there }) =>
        here && there ? (
          <Badge tone="warning">{t.different}</Badge>
        ) : (
          <Badge tone="info">{t.onlyIn(here ? name : otherName)}</Badge>
        ),
    },
    sideColumn(namespace, "here"),
    sideColumn(other, "there"),
    {
      header: common.actions,
      kind: "actions",
      cell: (row) => (
        <>
          {row.here && row.there && (
            <Button
              small
              label={`${t.viewChanges}: ${row.dataId}`}
              onClick={() =>
                showDifference(
                  `${row.dataId}: ${name} → ${otherName}`,
                  keyOfRow(namespace, row),
                  keyOfRow(other, row),
                )
              }
            >
              {t.viewChanges}
            </Button>
          )}
          {row.there && copyButton(row, other, namespace)}
          {row.here && copyButton(row, namespace, other)}
        </>
      ),
    },
  ];
  return (
    <Async query={query}>
      {({ items, same, next }) => (
        <div class="config-compare">
          <Table
            label={t.compare}
            columns={columns}
            rows={items}
            rowKey={(row) => `${row.groupName}/${row.dataId}`}
            empty={
              <Empty
                icon={CircleCheck}
                tone="success"
                title={from ? t.noMoreDifferences : t.noDifferences}
              />
            }
          />
          <div class="pagination">
            <span class="muted grow">{t.compareCounts(items.length, same)}</span>
            {from && (
              <Button small onClick={() => setQuery({ from: null })}>
                {t.firstPage}
              </Button>
            )}
            {next && (
              <Button small onClick={() => setQuery({ from: next })}>
                {common.nextPage}
              </Button>
            )}
          </div>
        </div>
      )}
    </Async>
  );
}

export function ComparePage({ namespace, params: { other = "" }, query }: PageProps) {
  const me = useMe();
  const others = me.namespaces.filter((each) => each.namespace !== namespace);
  const options = [
    { value: "", label: t.selectNamespace, disabled: true },
    ...others.map(({ namespace: value }) => ({ value, label: me.namespaceName(value) })),
  ];
  const select = (id: string) =>
    navigate(`${listUrl(namespace, "compare")}/${encodeURIComponent(id)}`);
  return (
    <Page title={t.compare} subtitle={t.compareHint}>
      <Card flush>
        <Toolbar>
          <strong>{me.namespaceName(namespace)}</strong>
          <ArrowLeftRight size={16} />
          <SelectField
            inline
            label={t.otherNamespace}
            value={other}
            options={options}
            onChange={select}
          />
        </Toolbar>
        {other ? (
          <Differences namespace={namespace} other={other} from={query.get("from")} />
        ) : (
          <Empty
            icon={ArrowLeftRight}
            title={others.length > 0 ? t.compareEmpty : t.noOtherNamespace}
          />
        )}
      </Card>
    </Page>
  );
}
