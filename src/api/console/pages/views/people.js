// Who may log in, and what each may do in which namespace.

import { get, post, put, remove } from "../api.js";
import { ask, button, h, say, table } from "../dom.js";
import { lookAgain } from "../address.js";
import { seeAs } from "../me.js";
import { t } from "../texts.js";

export const title = "people";
export const live = false;

const ALL = { search: "blur", pageNo: 1, pageSize: 500 };
const ADMINISTRATOR = "ROLE_ADMIN";

export async function load() {
  const [users, roles, permissions, server, namespaces] = await Promise.all([
    get("auth/user/list", ALL),
    get("auth/role/list", ALL),
    get("auth/permission/list", ALL),
    get("console/server/state"),
    get("console/core/namespace/list"),
  ]);
  return {
    users: users.pageItems.map(({ username }) => username),
    roles: roles.pageItems,
    permissions: permissions.pageItems,
    isOff: server.auth_enabled === "false",
    namespaces: namespaces.map(({ namespace, namespaceShowName }) => ({ id: namespace, name: namespaceShowName || namespace })),
  };
}

export function draw(all) {
  const { users, roles, permissions, isOff, namespaces } = all;
  const words = { r: t("read"), rw: t("read_write"), w: t("write") };
  const rolesOf = (name) => roles.filter(({ username }) => username === name).map(({ role }) => role);
  const isAdministrator = (name) => rolesOf(name).includes(ADMINISTRATOR);
  const may = (name) => {
    if (isAdministrator(name)) return t("everything");
    const own = permissions.filter(({ role }) => rolesOf(name).includes(role));
    return own.length ? own.map(({ resource, action }) => h("div", {}, `${placeOf(resource, namespaces)}: ${words[action] ?? action}`)) : t("no_rights");
  };
  const people = [
    { title: t("user"), is: "lead", cell: (name) => name },
    { title: t("permission"), cell: may },
    { title: t("role"), cell: (name) => rolesOf(name).filter((role) => role !== name).join(", ") },
    { title: "", cell: (name) => h(
      "div",
      { class: "actions" },
      !isAdministrator(name) && button(t("change_rights"), () => grant(all, name), { "aria-label": `${t("change_rights")} ${name}` }),
      button(t("see_as"), () => look(name), { "aria-label": `${t("see_as")} ${name}` }),
      button(t("new_password"), () => renew(name), { "aria-label": `${t("new_password")} ${name}` }),
      !isAdministrator(name) && button(t("delete"), () => drop(name), { class: "danger", "aria-label": `${t("delete")} ${name}` }),
    ) },
  ];
  // Roles that were made elsewhere, for many people.
  const shared = permissions.filter(({ role }) => !users.includes(role));
  const rights = [
    { title: t("role"), cell: ({ role }) => role },
    { title: t("namespace"), cell: ({ resource }) => h("span", { class: "mono" }, resource) },
    { title: t("permission"), cell: ({ action }) => words[action] ?? action },
    { title: "", cell: (right) => button(t("delete"), () => take(right), { class: "danger" }) },
  ];
  return h(
    "div",
    {},
    h("h1", {}, t("people")),
    isOff && h("p", { class: "note bad" }, t("rules_off")),
    h("div", { class: "bar" }, button(t("add_person"), () => add(all), { class: "first" })),
    users.length > 0 ? table(people, users) : h("p", { class: "note" }, t("no_person")),
    shared.length > 0 && [h("h2", {}, t("shared_roles")), table(rights, shared)],
  );
}

const resourceOf = (namespace) => `${namespace}:*:*`;

function placeOf(resource, namespaces) {
  return namespaces.find(({ id }) => resource === resourceOf(id))?.name ?? resource;
}

/** One choice for each namespace: none, read, read and write. */
function choices(namespaces, permissions, role) {
  const options = [["", t("none")], ["r", t("read")], ["rw", t("read_write")]];
  const now = ({ id }) => permissions.find((one) => one.role === role && one.resource === resourceOf(id))?.action ?? "";
  return Object.fromEntries(namespaces.map((one) => [`in ${one.id}`, { label: one.name, options, value: now(one) }]));
}

/** A person's own rights are those of a role with the same name. */
async function setRights({ namespaces, permissions }, role, given) {
  for (const { id } of namespaces) {
    const resource = resourceOf(id);
    const before = permissions.find((one) => one.role === role && one.resource === resource)?.action ?? "";
    const action = given[`in ${id}`];
    if (before === action) continue;
    // The new right first: nobody is locked out in between.
    if (action) await post("auth/permission", { role, resource, action });
    if (before) await remove("auth/permission", { role, resource, action: before });
  }
}

async function add(all) {
  const fields = {
    username: { label: t("user"), required: true, autocomplete: "off" },
    password: { label: t("password"), type: "password", autocomplete: "new-password", required: true },
    ...choices(all.namespaces, [], ""),
  };
  const given = await ask({ title: t("add_person"), fields, action: t("save") });
  if (!given) return;
  const { username, password } = given;
  await post("auth/user", { username, password });
  await post("auth/role", { role: username, username });
  await setRights({ ...all, permissions: [] }, username, given);
  say(t("added", { name: username }));
  lookAgain();
}

async function grant(all, name) {
  const fields = choices(all.namespaces, all.permissions, name);
  const given = await ask({ title: `${t("change_rights")}: ${name}`, fields, action: t("save") });
  if (!given) return;
  if (!all.roles.some(({ role, username }) => role === name && username === name)) await post("auth/role", { role: name, username: name });
  await setRights(all, name, given);
  lookAgain();
}

async function look(name) {
  await seeAs(name);
  location.hash = "#/";
}

async function renew(username) {
  const fields = { newPassword: { label: t("new_password"), type: "password", autocomplete: "new-password", required: true } };
  const given = await ask({ title: `${t("new_password")}: ${username}`, fields, action: t("save") });
  if (!given) return;
  await put("auth/user", { username, ...given });
  say(t("saved"));
}

async function drop(username) {
  if (!(await ask({ title: t("delete_person", { name: username }), action: t("delete"), danger: true }))) return;
  await remove("auth/user", { username });
  lookAgain();
}

async function take({ role, resource, action }) {
  await remove("auth/permission", { role, resource, action });
  lookAgain();
}
