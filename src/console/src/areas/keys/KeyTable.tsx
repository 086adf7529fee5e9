// The keys of one content as a table: of a stored configuration, or of the editor's draft.

import { useRef, useState } from "preact/hooks";
import FileText from "~icons/file-text";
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
}

function KeyTable({ namespace, list: { file, keys }, submitLabel, onEdit }: TableProps) {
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
    { header: t.value, cell: ({ value }) => <Value value={value} /> },
    { header: t.line, kind: "number", secondary: true, cell: ({ value }) => value.line },
    { header: common.actions, kind: "actions", cell: actions },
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

  /** The edit applies to the latest content, so concurrent edits of other keys are kept. */
  async function write(edit: KeyEdit, seen?: KeyEntry) {
    const preview = await checkedPreview({ target: paramsOf(config), edits: [edit] });
    // A key that is new in a profile replaces the value that the profile inherits.
    const known = seen ?? query.data?.keys.find(({ profile, key }) => !profile && key === edit.key);
    const isUnseen = preview.changes.some(({ before }) =>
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
