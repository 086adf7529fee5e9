import { Fragment } from "preact";
import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import type { DrainDelivery, DrainedInstance, DrainReport } from "@/lib/messages";
import { refreshAll, useQuery } from "@/lib/query";
import { useMe } from "@/lib/session";
import {
  Alert,
  Async,
  Checkbox,
  Dialog,
  FormDialog,
  Name,
  openDialog,
  SelectField,
  toast,
} from "@/ui";
import { ReasonList } from "../reasons/ReasonText";
import { addressOf } from "../naming/api";
import { t as namingTexts } from "../naming/texts";
import { joinQualified } from "../reasons/qualified";
import { type Address, PATH, type ProcessAddresses, useDrains } from "./api";
import { PermissionNote } from "./PermissionNote";
import { t } from "./texts";

const LISTED_INSTANCES = 10;
const WAIT_SECONDS = 10;
const TIMEOUT_MS = 40_000;

interface Props {
  addresses: Address[];
  close: () => void;
}

const namespacesOf = (instances: DrainedInstance[] = []) => [
  ...new Set(instances.map(({ namespaceId }) => namespaceId)),
];

/** A choice between the addresses and their hosts, in which the hosts may be preferred or required. */
function useScope(addresses: Address[], hosts: "offered" | "preferred" | "required") {
  const scopes = new Map<string, { ip: string; port?: number }>();
  for (const { ip, port } of hosts === "required" ? [] : addresses) {
    if (port !== null) scopes.set(addressOf({ ip, port }), { ip, port });
  }
  // A client with several ports is drained as a whole by default.
  const preselected = scopes.size > 1 || hosts === "preferred" ? scopes.size : 0;
  for (const { ip } of addresses) scopes.set(t.allPorts(ip), { ip });

  const options = [...scopes.keys()].map((value) => ({ value, label: value }));
  const [chosen, setChosen] = useState<string[]>([]);
  const name = chosen.find((it) => scopes.has(it)) ?? options[preselected]?.value ?? "";
  // A chosen port falls back to its own host.
  const setName = (value: string) => setChosen([value, t.allPorts(scopes.get(value)?.ip ?? "")]);
  const field = (
    <SelectField label={namingTexts.address} value={name} options={options} onChange={setName} />
  );
  return { name, scope: scopes.get(name) ?? { ip: "" }, field };
}

function Instances({ instances }: Pick<DrainReport, "instances">) {
  const rest = instances.length - LISTED_INSTANCES;
  return (
    <ul>
      {instances.slice(0, LISTED_INSTANCES).map((instance, index) => (
        <li key={index}>
          <Name>{instance.serviceName}</Name> <span class="mono muted">{addressOf(instance)}</span>
        </li>
      ))}
      {rest > 0 && <li>{namingTexts.andMore(rest)}</li>}
    </ul>
  );
}

function Delivery({
  verdict,
  acknowledged,
  subscriptions,
  unknown,
  codedUnknown,
  unconfirmed,
}: DrainDelivery) {
  const me = useMe();
  return (
    <>
      {verdict !== "yes" && (
        <Alert tone="warning" title={t.notConfirmed}>
          <ReasonList reasons={codedUnknown} texts={unknown} />
        </Alert>
      )}
      <p>{t.acknowledged(acknowledged, subscriptions)}</p>
      {unconfirmed.map(({ kind, name, seconds, disconnected }) => (
        <p key={[kind, name, disconnected].join()}>
          {disconnected ? t.disconnected : t.kinds[kind]}{" "}
          <Name>{kind === "watcher" ? joinQualified([name], me) : name}</Name>{" "}
          {seconds !== null && t.mayNeed(seconds)}
        </p>
      ))}
    </>
  );
}

function Restriction({ restriction }: Pick<DrainReport, "restriction">) {
  if (!restriction) return null;
  return (
    <Alert tone="warning" title={t.restricted}>
      {t.restrictions[restriction]}
    </Alert>
  );
}

interface PreviewProps extends Pick<DrainReport, "instances" | "denied" | "emptied"> {
  force: boolean;
  onForce: (force: boolean) => void;
}

function Preview({ instances, denied, emptied, force, onForce }: PreviewProps) {
  const me = useMe();
  return (
    <>
      <p>{t.reach}</p>
      <Instances instances={instances} />
      {denied.length > 0 && <Alert tone="warning">{t.denied(joinQualified(denied, me))}</Alert>}
      {emptied.length > 0 && (
        <>
          <Alert tone="danger" title={namingTexts.noneRemaining}>
            {joinQualified(emptied, me)}
          </Alert>
          <Checkbox label={t.force} checked={force} onChange={onForce} />
        </>
      )}
    </>
  );
}

