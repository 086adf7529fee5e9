// Changes of one or several instances. Each sends only the fields that it changes.

import { useState } from "preact/hooks";
import type { ServiceSources } from "@/lib/messages";
import { refreshAll } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { common } from "@/lib/texts";
import { Alert, Button, confirm, Dialog, FormDialog, openDialog, TextField, toast } from "@/ui";
import { useSourceName } from "../sharing/parts";
import { t as sharingTexts } from "../sharing/texts";
import {
  addressOf,
  type Counts,
  type Instance,
  instanceKey,
  listInstances,
  patchInstances,
} from "./api";
import { diffMetadata, MetadataEditor, MetadataList, newEntry, toEntries } from "./metadata";
import { t } from "./texts";

const LISTED_ADDRESSES = 8;
const MAX_WEIGHT = 10_000;

export interface Target {
  service: ResourceKey;
  instances: Instance[];
  /** Of the whole service. */
  counts: Counts;
  subscribers: number;
  sources: ServiceSources | null | undefined;
}

const only = ({ instances }: Target) => (instances.length === 1 ? instances[0] : undefined);

function nameOf(target: Target): string {
  const instance = only(target);
  return instance ? addressOf(instance) : t.instanceCount(target.instances.length);
}

/** How many available instances are not among the target's. */
const othersAvailable = ({ counts, instances }: Target) =>
  counts.available -
  instances.filter(({ healthy, enabled, weight }) => healthy && enabled && weight > 0).length;

function Addresses({ instances }: Target) {
  if (instances.length === 1) return null;
  const rest = instances.length - LISTED_ADDRESSES;
  return (
    <p class="muted">
      <span class="mono">{instances.slice(0, LISTED_ADDRESSES).map(addressOf).join(", ")}</span>
      {rest > 0 && ` ${t.andMore(rest)}`}
    </p>
  );
}

/** Where calls go once the target's instances receive none. */
function TrafficWarning(target: Target) {
  const nameOf = useSourceName();
  const { service, sources } = target;
  const remaining = othersAvailable(target);
  const source =
    remaining < (sources?.minAvailable ?? 1) &&
    sources?.sources.find(({ availableCount }) => availableCount > 0);
  return (
    <>
      {source ? (
        <Alert tone="warning">{sharingTexts.callsGoTo(nameOf(source))}</Alert>
      ) : (
        remaining <= 0 && (
          <Alert tone="danger" title={t.noneRemaining}>
            {t.noneRemainingHint}
          </Alert>
        )
      )}
      {sources && sources.dependentCount > 0 && (
        <Alert tone="warning">
          {sharingTexts.affectsDependents(service.name, sources.dependentCount)}
        </Alert>
      )}
    </>
  );
}

export async function enable(target: Target): Promise<void> {
  await patchInstances(target.service, target.instances, { enabled: true });
  toast.success(t.wasEnabled(nameOf(target)));
  refreshAll();
}

export async function disable(target: Target): Promise<void> {
  const remaining = othersAvailable(target);
  const done = await confirm({
    title: t.disableNamed(nameOf(target)),
    reach: (
      <>
        <Addresses {...target} />
        <p>{t.disableReach(target.service.name, target.subscribers)}</p>
        {remaining > 0 && <p>{t.remaining(remaining)}</p>}
        <TrafficWarning {...target} />
      </>
    ),
    action: t.disable,
    danger: true,
    run: () => patchInstances(target.service, target.instances, { enabled: false }),
  });
  if (!done) return;
  toast.success(t.wasDisabled(nameOf(target)));
  refreshAll();
}

function WeightDialog({ target, close }: { target: Target; close: () => void }) {
  const weights = new Set(target.instances.map(({ weight }) => String(weight)));
  const [weight, setWeight] = useState(weights.size === 1 ? [...weights].join() : "");
  const isZero = weight !== "" && Number(weight) === 0;
  const isDubbo = target.instances.some(({ metadata }) =>
    Object.keys(metadata ?? {}).some((key) => /^dubbo(\.|$)/.test(key)),
  );
  async function submit() {
    await patchInstances(target.service, target.instances, { weight });
    toast.success(t.weightSaved);
    refreshAll();
  }
  return (
    <FormDialog
      title={t.weightOf(nameOf(target))}
      danger={isZero}
      onSubmit={submit}
      onClose={close}
    >
      <Addresses {...target} />
      <TextField
        label={t.weight}
        hint={t.weightHint(target.subscribers)}
        type="number"
        required
        min={0}
        max={MAX_WEIGHT}
        step="any"
        value={weight}
        onChange={setWeight}
      />
      {isZero && <TrafficWarning {...target} />}
      {isDubbo && <Alert>{t.dubboWeight}</Alert>}
    </FormDialog>
  );
}

export const setWeight = (target: Target): void =>
  void openDialog((close) => <WeightDialog target={target} close={close} />);

/** The removed keys that an instance still has, because its client registered them. */
async function remainingKeys(service: ResourceKey, instance: Instance, removed: string[]) {
  const filter = {
    text: `${instance.ip}:${instance.port}`,
    clusterName: instance.clusterName,
    pageSize: 500,
  };
  const { rows } = await listInstances(service, filter);
  const metadata = rows.find((row) => instanceKey(row) === instanceKey(instance))?.metadata ?? {};
  return removed.filter((key) => Object.hasOwn(metadata, key));
}

function MetadataDialog({ target, close }: { target: Target; close: () => void }) {
  const instance = only(target);
  const opened = instance?.metadata ?? null;
  const [entries, setEntries] = useState(() => {
    const existing = toEntries(opened);
    return existing.length > 0 ? existing : [newEntry()];
  });
  async function submit() {
    const { set, removed } = diffMetadata(opened, entries);
    if (set.length + removed.length === 0) return;
    await patchInstances(target.service, target.instances, {
      metadata: set.length > 0 ? JSON.stringify(Object.fromEntries(set)) : null,
      removeMetadata: removed.length > 0 ? JSON.stringify(removed) : null,
    });
    refreshAll();
    const kept =
      instance && removed.length > 0 ? await remainingKeys(target.service, instance, removed) : [];
    if (kept.length > 0) toast.error(new Error(t.keysKept(kept.join(", "))));
    else toast.success(t.metadataSaved);
  }
  return (
    <FormDialog wide title={t.metadataOf(nameOf(target))} onSubmit={submit} onClose={close}>
      <Addresses {...target} />
      <p class="muted">{instance ? t.metadataHint : t.bulkMetadataHint}</p>
      <MetadataEditor entries={entries} onChange={setEntries} />
    </FormDialog>
  );
}

export const editMetadata = (target: Target): void =>
  void openDialog((close) => <MetadataDialog target={target} close={close} />);

/** `editable` is false for a user who may only read. */
export function showMetadata(instance: Instance, editable: Target | false): void {
  void openDialog((close) => {
    const edit = (target: Target) => {
      close();
      editMetadata(target);
    };
    return (
      <Dialog
        wide
        title={t.metadataOf(addressOf(instance))}
        onClose={close}
        footer={editable && <Button onClick={() => edit(editable)}>{common.edit}</Button>}
      >
        <MetadataList metadata={instance.metadata} />
      </Dialog>
    );
  });
}
