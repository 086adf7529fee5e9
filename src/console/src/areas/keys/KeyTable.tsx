// The keys of one content as a table: of a stored configuration, or of the editor's draft.

import { useRef, useState } from "preact/hooks";
import FileText from "~icons/file-text";
import Clock from "~icons/clock";
import Pencil from "~icons/pencil";
import Plus from "~icons/plus";
import Search from "~icons/search";
import Trash from "~icons/trash";
import type { Change, KeyEdit, KeyEntry, KeyList } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type ResourceKey, currentHash, parseHash, setQuery } from "@/lib/router";
import { useStore } from "@/lib/store";
import { common } from "@/lib/texts";
import {
  Alert,
  Async,
  Button,
  type Column,
  Empty,
  NoResults,
  SearchField,
  SecretsToggle,
  Table,
  Toolbar,
} from "@/ui";
import { paramsOf } from "../configs/api";
import { askForValue } from "./KeyDialog";
import { showKeyHistory } from "./KeyHistory";
import { idOfKey, keySearchUrl, labelOfKey, listKeys } from "./api";
import { Outcome, ROWS_SHOWN, anySpelling, contains } from "./parts";
import { KeyLabel, Limited, Value, textReason } from "./review/parts";
import { t as reviewTexts } from "./review/texts";
import { t } from "./texts";
import { showText } from "./views";
import { checkedPreview, confirmWrite } from "./write";

interface TableProps {
  namespace: string;
  list: KeyList;
  submitLabel: string;
  /** `seen` is the row that the edit began with. Without this function the table is read-only. */
  onEdit?: (edit: KeyEdit, seen?: KeyEntry) => Promise<unknown>;
  onHistory?: (key: string) => void;
}

/** The elements of a list follow it as rows of their own. */
const withElements = (entry: KeyEntry): KeyEntry[] => [
  entry,
  ...(entry.elements ?? []).map((element) => ({ ...element, profile: entry.profile })),
];

function KeyTable({ namespace, list, submitLabel, onEdit, onHistory }: TableProps) {
  const { file } = list;
  const keys = list.keys.flatMap(withElements);
  const filter = parseHash(useStore(currentHash)).query.get("key") ?? "";
  const setFilter = (key: string) => setQuery({ key }, { replace: true });
  if (file.problem)
    return (
      <Empty
        icon={FileText}
        title={t.onlyText}
        action={<Button onClick={showText}>{t.showText}</Button>}
      >
        {textReason(file.problem)}
      </Empty>
    );

  const existing = { keys, profiles: file.profiles };
  const edit = (entry?: KeyEntry) =>
    askForValue({
      namespace,
      entry,
      existing,
      submitLabel,
      onSubmit: (edit) => onEdit?.(edit, entry),
    });
  const remove = (entry: KeyEntry) =>
    onEdit?.({ action: "remove", profile: entry.profile, key: entry.key }, entry);
  const actions = (entry: KeyEntry) => (
    <>
      <Button
        small
        variant="ghost"
        icon={Search}
        label={t.findEverywhere(entry.key)}
        href={keySearchUrl(entry.key)}
      />
      {onHistory && (
        <Button
          small
          variant="ghost"
          icon={Clock}
          label={t.historyOf(labelOfKey(entry))}
          onClick={() => onHistory(entry.key)}
        />
      )}
      {onEdit && (
        <>
          <Button
            small
            variant="ghost"
            icon={Pencil}
            label={t.editKey(labelOfKey(entry))}
            onClick={() => edit(entry)}
          />
          <Button
            small
            variant="ghost"
            icon={Trash}
            label={t.removeKey(labelOfKey(entry))}
            onClick={() => remove(entry)}
          />
        </>
      )}
    </>
  );
  const columns: Column<KeyEntry>[] = [
    { header: t.key, kind: "name", width: "40%", cell: (entry) => <KeyLabel name={entry} /> },
    {
      header: t.value,
      cell: ({ value, elements }) =>
        elements ? (
          <span class="muted">{t.elementCount(elements.length)}</span>
        ) : (
          <Value value={value} />
        ),
    },
    { header: t.line, kind: "number", secondary: true, cell: ({ value }) => value.line },
    { header: common.actions, kind: "actions", cell: (entry) => entry.key && actions(entry) },
  ];

  const rows = keys.filter(
    ({ key }) => contains(key, filter) || contains(anySpelling(key), anySpelling(filter)),
  );
  const empty = filter ? <NoResults onClear={() => setFilter("")} /> : <Empty title={t.noKeys} />;
  return (
    <>
      <Toolbar>
        <SearchField label={t.filterKeys} value={filter} onChange={setFilter} />
        <span class="muted grow">{t.keyCount(rows.length)}</span>
        {onEdit && (
          <Button icon={Plus} onClick={() => edit()}>
            {t.addKey}
          </Button>
        )}
      </Toolbar>
      <Limited rows={rows} limit={ROWS_SHOWN}>
        {(shown) => (
          <Table
            label={reviewTexts.keys}
            columns={columns}
            rows={shown}
            rowKey={idOfKey}
            empty={empty}
          />
        )}
      </Limited>
      {rows.some(({ value }) => value.masked) && <SecretsToggle />}
    </>
  );
}

