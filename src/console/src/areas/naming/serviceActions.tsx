// Creating, editing and deleting services.

import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import { refreshAll } from "@/lib/query";
import { listUrl, navigate, type ResourceKey, serviceUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Button,
  confirm,
  Dialog,
  FormDialog,
  openDialog,
  SelectField,
  TextAreaField,
  TextField,
  toast,
} from "@/ui";
import {
  getDelivery,
  getService,
  listInstances,
  type Service,
  SERVICE_PATH,
  serviceParams,
} from "./api";
import { applyChanges, diffMetadata, MetadataEditor, toEntries } from "./metadata";
import { t } from "./texts";

type Settings = Pick<Service, "protectThreshold" | "metadata" | "selector">;

const DEFAULTS: Settings = { protectThreshold: 0, metadata: {}, selector: { type: "none" } };

/** The fields of a service's settings, and the request parameters that save them. */
function useSettings(opened: Settings) {
  const [threshold, setThreshold] = useState(String(opened.protectThreshold));
  const [selector, setSelector] = useState(opened.selector);
  const [entries, setEntries] = useState(() => toEntries(opened.metadata));
  // The API replaces all settings, so those that the user left alone come from `current`.
  const paramsOver = (current: Settings) => ({
    protectThreshold:
      Number(threshold) === opened.protectThreshold ? current.protectThreshold : threshold,
    selector: JSON.stringify(selector === opened.selector ? current.selector : selector),
    metadata: applyChanges(current.metadata, diffMetadata(opened.metadata, entries)),
  });
  const fields = (
    <>
      <TextField
        label={t.protectThreshold}
        hint={t.protectThresholdHint}
        type="number"
        required
        min={0}
        max={1}
        step="any"
        value={threshold}
        onChange={setThreshold}
      />
      <SelectField
        label={t.selector}
        value={selector.type}
        options={[
          { value: "none", label: t.none },
          { value: "label", label: t.labelSelector },
        ]}
        onChange={(type) => setSelector({ ...selector, type })}
      />
      {selector.type === "label" && (
        <TextAreaField
          mono
          label={t.expression}
          hint={t.selectorHint}
          rows={2}
          value={selector.expression ?? ""}
          onChange={(expression) => setSelector({ ...selector, expression })}
        />
      )}
      <MetadataEditor entries={entries} onChange={setEntries} />
    </>
  );
  return { fields, paramsOver };
}

function CreateDialog({ namespace, close }: { namespace: string; close: () => void }) {
  const me = useMe();
  const [name, setName] = useState("");
  const [group, setGroup] = useState(me.suggestGroup(namespace, "services"));
  const [kind, setKind] = useState<"ephemeral" | "persistent">("ephemeral");
  const { fields, paramsOver } = useSettings(DEFAULTS);
  async function submit() {
    const key = { namespace, group: group.trim(), name: name.trim() };
    await api.post(SERVICE_PATH, {
      ...serviceParams(key),
      ...paramsOver(DEFAULTS),
      ephemeral: kind === "ephemeral",
    });
    toast.success(t.serviceCreated(key.name));
    navigate(serviceUrl(key));
  }
  return (
    <FormDialog
      namespaces={[namespace]}
      title={t.createServiceIn(me.namespaceName(namespace))}
      submitLabel={common.create}
      onSubmit={submit}
      onClose={close}
    >
      <div class="grid-2">
        <TextField
          label={t.serviceName}
          required
          pattern=".*\S.*"
          value={name}
          onChange={setName}
        />
        <TextField
          label={common.group}
          required
          pattern=".*\S.*"
          value={group}
          onChange={setGroup}
        />
      </div>
      <SelectField
        label={t.instanceType}
        hint={t.instanceTypeHints[kind]}
        value={kind}
        options={[
          { value: "ephemeral", label: t.ephemeral },
          { value: "persistent", label: t.persistent },
        ]}
        onChange={setKind}
      />
      {fields}
    </FormDialog>
  );
}

function EditDialog({
  service,
  opened,
  close,
}: {
  service: ResourceKey;
  opened: Service;
  close: () => void;
}) {
  const { fields, paramsOver } = useSettings(opened);
  async function submit() {
    await api.put(SERVICE_PATH, {
      ...serviceParams(service),
      ...paramsOver(await getService(service)),
    });
    toast.success(t.serviceSaved);
    refreshAll();
  }
  return (
    <FormDialog
      title={t.editNamed(service.name)}
      namespaces={[service.namespace]}
      onSubmit={submit}
      onClose={close}
    >
      {fields}
    </FormDialog>
  );
}

export const createService = (namespace: string) =>
  openDialog((close) => <CreateDialog namespace={namespace} close={close} />);

export async function editService(service: ResourceKey): Promise<void> {
  const opened = await getService(service);
  void openDialog((close) => <EditDialog service={service} opened={opened} close={close} />);
}

function Location({ service }: { service: ResourceKey }) {
  return <p class="muted">{t.location(useMe().namespaceName(service.namespace), service.group)}</p>;
}

export async function deleteService(service: ResourceKey): Promise<void> {
  const [{ counts }, delivery] = await Promise.all([
    listInstances(service, { pageSize: 1 }),
    getDelivery(service),
  ]);
  if (counts.all > 0) {
    return openDialog((close) => (
      <Dialog
        title={t.cannotDelete(service.name)}
        onClose={close}
        footer={<Button onClick={close}>{common.cancel}</Button>}
      >
        <p>{t.hasInstances(counts.all)}</p>
      </Dialog>
    ));
  }
  const deleted = await confirm({
    title: t.deleteNamed(service.name),
    namespaces: [service.namespace],
    reach: (
      <>
        <Location service={service} />
        <p>{t.deleteReach(delivery.total)}</p>
      </>
    ),
    action: common.delete,
    danger: true,
    run: () => api.delete(SERVICE_PATH, serviceParams(service)),
  });
  if (!deleted) return;
  toast.success(t.serviceDeleted(service.name));
  const list = listUrl(service.namespace, "services");
  if (location.hash.startsWith(`${list}/`)) navigate(list);
  else refreshAll();
}
