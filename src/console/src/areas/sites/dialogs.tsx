import { useState } from "preact/hooks";
import { splitList } from "@/lib/format";
import type { DisabledInstance, Mirror, MirrorStatus, Site } from "@/lib/messages";
import { refreshAll } from "@/lib/query";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  Dialog,
  FormDialog,
  SelectField,
  TextAreaField,
  TextField,
  confirm,
  openDialog,
  toast,
} from "@/ui";
import { joinQualified } from "../reasons/qualified";
import { allows } from "../sharing/api";
import { useConsumers } from "../sharing/dialogs";
import { sendEdit } from "../sharing/risk";
import {
  type PendingAction,
  applyPending,
  deleteMirror,
  deleteSite,
  namespaceOfLink,
  originOf,
  putMirror,
  putSite,
  setInstanceEnabled,
} from "./api";
import { PendingTable, StateReason } from "./status";
import { t } from "./texts";

// The server's limits.
const NAME_LENGTH_MAX = 64;
const DELAY_SECONDS_MAX = 7 * 86_400;

const MIB = 1 << 20;

type Trust = keyof typeof t.trusts;

interface DialogProps<T> {
  sites: Site[];
  existing?: T;
  close: () => void;
}

/** The state of a form's text fields, and a function that returns the properties of one. */
function useFields<T extends Record<string, string>>(initial: T) {
  const [values, setValues] = useState(initial);
  const bind = <K extends keyof T>(field: K) => ({
    value: values[field],
    onChange: (value: string) => setValues((old) => ({ ...old, [field]: value })),
  });
  return [values, bind] as const;
}

async function save(request: Promise<unknown>) {
  await request.finally(refreshAll);
  toast.success(t.saved);
}

function SiteDialog({ sites, existing, close }: DialogProps<Site>) {
  const [form, bind] = useFields({
    name: existing?.name ?? "",
    servers: existing?.servers.join("\n") ?? "",
    ca: "",
    token: "",
  });
  const [trust, setTrust] = useState<Trust>(existing?.hasCa ? "saved" : "system");
  const trusts: Trust[] = existing?.hasCa ? ["saved", "new", "system"] : ["system", "new"];
  const name = form.name.trim();
  // The same request would change the existing site.
  const isTaken = !existing && sites.some((site) => site.name === name);
  const submit = () =>
    save(
      putSite(name, {
        servers: splitList(form.servers),
        ca: trust === trusts[0] ? undefined : trust === "new" ? form.ca : "",
        token: form.token.trim() || undefined,
      }),
    );
  return (
    <FormDialog
      title={existing ? t.editSite(name) : t.addSite}
      submitDisabled={isTaken}
      onSubmit={submit}
      onClose={close}
    >
      {!existing && (
        <TextField
          required
          maxLength={NAME_LENGTH_MAX}
          label={common.name}
          error={isTaken && t.siteExists}
          {...bind("name")}
        />
      )}
      <TextAreaField required mono label={t.servers} hint={t.serversHint} {...bind("servers")} />
      <SelectField
        label={t.trust}
        options={trusts.map((value) => ({ value, label: t.trusts[value] }))}
        value={trust}
        onChange={setTrust}
      />
      {trust === "new" && <TextAreaField required mono label={t.ca} {...bind("ca")} />}
      <TextField
        type="password"
        autocomplete="new-password"
        required={!existing}
        label={t.token}
        hint={existing ? t.keepTokenHint : t.tokenHint}
        {...bind("token")}
      />
      <p class="muted small">{t.siteIsChecked}</p>
    </FormDialog>
  );
}

/** Parses `remote=local` pairs; `null` if one is malformed or repeats a name. */
function parseClusterNames(text: string): Record<string, string> | null {
  const pairs = splitList(text.replace(/\s*=\s*/g, "=")).map((pair) => pair.split("="));
  if (!pairs.every((pair) => pair.length === 2 && pair.every(Boolean))) return null;

  const names = Object.fromEntries(pairs);
  return Object.keys(names).length === pairs.length ? names : null;
}