export interface StoredKeysProps {
  config: ResourceKey;
  /** The keys are loaded again when this changes. */
  content: string;
  canWrite: boolean;
}

export function StoredKeys({ config, content, canWrite }: StoredKeysProps) {
  const [change, setChange] = useState<Change | null>(null);
  const query = useQuery((signal) => listKeys(paramsOf(config), signal), [content]);

  /** The preview of a list or an element has only its changed parts. */
  async function hasChangedSince(seen?: KeyEntry) {
    if (!seen) return false;

    const rows = (await listKeys(paramsOf(config))).keys.flatMap(withElements);
    return rows.find((row) => idOfKey(row) === idOfKey(seen))?.value.text !== seen.value.text;
  }

  /** The edit applies to the latest content, so concurrent edits of other keys are kept. */
  async function write(edit: KeyEdit, seen?: KeyEntry) {
    const preview = await checkedPreview({ target: paramsOf(config), edits: [edit] });
    // A key that is new in a profile replaces the value that the profile inherits.
    const known = seen ?? query.data?.keys.find(({ profile, key }) => !profile && key === edit.key);
    const isUnseen = preview.changes.some(({ list }) => list != null)
      ? await hasChangedSince(seen)
      : preview.changes.some(({ before }) =>
          before ? before.text !== known?.value.text : seen !== undefined,
        );
    const notes = isUnseen && (
      <Alert tone="danger" title={t.unseenValue}>
        <label class="checkbox">
          <input type="checkbox" required />
          {t.overwriteUnseen}
        </label>
      </Alert>
    );

    let isWritten = false;
    const onWritten = (change: Change | null) => {
      isWritten = true;
      setChange(change);
    };
    await confirmWrite(config.namespace, [preview], { notes, onWritten });
    return isWritten;
  }

  return (
    <>
      {change && <Outcome change={change} />}
      <Async query={query}>
        {(list) => (
          <KeyTable
            namespace={config.namespace}
            list={list}
            submitLabel={t.review}
            onEdit={canWrite ? write : undefined}
            onHistory={(key) => showKeyHistory(config, key)}
          />
        )}
      </Async>
    </>
  );
}

export interface DraftKeysProps {
  config: ResourceKey;
  content: string;
  type: string;
  onChange: (content: string) => void;
}

export function DraftKeys({ config, content, type, onChange }: DraftKeysProps) {
  const source = { dataId: config.name, content, type };
  const query = useQuery((signal) => listKeys(source, signal), [config.name, content, type]);
  const latest = useRef(source);
  latest.current = source;

  async function apply(edit: KeyEdit): Promise<void> {
    const target = latest.current;
    const { item } = await checkedPreview({ target, edits: [edit] });
    // Another row was edited during the request, and its result must not be lost.
    if (latest.current.content !== target.content) return apply(edit);
    if (item) onChange(item.content ?? "");
  }

  return (
    <Async query={query}>
      {(list) => (
        <KeyTable namespace={config.namespace} list={list} submitLabel={t.apply} onEdit={apply} />
      )}
    </Async>
  );
}
