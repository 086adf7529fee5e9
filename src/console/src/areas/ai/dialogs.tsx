import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import { refreshAll } from "@/lib/query";
import { navigate } from "@/lib/router";
import { common } from "@/lib/texts";
import { Checkbox, Field, FormDialog, TextAreaField, TextField, openDialog, toast } from "@/ui";
import {
  type Form,
  type Kind,
  type Resource,
  type Target,
  type Version,
  requests,
  resourceUrl,
} from "./model";
import { t } from "./texts";

const UPLOAD_TIMEOUT_MS = 300_000;

interface VersionDialogProps {
  target: Target;
  /** The draft to edit, or the version to start from. */
  base?: Version;
  content?: unknown;
  close: () => void;
}

function VersionDialog({ target, base, content, close }: VersionDialogProps) {
  const { kind, namespace } = target;
  const isDraft = base?.status === "draft";
  const [form, setForm] = useState<Form>(() => ({
    ...kind.toForm(content),
    ...(!isDraft && { commitMsg: "" }),
    name: target.name,
    version: isDraft ? base.version : base ? "" : "1.0.0",
  }));
  const bind = (field: string) => ({
    value: form[field] ?? "",
    onChange: (value: string) => setForm((old) => ({ ...old, [field]: value })),
  });
  async function save() {
    const [name, version] = [bind("name").value.trim(), bind("version").value.trim()];
    const saved = { ...target, name };
    const values = {
      version,
      targetVersion: version,
      ...kind.toRequest({ ...form, name, version }, content),
    };
    const isEdit = kind.hasLifecycle ? isDraft : Boolean(target.name);
    await requests(saved).save(isEdit, values);
    toast.success(t.saved(`${name} ${version}`));
    navigate(resourceUrl(saved, version));
    refreshAll();
  }
  return (
    <FormDialog
      wide
      title={isDraft ? t.editDraft : target.name ? t.newVersion : t.kinds[kind.id].create}
      submitLabel={kind.hasLifecycle ? t.saveDraft : t.publish}
      onSubmit={save}
      onClose={close}
    >
      <div class="grid-2">
        <TextField label={common.name} readOnly={Boolean(target.name)} required {...bind("name")} />
        <TextField
          label={t.version}
          hint={base && !isDraft && t.basedOn(base.version)}
          readOnly={isDraft}
          maxLength={64}
          required
          {...bind("version")}
        />
      </div>
      <kind.Fields namespace={namespace} form={form} bind={bind} />
    </FormDialog>
  );
}

/** Creates a resource if the target has no name. */
export async function editVersion(target: Target, base?: Version): Promise<void> {
  const content = base && (await target.kind.loadContent(requests(target).get, base));
  void openDialog((close) => <VersionDialog {...{ target, base, content, close }} />);
}

function UploadDialog({ kind, namespace, close }: Omit<Target, "name"> & { close: () => void }) {
  const [file, setFile] = useState<File>();
  const [version, setVersion] = useState("");
  const [overwrite, setOverwrite] = useState(false);
  async function send() {
    if (!file) return;
    const values = { file, namespaceId: namespace, targetVersion: version.trim(), overwrite };
    const path = `console/ai/${kind.id as "skills" | "agentspecs"}/upload` as const;
    const name = (await api.post(path, values, { timeoutMs: UPLOAD_TIMEOUT_MS })) as string;
    toast.success(t.uploaded(name));
    navigate(resourceUrl({ kind, namespace, name }));
    refreshAll();
  }
  return (
    <FormDialog title={t.uploadTitle} submitLabel={t.upload} onSubmit={send} onClose={close}>
      <Field label={t.archive} hint={t.archiveHint}>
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
      <TextField
        label={t.version}
        hint={t.uploadVersionHint}
        value={version}
        onChange={setVersion}
      />
      <Checkbox label={t.overwrite} checked={overwrite} onChange={setOverwrite} />
    </FormDialog>
  );
}

export const upload = (kind: Kind, namespace: string): void =>
  void openDialog((close) => <UploadDialog {...{ kind, namespace, close }} />);

function LabelsDialog({
  target,
  resource,
  close,
}: {
  target: Target;
  resource: Resource;
  close: () => void;
}) {
  const custom = Object.entries(resource.labels ?? {}).filter(([label]) => label !== "latest");
  const [text, setText] = useState(custom.map((pair) => pair.join("=")).join("\n"));
  const lines = text.split("\n").filter((line) => line.trim());
  const pairs = lines.map((line) => line.split("=").map((part) => part.trim()));
  const isInvalid = pairs.some(
    (pair) => pair.length !== 2 || pair.includes("") || pair[0] === "latest",
  );
  async function save() {
    const labels = JSON.stringify(Object.fromEntries(pairs));
    await requests(target).put("/labels", { labels });
    toast.success(t.saved(target.name));
    refreshAll();
  }
  return (
    <FormDialog title={t.editLabels} submitDisabled={isInvalid} onSubmit={save} onClose={close}>
      <TextAreaField
        label={t.labels}
        hint={t.labelsHint}
        error={isInvalid && t.labelsHint}
        placeholder="stable=1.0.0"
        mono
        value={text}
        onChange={setText}
      />
    </FormDialog>
  );
}

export const editLabels = (target: Target, resource: Resource): void =>
  void openDialog((close) => <LabelsDialog {...{ target, resource, close }} />);
