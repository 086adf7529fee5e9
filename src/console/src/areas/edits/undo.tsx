// What operators have changed in instances, and how to undo it.

import type { ComponentChildren } from "preact";
import { api } from "@/lib/api";
import type { OperatorEdit } from "@/lib/messages";
import { refreshAll } from "@/lib/query";
import type { Me } from "@/lib/session";
import { confirm, toast } from "@/ui";
import { undrain } from "../drains/api";
import { t as drainTexts } from "../drains/texts";
import { addressOf, serviceParams } from "../naming/api";
import { t as namingTexts } from "../naming/texts";
import { t } from "./texts";

export const keysOf = ({ namespaceId, names }: OperatorEdit) =>
  names.map(({ groupName, name }) => ({ namespace: namespaceId, group: groupName, name }));

export const addressLabel = ({ ip, port }: OperatorEdit) =>
  port === null ? drainTexts.allPorts(ip) : addressOf({ ip, port });

export function describe(edit: OperatorEdit): string {
  return {
    disabled: namingTexts.disabled,
    weight: t.weight(edit.weight ?? 0, edit.registeredWeight ?? 0),
    metadata: edit.hiddenMetadata.map((it) => t.hides(it.key, it.served, it.registered)).join("; "),
    drain: namingTexts.drained,
    maintenance: t.maintenance,
    "gray-release": t.gray(edit.grayName ?? ""),
  }[edit.kind];
}

export function mayUndo(me: Me, edit: OperatorEdit): boolean {
  const everything = { namespace: edit.namespaceId || "*", group: "*", name: "*" };
  const keys = edit.names.length > 0 ? keysOf(edit) : [everything];
  return keys.every((key) => me.canWrite(key, "services"));
}

function undoingValues({ kind, hiddenMetadata }: OperatorEdit) {
  if (kind === "disabled") return { enabled: true };
  if (kind === "weight") return { reset: "weight" };
  return { removeMetadata: JSON.stringify(hiddenMetadata.map(({ key }) => key)) };
}

async function reset(edits: OperatorEdit[]) {
  for (const edit of edits) {
    const { ip, port, clusterName } = edit;
    const values = {
      instances: JSON.stringify([{ ip, port, clusterName }]),
      ...undoingValues(edit),
    };
    for (const key of keysOf(edit))
      await api.put("console/nacre/instances", { ...serviceParams(key), ...values });
  }
}

export const isDrain = ({ kind }: OperatorEdit) => kind === "drain" || kind === "maintenance";

export const undo = (edit: OperatorEdit) =>
  isDrain(edit) ? undrain({ ip: edit.ip, port: edit.port }) : undoEdits([edit]);

/** Undoes edits other than drains. The dialog ends with `note`. */
export async function undoEdits(edits: OperatorEdit[], note?: ComponentChildren): Promise<void> {
  const name = [...new Set(edits.map(addressLabel))].join(", ");
  const done = await confirm({
    title: t.undoNamed(name),
    namespaces: [...new Set(edits.map(({ namespaceId }) => namespaceId))],
    reach: (
      <>
        <ul>
          {[...new Set(edits.map(describe))].map((text) => (
            <li key={text}>{text}</li>
          ))}
        </ul>
        <p>{t.undoHint}</p>
        {note}
      </>
    ),
    action: t.undo,
    run: () => reset(edits).finally(refreshAll),
  });
  if (done) toast.success(t.undone(name));
}
