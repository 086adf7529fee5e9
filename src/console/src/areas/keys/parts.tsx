import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { formatNumber } from "@/lib/format";
import type { Change, KeyFile, KeyProblem } from "@/lib/messages";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Card, type Column, Name, Page, SelectField, Table, Tabs } from "@/ui";
import { changeUrl } from "../changes/api";
import { t as changeTexts } from "../changes/texts";
import { t as configTexts } from "../configs/texts";
import { keySearchUrl, replaceUrl, urlOfFile } from "./api";
import { Limited, textReason } from "./review/parts";
import { t as reviewTexts } from "./review/texts";
import { t } from "./texts";

export const ROWS_SHOWN = 100;

export function groupBy<T>(rows: T[], keyOf: (row: T) => string): Map<string, [T, ...T[]]> {
  const groups = new Map<string, [T, ...T[]]>();
  for (const row of rows) {
    const key = keyOf(row);
    const group = groups.get(key);
    if (group) group.push(row);
    else groups.set(key, [row]);
  }
  return groups;
}

export const contains = (text: string, part: string) =>
  text.toLowerCase().includes(part.trim().toLowerCase());

/** Equal for `max-active` and `maxActive`. It only groups and filters what the server has listed. */
export const anySpelling = (key: string) =>
  key.replace(/(?<=^|\])[^[]+/g, (outsideBrackets) =>
    outsideBrackets.toLowerCase().replace(/(?<!\d)[-_]|[-_](?!\d)/g, ""),
  );

export function describeProblem(problem: KeyProblem): string {
  const reason = t.refusals(problem.otherKey ?? "")[problem.code] ?? textReason(problem);
  return problem.key ? `${problem.key}: ${reason}` : reason;
}

interface FoldProps {
  title: string;
  count: number;
  hint?: string;
  isOpen?: boolean;
  children: ComponentChildren;
}

/** A section that renders its rows only while it is open, and is absent without rows. */
export function Fold({ title, count, hint, children, ...props }: FoldProps) {
  const [isOpen, setIsOpen] = useState(props.isOpen ?? false);
  if (count === 0) return null;
  return (
    <details
      class="card card-flush key-fold"
      open={isOpen}
      onToggle={(event) => setIsOpen(event.currentTarget.open)}
    >
      <summary>
        {title} <span class="tab-count">{formatNumber(count)}</span>
      </summary>
      {hint && <p class="key-note">{hint}</p>}
      {isOpen && children}
    </details>
  );
}

export const FileLink = ({ file }: { file: KeyFile }) => (
  <>
    <a href={urlOfFile(file)}>
      <Name>{file.dataId}</Name>
    </a>
    <div class="muted small">{file.groupName}</div>
  </>
);

interface SkippedFile {
  file: KeyFile;
  refused?: KeyProblem[];
}

/** Names the configurations that a result leaves out, each with its reason. */
export function Skipped({ title, rows }: { title: string; rows: SkippedFile[] }) {
  const me = useMe();
  const reasons = ({ file, refused }: SkippedFile) =>
    (refused ?? [file.problem]).map((problem) => problem && describeProblem(problem)).join(" ");
  const columns: Column<SkippedFile>[] = [
    { header: configTexts.dataId, kind: "name", cell: ({ file }) => <FileLink file={file} /> },
    { header: common.namespace, cell: ({ file }) => me.namespaceName(file.namespaceId) },
    { header: t.reason, cell: reasons },
  ];
  return (
    <Fold isOpen title={title} count={rows.length}>
      <Limited rows={rows} limit={ROWS_SHOWN}>
        {(shown) => (
          <Table
            label={title}
            columns={columns}
            rows={shown}
            rowKey={({ file }) => `${urlOfFile(file)} ${file.problem?.code ?? ""}`}
          />
        )}
      </Limited>
    </Fold>
  );
}

/** Leads to a change that was just made, where it is approved or rolled back. */
export function Outcome({ change }: { change: Change }) {
  const namespace = useMe().namespaceName(change.namespaceId);
  const isPublished = change.state === "completed";
  return (
    <Alert tone={isPublished ? "success" : "info"}>
      <a href={changeUrl(change)}>{changeTexts.change(change.id)}</a>{" "}
      {isPublished ? t.publishedIn(namespace) : t.proposedIn(namespace)}
    </Alert>
  );
}

interface NamespaceFieldProps {
  label: string;
  /** The label of the empty value. */
  none?: string;
  except?: string;
  value: string;
  onChange: (namespace: string) => void;
}

export function NamespaceField({ none, except, ...field }: NamespaceFieldProps) {
  const me = useMe();
  const ids = me.namespaces.map(({ namespace }) => namespace).filter((id) => id !== except);
  const options = ids.map((value) => ({ value, label: me.namespaceName(value) }));
  return (
    <SelectField {...field} options={none ? [{ value: "", label: none }, ...options] : options} />
  );
}

export function Form(props: { onSubmit: () => void; children: ComponentChildren }) {
  const submit = (event: Event) => {
    event.preventDefault();
    props.onSubmit();
  };
  return (
    <form class="key-form" onSubmit={submit}>
      {props.children}
    </form>
  );
}

interface KeysPageProps {
  tab: "search" | "replace";
  scope: string;
  form: ComponentChildren;
  children: ComponentChildren;
}

export function KeysPage({ tab, scope, form, children }: KeysPageProps) {
  const me = useMe();
  const canWrite = me.namespaces.some(({ namespace }) => me.canWriteIn(namespace, "configs"));
  const tabs = [
    { label: t.findKey, href: keySearchUrl("", scope), active: tab === "search" },
    canWrite && { label: t.replaceValue, href: replaceUrl(scope), active: tab === "replace" },
  ];
  return (
    <Page title={reviewTexts.keys} subtitle={t.subtitle}>
      <Card flush>
        <Tabs label={reviewTexts.keys} items={tabs} />
        {form}
      </Card>
      {children}
    </Page>
  );
}
