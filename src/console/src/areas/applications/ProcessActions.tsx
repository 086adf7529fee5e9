import { api } from "@/lib/api";
import type {
  Application,
  ApplicationProcess,
  OperatorEdit,
  OperatorEditKind,
  ProcessEndpoint,
} from "@/lib/messages";
import { refreshAll } from "@/lib/query";
import { type Me, useMe } from "@/lib/session";
import { Alert, Button, confirm, toast } from "@/ui";
import { setClientEnabled } from "../clients/api";
import { t as clientTexts } from "../clients/texts";
import { drainProcess, PATH as DRAIN_PATH } from "../drains/api";
import { PermissionNote } from "../drains/PermissionNote";
import { t as drainTexts } from "../drains/texts";
import { t as editTexts } from "../edits/texts";
import { isDrain, mayUndo, undoEdits } from "../edits/undo";
import { t as namingTexts } from "../naming/texts";
import { joinQualified } from "../reasons/qualified";
import { t } from "./texts";

interface Target {
  application: Application;
  /** The addresses of one process. */
  endpoints: ProcessEndpoint[];
}

const nameOf = ({ endpoints }: Target) => endpoints.map(({ address }) => address).join(", ");

function parse({ address }: ProcessEndpoint) {
  const colon = address.lastIndexOf(":");
  return {
    ip: address.slice(0, colon).replace(/^\[|\]$/g, ""),
    port: Number(address.slice(colon + 1)),
  };
}

async function disableClients(endpoints: ProcessEndpoint[]) {
  // A client without a connection is named after its address.
  const ids = new Set(endpoints.map(({ clientId, address }) => clientId ?? `${address}#true`));
  for (const id of ids) {
    const { refused } = await setClientEnabled(id, false);
    if (refused.length > 0)
      throw new Error(clientTexts.denied(refused.map(({ serviceName }) => serviceName).join(", ")));
  }
}

async function disable(target: Target) {
  const { application, endpoints } = target;
  const others = application.processes
    .flatMap((it) => it.endpoints)
    .filter((it) => !endpoints.includes(it));
  const done = await confirm({
    title: namingTexts.disableNamed(nameOf(target)),
    reach: (
      <>
        <p>{t.disableReach}</p>
        <PermissionNote namespace={application.namespaceId} />
        {!others.some(({ state }) => state === "available") && (
          <Alert tone="danger" title={namingTexts.noneRemaining}>
            {namingTexts.noneRemainingHint}
          </Alert>
        )}
      </>
    ),
    action: namingTexts.disable,
    danger: true,
    run: () => disableClients(endpoints).finally(refreshAll),
  });
  if (done) toast.success(namingTexts.wasDisabled(nameOf(target)));
}

/** A drain must end before other edits can be undone. */
const UNDO_ORDER: OperatorEditKind[] = ["drain", "maintenance", "disabled", "weight"];

/** The maintenance of a whole host does not cover a port that has been undrained. */
function covers(edit: OperatorEdit, endpoint: ProcessEndpoint) {
  const { ip, port } = parse(endpoint);
  return edit.ip === ip && (edit.port === null ? endpoint.state === "drained" : edit.port === port);
}

/** The edits that Undo takes next, which are of one kind. */
function nextEdits(me: Me, { application, endpoints }: Target) {
  const own = application.edits.rows.filter(
    (edit) => mayUndo(me, edit) && endpoints.some((it) => covers(edit, it)),
  );
  const next = UNDO_ORDER.find((kind) => own.some((edit) => edit.kind === kind));
  return own.filter(({ kind }) => kind === next);
}

async function endDrains(me: Me, { application: { namespaceId }, endpoints }: Target) {
  const skipped = new Set<string>();
  for (const address of endpoints.map(parse)) {
    const { denied } = await api.delete(DRAIN_PATH, { ...address, namespaceId });
    for (const name of denied) skipped.add(name);
  }
  if (skipped.size > 0) throw new Error(drainTexts.denied(joinQualified([...skipped], me)));
}

async function undo(me: Me, { application, endpoints }: Target, edits: OperatorEdit[]) {
  const note = <PermissionNote namespace={application.namespaceId} />;
  if (!edits.some(isDrain)) return undoEdits(edits, note);

  const drained = {
    application,
    endpoints: endpoints.filter((it) => edits.some((edit) => covers(edit, it))),
  };
  const done = await confirm({
    title: `${namingTexts.undrain} ${nameOf(drained)}`,
    namespaces: [application.namespaceId],
    reach: (
      <>
        <p>{t.undrainReach}</p>
        {edits.some(({ kind }) => kind === "maintenance") && <p>{drainTexts.hostEnds}</p>}
        {edits.some(({ port }) => port === null) && <p>{drainTexts.hostStays}</p>}
        {note}
      </>
    ),
    action: namingTexts.undrain,
    run: () => endDrains(me, drained).finally(refreshAll),
  });
  if (done) toast.success(drainTexts.ended);
}

function Actions({ isNamed, ...target }: Target & { isNamed: boolean }) {
  const me = useMe();
  const { application, endpoints } = target;
  const process = { namespaceId: application.namespaceId, addresses: endpoints.map(parse) };
  const edits = nextEdits(me, target);
  const mayWrite = application.services.some(({ namespaceId, groupName, serviceName }) =>
    me.canWrite({ namespace: namespaceId, group: groupName, name: serviceName }, "services"),
  );
  const isEnabled = endpoints.some(({ state }) => state !== "disabled" && state !== "drained");

  const button = (text: string, onClick: () => unknown) => (
    <Button small label={`${text} ${nameOf(target)}`} onClick={onClick}>
      {text}
    </Button>
  );
  return (
    <div class="nowrap">
      {isNamed && <span class="mono muted small">{nameOf(target)}</span>}{" "}
      {edits.length > 0 && button(editTexts.undo, () => undo(me, target, edits))}{" "}
      {mayWrite && isEnabled && button(namingTexts.disable, () => disable(target))}{" "}
      {mayWrite && isEnabled && button(namingTexts.drain, () => drainProcess(process))}
    </div>
  );
}

/** A row that stands for several processes has the actions once for each address. */
export function ProcessActions({
  application,
  process,
}: {
  application: Application;
  process: ApplicationProcess;
}) {
  const isMerged = process.count > 1;
  const groups = isMerged ? process.endpoints.map((it) => [it]) : [process.endpoints];
  return (
    <>
      {groups.map((endpoints, index) => (
        <Actions key={index} application={application} endpoints={endpoints} isNamed={isMerged} />
      ))}
    </>
  );
}