const mirrorFields = (sites: Site[], mirror?: Mirror) => ({
  site: mirror?.site ?? sites[0]?.name ?? "",
  source: mirror?.sourceNamespaceId ?? "",
  id: mirror?.namespaceId ?? "",
  delay: String(mirror?.delaySeconds ?? 0),
  quota: mirror ? String(mirror.quotaBytes / MIB) : "",
  clusters: Object.entries(mirror?.clusterNames ?? {})
    .map((pair) => pair.join("="))
    .join(", "),
});

interface FieldsProps {
  bind: (field: keyof ReturnType<typeof mirrorFields>) => {
    value: string;
    onChange: (value: string) => void;
  };
  isEdit: boolean;
}

const NameFields = ({
  bind,
  isEdit,
  sites,
  defaultId,
  isTaken,
}: FieldsProps & { sites: Site[]; defaultId: string; isTaken: boolean }) => (
  <div class="config-fields">
    <SelectField
      label={t.site}
      options={sites.map(({ name }) => ({ value: name, label: name }))}
      disabled={isEdit}
      {...bind("site")}
    />
    <TextField required mono label={t.source} readOnly={isEdit} {...bind("source")} />
    <TextField
      mono
      maxLength={NAME_LENGTH_MAX}
      label={t.localId}
      placeholder={defaultId}
      hint={!isEdit && t.localIdHint}
      error={isTaken && t.namespaceExists}
      readOnly={isEdit}
      {...bind("id")}
    />
  </div>
);

const OptionFields = ({ bind, isEdit }: FieldsProps) => (
  <div class="config-fields">
    <TextField
      required
      type="number"
      min={0}
      max={DELAY_SECONDS_MAX}
      label={t.delaySeconds}
      hint={t.delayHint}
      {...bind("delay")}
    />
    <TextField
      type="number"
      min={0}
      step="any"
      required={isEdit}
      label={t.quota}
      hint={t.quotaHint}
      {...bind("quota")}
    />
    <TextField
      mono
      label={t.clusterNames}
      hint={t.clusterNamesHint}
      error={!parseClusterNames(bind("clusters").value) && t.clusterNamesHint}
      {...bind("clusters")}
    />
  </div>
);

function MirrorDialog({ sites, existing, close }: DialogProps<Mirror>) {
  const me = useMe();
  const [form, bind] = useFields(mirrorFields(sites, existing));
  const [consumers, consumerFields] = useConsumers(
    existing ?? { namespaceId: "", consumers: [] },
    t.consumersHint,
  );
  const lostLinks =
    existing?.links.filter((link) => !allows(consumers, namespaceOfLink(link))) ?? [];
  const clusterNames = parseClusterNames(form.clusters);
  const source = form.source.trim();
  const defaultId = source && `${form.site}-${source}`.replace(/[^\w-]/g, "-");
  const id = form.id.trim() || defaultId;
  // The same request would change an existing mirror.
  const isTaken = !existing && me.namespaces.some(({ namespace }) => namespace === id);
  const request = {
    site: form.site,
    sourceNamespaceId: source,
    consumers,
    delaySeconds: Number(form.delay),
    clusterNames,
    quotaBytes: form.quota ? Math.round(Number(form.quota) * MIB) : undefined,
  };
  const submit = () =>
    sendEdit((force) => save(putMirror(id, request, force)), lostLinks.length > 0);
  return (
    <FormDialog
      wide
      title={existing ? t.editMirror(id) : t.createMirror}
      submitLabel={existing ? common.save : common.create}
      submitDisabled={isTaken || !clusterNames}
      danger={lostLinks.length > 0}
      onSubmit={submit}
      onClose={close}
    >
      <NameFields bind={bind} isEdit={!!existing} {...{ sites, defaultId, isTaken }} />
      {consumerFields}
      {lostLinks.length > 0 && (
        <Alert tone="warning">{t.linksLoseMirror(lostLinks.join(", "))}</Alert>
      )}
      <OptionFields bind={bind} isEdit={!!existing} />
    </FormDialog>
  );
}

