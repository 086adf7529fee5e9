// Two namespaces as whole files of the same name. The comparison by key is in the area keys.

import { useState } from "preact/hooks";
import CircleCheck from "~icons/circle-check";
import { api } from "@/lib/api";
import type * as messages from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type ResourceKey, configUrl, setQuery } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Async,
  Badge,
  Button,
  type Column,
  Dialog,
  Empty,
  Name,
  NoResults,
  Table,
  Time,
  openDialog,
} from "@/ui";
import { propose } from "../changes/ProposeDialog";
import { nameOf } from "../changes/api";
import { t as changeTexts } from "../changes/texts";
import { pairUrl } from "../keys/api";
import { guardCopies } from "../keys/review/CopyGuard";
import { ContentDiff, FieldChanges, changedDetails } from "./Diff";
import { confirmPublish } from "./PublishDialog";
import { type Config, detailsOf, getConfig, keyOfRow } from "./api";
import { t } from "./texts";

const PAGE_SIZE = 100;
const RESPONSE_ROWS_MAX = 500;

type Difference = messages.ConfigDifference;
type Comparison = messages.Comparison;

const FILTERS = ["name", "group", "status"];

const statusOf = ({ here, there }: Difference) =>
  here && there ? "both" : here ? "here" : "there";

function matches(row: Difference, filter: URLSearchParams): boolean {
  const contains = (text: string, name: string) =>
    text.toLowerCase().includes(filter.get(name)?.trim().toLowerCase() ?? "");
  return (
    contains(row.dataId, "name") &&
    contains(row.groupName, "group") &&
    (filter.get("status") ?? statusOf(row)) === statusOf(row)
  );
}

/** A response covers a bounded number of configurations, so a page may take several. */
async function compare(
  namespaceId: string,
  other: string,
  filter: URLSearchParams,
  signal: AbortSignal,
) {
  const result: Comparison = { items: [], same: 0, next: filter.get("from") };
  const isFiltered = FILTERS.some((name) => filter.has(name));
  do {
    const pageSize = isFiltered ? RESPONSE_ROWS_MAX : PAGE_SIZE - result.items.length;
    const query = { namespaceId, with: other, from: result.next, pageSize };
    const part = await api.get("console/nacre/compare", query, { signal });
    result.items.push(...part.items.filter((row) => matches(row, filter)));
    result.same += part.same;
    result.next = part.next;
  } while (result.next !== null && result.items.length < PAGE_SIZE);
  // A cursor is the name of the next page's first row.
  const [surplus] = result.items.splice(PAGE_SIZE);
  return { ...result, isFiltered, next: surplus ? nameOf(surplus) : result.next };
}

/** An existing configuration keeps its description, application and tags. */
function copyOf(source: Config, current: Config | null) {
  const { content, type, dataKey } = source;
  return { ...detailsOf(current ?? source), content, type, dataKey };
}

/** Proposes copies of the rows that `source` has. The others are the target's own, and stay. */
function ProposeButton({
  rows,
  source,
  target,
}: {
  rows: Difference[];
  source: string;
  target: string;
}) {
  const me = useMe();
  if (rows.length === 0 || !rows.every((row) => me.canWrite(keyOfRow(target, row), "configs")))
    return null;

  async function versionOf(row: Difference, current: Config | null) {
    const config = await getConfig(keyOfRow(source, row));
    return config ? copyOf(config, current) : current;
  }
  const open = () =>
    propose(target, rows, versionOf, (edits) => guardCopies(source, target, edits));
  return (
    <Button small onClick={open}>
      {changeTexts.proposeIn(me.namespaceName(target))}
    </Button>
  );
}

async function showDifference(title: string, here: ResourceKey, there: ResourceKey) {
  const [before, after] = await Promise.all([getConfig(here), getConfig(there)]);
  void openDialog((close) => (
    <Dialog wide title={title} onClose={close}>
      {before && after && <FieldChanges changes={changedDetails(before, after)} />}
      <ContentDiff
        sides={{ before, after }}
        config={here}
        before={before?.content ?? ""}
        after={after?.content ?? ""}
      />
    </Dialog>
  ));
}

export async function confirmCopy(source: ResourceKey, target: ResourceKey, targetName: string) {
  const config = await getConfig(source);
  if (!config) throw new Error(t.notFound);
  void confirmPublish({
    title: t.publishTitle(target.name, targetName),
    action: t.publish,
    success: t.published,
    target,
    version: (current) => copyOf(config, current),
    promoteUrl: pairUrl(source, target),
  });
}

export function FileDifferences({
  namespace,
  other,
  filter,
}: {
  namespace: string;
  other: string;
  filter: URLSearchParams;
}) {
  const me = useMe();
  const [view, from] = [filter.toString(), filter.get("from")];
  const query = useQuery(
    (signal) => compare(namespace, other, filter, signal),
    [namespace, other, view],
  );
  const [selection, setSelection] = useState({ view, keys: new Set<string>() });
  const selected = selection.view === view ? selection.keys : new Set<string>();
  const rows = query.data?.items.filter((row) => selected.has(nameOf(row))) ?? [];
  const canPropose = [namespace, other].some((id) => me.canWriteIn(id, "configs"));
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
      me.canWrite(keyOfRow(target, row), "configs") && (
        <Button
          small
          label={`${t.copyTo(targetName)}: ${row.dataId}`}
          onClick={() => confirmCopy(keyOfRow(source, row), keyOfRow(target, row), targetName)}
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
      {({ items, same, next, isFiltered }) => (
        <div class="config-compare">
          <Table
            label={t.compare}
            columns={columns}
            rows={items}
            rowKey={nameOf}
            selection={
              canPropose
                ? {
                    selected,
                    onChange: (keys) => setSelection({ view, keys }),
                    label: (row) => row.dataId,
                  }
                : undefined
            }
            empty={
              isFiltered ? (
                <NoResults
                  onClear={() => setQuery({ name: null, group: null, status: null, from: null })}
                />
              ) : (
                <Empty
                  icon={CircleCheck}
                  tone="success"
                  title={from ? t.noMoreDifferences : t.noDifferences}
                />
              )
            }
          />
          <div class="pagination">
            <span class="muted grow">
              {isFiltered ? t.differenceCount(items.length) : t.compareCounts(items.length, same)}
            </span>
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
          {rows.length > 0 && (
            <div class="config-selection row">
              <strong>{t.selected(rows.length)}</strong>
              <ProposeButton
                rows={rows.filter((row) => row.there)}
                source={other}
                target={namespace}
              />
              <ProposeButton
                rows={rows.filter((row) => row.here)}
                source={namespace}
                target={other}
              />
            </div>
          )}
        </div>
      )}
    </Async>
  );
}
