// The menus of a resource and of its versions. Whatever changes what clients get is confirmed.

import { refreshAll } from "@/lib/query";
import { navigate } from "@/lib/router";
import { common } from "@/lib/texts";
import { type MenuItem, confirm, toast } from "@/ui";
import { download } from "../configs/transfer/download";
import { editLabels, upload } from "./dialogs";
import { type Resource, type Target, type Version, kindUrl, requests } from "./model";
import { t } from "./texts";

type Items = (MenuItem | false | undefined)[];

interface Change {
  label: string;
  subject: string;
  reach: string;
  request: (send: ReturnType<typeof requests>) => Promise<unknown>;
  danger?: boolean;
  /** The resource no longer exists afterwards. */
  isFinal?: boolean;
}

function confirmed(target: Target, { label, subject, reach, request, danger, isFinal }: Change) {
  const run = async () => {
    await request(requests(target));
    toast.success(isFinal ? t.deleted(target.name) : t.saved(subject));
    if (isFinal) navigate(kindUrl(target.namespace, target.kind));
    else refreshAll();
  };
  const typeToConfirm = isFinal ? target.name : undefined;
  const title = t.confirmTitle(label, subject);
  return {
    label,
    danger,
    onSelect: () => confirm({ title, reach, action: label, danger, typeToConfirm, run }),
  };
}

export function resourceActions(target: Target, resource: Resource): Items {
  const { kind, namespace, name: subject } = target;
  const scope = resource.scope === "PRIVATE" ? "PUBLIC" : "PRIVATE";
  const enabled = resource.enable === false;
  return [
    kind.hasArchive && { label: t.upload, onSelect: () => upload(kind, namespace) },
    kind.hasLifecycle && { label: t.editLabels, onSelect: () => editLabels(target, resource) },
    kind.hasLifecycle &&
      confirmed(target, {
        ...t.toScope[scope],
        subject,
        request: (send) => send.put("/scope", { scope }),
      }),
    kind.hasLifecycle &&
      confirmed(target, {
        ...(enabled ? t.enable : t.disable),
        subject,
        request: (send) => send.put("/status", { enabled }),
      }),
    confirmed(target, {
      label: common.delete,
      reach: t.deleteReach(resource.versions.length),
      subject,
      request: (send) => send.delete(""),
      danger: true,
      isFinal: true,
    }),
  ];
}

export function versionActions(
  target: Target,
  resource: Resource,
  { version, status }: Version,
  canWrite: boolean,
): Items {
  const subject = `${target.name} ${version}`;
  const transition = (name: keyof typeof t.transitions) =>
    confirmed(target, {
      ...t.transitions[name],
      subject,
      request: (send) => send.post(`/${name}`, { version }),
      danger: name === "offline",
    });
  const remove = (path: "" | "/draft") =>
    confirmed(target, {
      label: common.delete,
      reach: t.deleteVersionReach,
      subject,
      request: (send) => send.delete(path, { version }),
      danger: true,
      isFinal: resource.versions.length === 1,
    });
  const save = async () =>
    download(
      `${target.name}-${version}.zip`,
      await requests(target).file("/version/download", { version }),
    );
  const changes = target.kind.hasLifecycle
    ? {
        draft: [transition("submit"), remove("/draft")],
        reviewing: [],
        reviewed: [transition("submit")],
        online: [transition("offline")],
        offline: [transition("online")],
      }[status]
    : [remove("")];
  return [
    target.kind.id === "skills" && { label: t.download, onSelect: save },
    ...(canWrite ? changes : []),
  ];
}
