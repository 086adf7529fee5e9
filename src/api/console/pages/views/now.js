// What needs somebody, what has changed last, and how much there is.

import { get, token } from "../api.js";
import { configAt, listAt, serviceAt } from "../address.js";
import { button, h, table } from "../dom.js";
import { isAdministrator, isEnabled, mayWrite } from "../me.js";
import { t } from "../texts.js";
import { span, when } from "../times.js";
import { canUndo, undo, whoOf } from "../undo.js";

export const title = "now";
export const live = true;

/** Services in trouble, and latest changes, that are shown. */
const SHOWN = 10;
const CHANGES = 10;

export async function load({ namespace }) {
  const about = { namespaceId: namespace, pageNo: 1 };
  // Who may read only one of the two sees that one.
  const none = { totalCount: null };
  const [services, troubles, configs, changes, nodes] = await Promise.all([
    isEnabled("services") ? get("console/ns/service/list", { ...about, pageSize: 1 }).catch(orIfForbidden(none)) : none,
    isEnabled("services") ? get("console/nacre/troubles", { namespaceId: namespace }) : { count: 0, rows: [], elsewhere: {}, silent: [] },
    isEnabled("configs") ? get("console/cs/config/list", { ...about, pageSize: 1, search: "blur", dataId: "", groupName: "" }).catch(orIfForbidden(none)) : none,
    isEnabled("configs") ? get("console/cs/history/recent", { ...about, pageSize: CHANGES }).catch(orIfForbidden([])) : [],
    isAdministrator() ? get("console/core/cluster/nodes").catch(orIfForbidden([])) : [],
  ]);
  return {
    services: services.totalCount,
    configs: configs.totalCount,
    troubles,
    changes,
    nodes: nodes.map(({ address, state }) => ({ address, state })),
  };
}

const orIfForbidden = (instead) => (error) => {
  if (error.status === 403) return instead;
  throw error;
};

export function draw({ services, configs, troubles, changes, nodes }, { namespace }) {
  const away = nodes.filter(({ state }) => state !== "UP");
  const isNew = services === 0 && configs === 0 && troubles.count === 0;
  return h(
    "div",
    {},
    h("h1", {}, `${t("now")} · ${namespace}`),
    isNew ? firstSteps(namespace) : needs(troubles, away, namespace),
    changes.length > 0 && [h("h2", {}, t("changes")), latest(changes, namespace)],
    h("h2", {}, t("totals")),
    h(
      "div",
      { class: "tiles" },
      services !== null && h("a", { href: listAt(namespace, "services") }, h("b", {}, services), t("services")),
      configs !== null && h("a", { href: listAt(namespace, "configs") }, h("b", {}, configs), t("configs")),
      nodes.length > 0 && h("a", { href: "#/node" }, h("b", {}, `${nodes.length - away.length} / ${nodes.length}`), t("node")),
    ),
  );
}

function latest(changes, namespace) {
  const kinds = { I: t("created"), U: t("updated"), D: t("deleted") };
  const placeOf = ({ groupName: group, dataId: name }) => ({ namespace, group, name });
  const newest = new Map(changes.map((row) => [configAt(placeOf(row)), row.id]).reverse());
  // What came before an older change is among the versions.
  const isLast = (row) => newest.get(configAt(placeOf(row))) === row.id;
  const columns = [
    { title: t("changed"), is: "state", cell: ({ modifyTime }) => when(modifyTime) },
    { title: t("config"), is: "lead", cell: (row) =>
      h("a", { href: `${configAt(placeOf(row))}/versions?version=${row.id}` }, row.dataId) },
    { title: t("group"), cell: ({ groupName }) => groupName },
    { title: t("state"), cell: ({ opType }) => kinds[opType.trim()] ?? opType },
    { title: t("who"), cell: whoOf },
    mayWrite(namespace, "configs") && { title: "", is: "act", cell: (row) => isLast(row) && canUndo(row) && button(t("undo"), () => undo(placeOf(row), row), { "aria-label": `${t("undo")} ${row.dataId}` }) },
  ].filter(Boolean);
  return table(columns, changes, { list: "changes", key: ({ id }) => id });
}

function needs({ count, rows, elsewhere, silent }, away, namespace) {
  const others = Object.entries(elsewhere).map(([other, number]) => h("a", { href: `${listAt(other, "services")}?unhealthy=true` }, `${other} ${number}`));
  const below = [
    others.length > 0 && h("p", { class: "bar" }, t("troubles_elsewhere"), others),
    silent.length > 0 && h("p", { class: "note warn" }, t("silent_nodes", { nodes: silent.join(", ") })),
  ];
  if (count + away.length === 0) return h("div", {}, isEnabled("services") && h("p", { class: "good state" }, `✓ ${t("all_well")}`), below);
  const columns = [
    { title: t("state"), is: "state", cell: (row) => h("span", { class: row.trouble === "weak" ? "warn" : "bad" }, `✗ ${t(`trouble ${row.trouble}`, { healthy: row.healthy, all: row.instances })}`) },
    { title: t("service"), is: "lead", cell: ({ serviceName: name, groupName: group }) => h("a", { href: serviceAt({ namespace, group, name }) }, name) },
    { title: t("group"), cell: ({ groupName }) => groupName },
    { title: t("subscribers"), is: "number", cell: ({ subscribers }) => subscribers },
    { title: t("changed"), cell: ({ changedTime }) => t("ago", { span: span(Date.now() - changedTime) }) },
  ];
  const isBad = away.length > 0 || rows.some(({ trouble }) => trouble !== "weak");
  return h(
    "div",
    {},
    h("h2", { class: `state ${isBad ? "bad" : "warn"}` }, `✗ ${t("needs_you")}: ${count + away.length}`),
    away.map(({ address, state }) => h("p", { class: "bad" }, "✗ ", h("a", { href: "#/node" }, address), ` ${t("node_away", { state })}`)),
    rows.length > 0 && table(columns, rows.slice(0, SHOWN), { list: "troubles", key: ({ groupName, serviceName }) => `${groupName} ${serviceName}` }),
    count > SHOWN && h("p", {}, h("a", { href: `${listAt(namespace, "services")}?unhealthy=true` }, t("rows", { total: count }))),
    below,
  );
}

/** Lines that work as they are; where people log in, only the password is missing. */
function firstSteps(namespace) {
  const api = new URL("v1", location.href.split("#")[0]);
  const as = token() ? ` -H 'username: ${sessionStorage.getItem("nacre.user")}' -H 'password: …'` : "";
  const [service, config] = ["namespaceId", "tenant"].map((name) => (namespace === "public" ? "" : `&${name}=${encodeURIComponent(namespace)}`));
  const lines = [
    `curl -X POST${as} '${api}/ns/instance?serviceName=orders&ip=127.0.0.1&port=8080${service}'`,
    `curl -X POST${as} '${api}/cs/configs?dataId=app.yaml&group=DEFAULT_GROUP&type=yaml&content=color:blue${config}'`,
  ];
  return h("div", { class: "note", "data-often": true }, h("h2", {}, t("first_steps")), h("p", {}, t(as ? "first_steps_with_password" : "first_steps_text")), lines.map((line) => h("pre", { class: "text whole-line", tabindex: 0 }, line)));
}