function DrainDialog({ addresses, close }: Props) {
  const [maintenance, setMaintenance] = useState(false);
  const { name, scope, field } = useScope(addresses, maintenance ? "required" : "offered");
  const [forcedName, setForcedName] = useState("");
  const [report, setReport] = useState<DrainReport | null>(null);
  const preview = useQuery(
    async (signal) => ({
      name,
      ...(await api.post(PATH, { ...scope, dryRun: true }, { signal })),
    }),
    [name],
  );
  const force = forcedName === name;

  async function submit() {
    const values = {
      ...scope,
      maintenance,
      stopping: !maintenance,
      force,
      waitSeconds: WAIT_SECONDS,
    };
    const request = api.post(PATH, values, { timeoutMs: TIMEOUT_MS });
    setReport(await request.finally(refreshAll));
    return false;
  }

  if (report?.delivery) {
    return (
      <Dialog title={`${namingTexts.drained} ${name}`} onClose={close}>
        <Restriction {...report} />
        <Delivery {...report.delivery} />
        <p class="muted">{t.caches}</p>
        {!maintenance && <p>{t.beforeStop}</p>}
      </Dialog>
    );
  }
  return (
    <FormDialog
      danger
      title={namingTexts.drain}
      namespaces={namespacesOf(preview.data?.instances)}
      submitLabel={namingTexts.drain}
      submitDisabled={preview.data?.name !== name || (preview.data.emptied.length > 0 && !force)}
      onSubmit={submit}
      onClose={close}
    >
      {field}
      <Async query={preview}>
        {(data) => (
          <Preview {...data} force={force} onForce={(on) => setForcedName(on ? name : "")} />
        )}
      </Async>
      {!maintenance && <p>{t.beforeStop}</p>}
      <Checkbox
        label={t.maintenance}
        hint={t.maintenanceHint}
        checked={maintenance}
        onChange={setMaintenance}
      />
    </FormDialog>
  );
}

/** A request takes one port or the whole host, so this sends one for each address. */
function ProcessDrainDialog({
  namespaceId,
  addresses,
  close,
}: ProcessAddresses & Pick<Props, "close">) {
  const name = addresses.map(addressOf).join(", ");
  const [force, setForce] = useState(false);
  const [deliveries, setDeliveries] = useState<[string, DrainDelivery][] | null>(null);
  const preview = useQuery(
    async (signal) => {
      const reports = await Promise.all(
        addresses.map((address) =>
          api.post(PATH, { ...address, namespaceId, dryRun: true }, { signal }),
        ),
      );
      return {
        instances: reports.flatMap(({ instances }) => instances),
        denied: [...new Set(reports.flatMap(({ denied }) => denied))],
        emptied: [...new Set(reports.flatMap(({ emptied }) => emptied))],
      };
    },
    [name],
  );

  async function submit() {
    const values = { namespaceId, stopping: true, force, waitSeconds: WAIT_SECONDS };
    const results: [string, DrainDelivery][] = [];
    // One after another, so that the server notices if they together empty a service.
    for (const address of addresses) {
      const request = api.post(PATH, { ...address, ...values }, { timeoutMs: TIMEOUT_MS });
      const { delivery } = await request.finally(refreshAll);
      if (delivery) results.push([addressOf(address), delivery]);
    }
    setDeliveries(results);
    return false;
  }

  if (deliveries) {
    return (
      <Dialog title={`${namingTexts.drained} ${name}`} onClose={close}>
        {deliveries.map(([address, delivery]) => (
          <Fragment key={address}>
            {deliveries.length > 1 && <p class="mono">{address}</p>}
            <Delivery {...delivery} />
          </Fragment>
        ))}
        <p class="muted">{t.caches}</p>
        <p>{t.beforeStop}</p>
      </Dialog>
    );
  }
  return (
    <FormDialog
      danger
      title={`${namingTexts.drain} ${name}`}
      namespaces={[namespaceId]}
      submitLabel={namingTexts.drain}
      submitDisabled={!preview.data || (preview.data.emptied.length > 0 && !force)}
      onSubmit={submit}
      onClose={close}
    >
      <Async query={preview}>
        {(data) => <Preview {...data} force={force} onForce={setForce} />}
      </Async>
      <PermissionNote namespace={namespaceId} />
      <p>{t.beforeStop}</p>
    </FormDialog>
  );
}

function UndrainDialog({ addresses, close }: Props) {
  const me = useMe();
  const drains = useDrains().data;
  const hosts = (drains?.hosts ?? []).filter(({ ip }) => ip === addresses[0]?.ip);
  const isWholeHost = hosts.some(({ port }) => port === null);
  const { scope, field } = useScope(addresses, isWholeHost ? "preferred" : "offered");
  const instances = (drains?.instances ?? []).filter(
    ({ ip, port }) => ip === scope.ip && port === (scope.port ?? port),
  );

  async function submit() {
    const { denied } = await api.delete(PATH, { ...scope });
    if (denied.length > 0) toast.error(new Error(t.denied(joinQualified(denied, me))));
    else toast.success(t.ended);
    refreshAll();
  }

  return (
    <FormDialog
      title={namingTexts.undrain}
      namespaces={namespacesOf(instances)}
      submitLabel={namingTexts.undrain}
      submitDisabled={!drains}
      onSubmit={submit}
      onClose={close}
    >
      {field}
      {hosts.length > 0 && <p>{t.hostEnds}</p>}
      <Instances instances={instances} />
    </FormDialog>
  );
}

export const openDrain = (addresses: Address[]) =>
  openDialog((close) => <DrainDialog addresses={addresses} close={close} />);

export const openProcessDrain = (process: ProcessAddresses) =>
  openDialog((close) => <ProcessDrainDialog {...process} close={close} />);

export const openUndrain = (address: Address) =>
  openDialog((close) => <UndrainDialog addresses={[address]} close={close} />);
