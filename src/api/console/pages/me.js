// Who is logged in, and what he may do. Elements with `data-needs` are shown only to those who have
// that right (style.css); the server decides on each request.

import { get } from "./api.js";

const EVERYTHING = { services: "rw", configs: "rw" };
const NOTHING = { services: "", configs: "" };

let me = { administrator: true, loginsOn: false, namespaces: [] };
/** An administrator may look at the console as somebody else. */
let seenAs = null;

export async function loadMe() {
  me = await get("console/nacre/me", seenAs ? { username: seenAs } : {});
}

export const whoSees = () => seenAs;

export async function seeAs(username) {
  seenAs = username;
  await loadMe();
  dispatchEvent(new Event("nacre-seen-as"));
}

/** Whether `nacos.functionMode` leaves a module enabled. @param {"services" | "configs"} kind */
export const isEnabled = (kind) => me.functionMode !== (kind === "services" ? "config" : "naming");

/** The module that links to a namespace lead to. */
export const firstModule = () => (isEnabled("services") ? "services" : "configs");

export const isAdministrator = () => me.administrator;

/** Users with a well-known password. The server names them to administrators only. */
export const knownPasswords = () => me.knownPasswords ?? [];

/** The namespaces in which something may be read or written. */
export const namespaces = () => me.namespaces;

function rightsIn(namespace) {
  if (me.administrator) return EVERYTHING;
  return me.namespaces.find((one) => one.namespace === namespace) ?? NOTHING;
}

/** Who has a right in a part of a namespace only may try: the server decides. @param {"services" | "configs"} kind */
export function mayWrite(namespace, kind) {
  const rights = rightsIn(namespace);
  return rights[kind].includes("w") || Boolean(rights.some?.some(({ action }) => action.includes("w")));
}

/** Says on the page which rights are missing in a namespace. */
export function markRights(namespace) {
  const lacks = ["services", "configs"].filter((kind) => !isEnabled(kind) || !mayWrite(namespace, kind));
  if (!me.administrator) lacks.push("administrator");
  document.body.dataset.lacks = lacks.join(" ");
  return lacks;
}
