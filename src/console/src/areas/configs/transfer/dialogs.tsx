import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Button, Field, FormDialog, SelectField, TextField, openDialog } from "@/ui";
import { propose } from "../../changes/ProposeDialog";
import { useNeedsApproval } from "../../changes/policies";
import { t as changeTexts } from "../../changes/texts";
import { compareUrl } from "../../keys/api";
import { guardCopies } from "../../keys/review/CopyGuard";
import { type Config, type ConfigRow, getConfig, keyOfRow } from "../api";
import { t } from "../texts";
import { type Policy, type TransferResult, transfer } from "./Report";
import {
  type ArchiveItem,
  type Copy,
  type Overwrite,
  Overwrites,
  loadImportOverwrites,
  loadOverwrites,
} from "./overwrites";

/** The server's limit for an import or a clone. */
const OPTIONS = { timeoutMs: 600_000 };

function PolicyField({ value, onChange }: { value: Policy; onChange: (policy: Policy) => void }) {
  const options = (["ABORT", "SKIP", "OVERWRITE"] as const).map((value) => ({
    value,
    label: t.policies[value],
  }));
  return (
    <SelectField
      label={t.policy}
      value={value}
      onChange={onChange}
      options={options}
      hint={value === "ABORT" && t.abortHint}
    />
  );
}

function ReviewDialog(props: {
  target: string;
  overwrites: Overwrite[];
  promoteUrl?: string;
  onSubmit: () => unknown;
  onBack: () => void;
  close: () => void;
}) {
  return (
    <FormDialog
      wide
      danger
      title={t.cloneReviewTitle}
      namespaces={[props.target]}
      submitLabel={t.policies.OVERWRITE}
      footer={<Button onClick={props.onBack}>{t.back}</Button>}
      onSubmit={props.onSubmit}
      onClose={props.close}
    >
      <Overwrites
        overwrites={props.overwrites}
        namespace={props.target}
        promoteUrl={props.promoteUrl}
      />
    </FormDialog>
  );
}

function ImportDialog({ namespace, close }: { namespace: string; close: () => void }) {
  const me = useMe();
  const [file, setFile] = useState<File>();
  const [policy, setPolicy] = useState<Policy>("ABORT");
  const [overwrites, setOverwrites] = useState<Overwrite[]>();

  const upload = { namespaceId: namespace, file };

  function run(reviewed: Overwrite[] = []) {
    const casMd5s = reviewed.map(({ request }) => request.casMd5).join(" ");
    return transfer(
      "import",
      namespace,
      policy,
      () =>
        api.post(
          "console/cs/config/import",
          { ...upload, policy, casMd5s },
          OPTIONS,
        ) as Promise<TransferResult>,
    );
  }

  async function submit() {
    // The preview fails if the server would reject a configuration, so that none is written.
    const items = (await api.post(
      "console/nacre/preview/import",
      { ...upload, policy },
      OPTIONS,
    )) as ArchiveItem[];
    if (policy !== "OVERWRITE") return run();
    const found = await loadImportOverwrites(namespace, items);
    if (!found.some(({ exists }) => exists)) return run(found);
    setOverwrites(found);
    return false;
  }

  if (overwrites)
    return (
      <ReviewDialog
        target={namespace}
        overwrites={overwrites}
        onSubmit={() => run(overwrites)}
        onBack={() => setOverwrites(undefined)}
        close={close}
      />
    );

  return (
    <FormDialog
      title={t.importTitle(me.namespaceName(namespace))}
      submitLabel={t.import}
      onSubmit={submit}
      onClose={close}
    >
      {me.isProtected(namespace) && <Alert tone="warning">{changeTexts.importRejected}</Alert>}
      <Field label={t.zipFile} hint={t.zipHint}>
        {(attributes) => (
          <input
            {...attributes}
            class="config-file"
            type="file"
            accept=".zip"
            required
            onChange={(event) => setFile(event.currentTarget.files?.[0])}
          />
        )}
      </Field>
      <PolicyField value={policy} onChange={setPolicy} />
      {policy === "OVERWRITE" && <p class="muted">{t.cloneReviewHint}</p>}
    </FormDialog>
  );
}

function proposeClone(namespace: string, target: string, copies: Copy[], policy: Policy) {
  const rows = copies.map((copy) => ({ ...copy, groupName: copy.group }));
  async function versionOf({ source, dataId }: Copy, current: Config | null) {
    if (current && policy === "ABORT") throw new Error(`${dataId}: ${t.alreadyExists}`);
    if (current && policy === "SKIP") return current;
    const config = await getConfig(keyOfRow(namespace, source));
    if (!config) throw new Error(`${source.dataId}: ${t.notFound}`);
    return config;
  }
  return propose(target, rows, versionOf, (edits) => guardCopies(namespace, target, edits));
}