function DisableDialog({ mirror, close }: { mirror: string; close: () => void }) {
  const [form, bind] = useFields({ group: "DEFAULT_GROUP", service: "", ip: "", port: "" });
  const instance = {
    groupName: form.group.trim(),
    serviceName: form.service.trim(),
    ip: form.ip.trim(),
    port: Number(form.port),
  };
  return (
    <FormDialog
      danger
      title={t.disableInstance}
      namespaces={[mirror]}
      submitLabel={t.disable}
      onSubmit={() => save(setInstanceEnabled(mirror, instance, false))}
      onClose={close}
    >
      <p>{t.disableReach}</p>
      <TextField required mono label={common.group} {...bind("group")} />
      <TextField required mono label={t.service} {...bind("service")} />
      <TextField required mono label="IP" {...bind("ip")} />
      <TextField required type="number" min={0} max={65_535} label={t.port} {...bind("port")} />
    </FormDialog>
  );
}

export const disableInstance = (mirror: string): void =>
  void openDialog((close) => <DisableDialog mirror={mirror} close={close} />);

export const enableInstance = (mirror: string, instance: DisabledInstance) =>
  save(setInstanceEnabled(mirror, instance, true));

export const editSite = (sites: Site[], existing?: Site): void =>
  void openDialog((close) => <SiteDialog sites={sites} existing={existing} close={close} />);

export const editMirror = (sites: Site[], existing?: Mirror): void =>
  void openDialog((close) => <MirrorDialog sites={sites} existing={existing} close={close} />);

export function removeSite({ name }: Site, mirrors: Mirror[]): void {
  const using = mirrors.filter(({ site }) => site === name).map(({ namespaceId }) => namespaceId);
  if (using.length > 0) {
    void openDialog((close) => (
      <Dialog title={t.siteInUse(name)} onClose={close}>
        {t.deleteMirrorsFirst(using.join(", "))}
      </Dialog>
    ));
    return;
  }

  void confirm({
    title: t.removeSiteTitle(name),
    reach: t.removeSiteReach,
    action: t.remove,
    danger: true,
    run: () => deleteSite(name).finally(refreshAll),
  });
}

function AffectedLinks({ links }: Pick<Mirror, "links">) {
  const me = useMe();
  const names = joinQualified(links, me);
  return <Alert tone="warning">{t.linksLoseMirror(names)}</Alert>;
}

/** Forces the deletion only if the user was warned about links. */
export function removeMirror(mirror: Mirror): void {
  const { namespaceId, links } = mirror;
  const isUsed = links.length > 0;
  void confirm({
    title: t.deleteMirrorTitle(namespaceId),
    reach: (
      <>
        <p>{t.deleteMirrorReach(originOf(mirror))}</p>
        {isUsed && <AffectedLinks links={links} />}
      </>
    ),
    action: common.delete,
    danger: true,
    typeToConfirm: isUsed ? namespaceId : undefined,
    run: () => deleteMirror(namespaceId, isUsed).finally(refreshAll),
  });
}

/** Applies the changes of `status`, and no later ones. */
export const reviewPending = (action: PendingAction, status: MirrorStatus): void =>
  void openDialog((close) => (
    <FormDialog
      wide
      title={t.applyTitle[action]}
      namespaces={[status.namespaceId]}
      submitLabel={t.apply[action]}
      danger={status.pending.some((change) => change.action === "delete")}
      onSubmit={() => applyPending(action, status).finally(refreshAll)}
      onClose={close}
    >
      {action === "confirm" && (
        <Alert tone="warning">
          <StateReason {...status} />
        </Alert>
      )}
      <p>{t.applyReach[action]}</p>
      {status.pendingCount > 0 && (
        <div class="sites-pending" tabIndex={0}>
          <PendingTable {...status} />
        </div>
      )}
    </FormDialog>
  ));