function CloneDialog({
  namespace,
  rows,
  close,
}: {
  namespace: string;
  rows: ConfigRow[];
  close: () => void;
}) {
  const me = useMe();
  const writable = me.namespaces.filter((each) => me.canWriteIn(each.namespace, "configs"));
  // The source is the only safe default: another namespace might be production.
  const [target, setTarget] = useState(me.canWriteIn(namespace, "configs") ? namespace : "");
  const [policy, setPolicy] = useState<Policy>("ABORT");
  const [copies, setCopies] = useState(
    rows.map((row) => ({ source: row, dataId: row.dataId, group: row.groupName })),
  );
  const [overwrites, setOverwrites] = useState<Overwrite[]>();
  const keys = copies.map(({ group, dataId }) => ({
    namespace: target,
    group: group.trim(),
    name: dataId.trim(),
  }));
  const needsApproval = keys.some(useNeedsApproval(target));
  const rename = (at: number, change: { dataId?: string; group?: string }) =>
    setCopies((copies) =>
      copies.map((copy, index) => (index === at ? { ...copy, ...change } : copy)),
    );

  function clone(items: { group: string; dataId: string }[]) {
    // A clone is authorized by the name in its parameters, and then for each configuration.
    const values = {
      targetNamespaceId: target,
      policy,
      groupName: items[0]?.group,
      dataId: items[0]?.dataId,
    };
    return transfer(
      "clone",
      target,
      policy,
      () =>
        api.json(
          "POST",
          "console/cs/config/clone",
          values,
          items,
          OPTIONS,
        ) as Promise<TransferResult>,
    );
  }

  async function submit() {
    const trimmed = copies.map((copy) => ({
      ...copy,
      dataId: copy.dataId.trim(),
      group: copy.group.trim(),
    }));
    const names = trimmed.map(({ group, dataId }) => `${group}/${dataId}`);
    const sources = target === namespace ? rows.map((row) => `${row.groupName}/${row.dataId}`) : [];
    const source = names.find((name) => sources.includes(name));
    if (source) throw new Error(t.cloneOntoSource(source));
    const duplicate = names.find((name, index) => names.indexOf(name) !== index);
    if (duplicate) throw new Error(t.cloneDuplicate(duplicate));
    const denied = keys.find((key) => !me.canWrite(key, "configs"));
    if (denied) throw new Error(`${denied.group}/${denied.name}: ${t.notWritable}`);
    if (needsApproval) return proposeClone(namespace, target, trimmed, policy);
    if (policy !== "OVERWRITE")
      return clone(trimmed.map(({ source, ...name }) => ({ cfgId: source.id, ...name })));
    const found = await loadOverwrites(namespace, target, trimmed);
    if (!found.some(({ replaced }) => replaced)) return clone(found.map(({ request }) => request));
    setOverwrites(found);
    return false;
  }

  if (overwrites)
    return (
      <ReviewDialog
        target={target}
        promoteUrl={target === namespace ? undefined : compareUrl(namespace, target)}
        overwrites={overwrites}
        onSubmit={() => clone(overwrites.map(({ request }) => request))}
        onBack={() => setOverwrites(undefined)}
        close={close}
      />
    );

  const options = [
    { value: "", label: t.selectNamespace, disabled: true },
    ...writable.map(({ namespace: value }) => ({ value, label: me.namespaceName(value) })),
  ];
  return (
    <FormDialog
      wide
      title={t.cloneTitle(rows.length)}
      namespaces={target ? [target] : []}
      submitLabel={needsApproval ? changeTexts.propose : t.clone}
      onSubmit={submit}
      onClose={close}
    >
      <SelectField
        required
        label={t.targetNamespace}
        value={target}
        onChange={setTarget}
        options={options}
      />
      <PolicyField value={policy} onChange={setPolicy} />
      {policy === "OVERWRITE" && <p class="muted">{t.cloneReviewHint}</p>}
      <div class="config-clone">
        {[t.source, t.dataId, common.group].map((header) => (
          <strong key={header}>{header}</strong>
        ))}
        {rows.map(({ id, dataId }, index) => [
          <span key={id} class="name">
            {dataId}
          </span>,
          <TextField
            key={`${id} name`}
            inline
            required
            pattern=".*\S.*"
            label={t.newDataId(dataId)}
            value={copies[index]?.dataId ?? ""}
            onChange={(dataId) => rename(index, { dataId })}
          />,
          <TextField
            key={`${id} group`}
            inline
            required
            pattern=".*\S.*"
            label={t.newGroup(dataId)}
            value={copies[index]?.group ?? ""}
            onChange={(group) => rename(index, { group })}
          />,
        ])}
      </div>
    </FormDialog>
  );
}

export const openImport = (namespace: string) =>
  void openDialog((close) => <ImportDialog namespace={namespace} close={close} />);

export const openClone = (namespace: string, rows: ConfigRow[]) =>
  void openDialog((close) => <CloneDialog namespace={namespace} rows={rows} close={close} />);
