// Connected clients of all nodes, and what one of them publishes, follows and listens to.

import { get, put } from "../api.js";
import { ask, button, h, say, table } from "../dom.js";
import { configAt, lookAgain, narrow, serviceAt } from "../address.js";
import { t } from "../texts.js";
import { span, when } from "../times.js";
import { filters } from "./services.js";

/** Clients that read nothing, shown on the page of the nodes. */
const STUCK_MAX = 20;

const to = (id) => `#/clients/${encodeURIComponent(id)}`;

/** A client that leaves unread what it is sent gets no more: that is what an operator looks for. */
const reading = ({ doesNotRead }) => doesNotRead && h("span", { class: "bad" }, `✗ ${t("does_not_read")}`);

const link = ({ clientId, ip }) => h("a", { class: "mono", href: to(clientId), "aria-label": `${ip} ${clientId}` }, ip);

/** The clients that read nothing, of all nodes. An answer covers a part of the clients. */
export async function loadStuck() {
  const found = { rows: [], next: undefined };
  while (found.rows.length < STUCK_MAX && found.next !== null) {
    const part = await get("console/nacre/clients", { doesNotRead: true, from: found.next, pageSize: STUCK_MAX });
    found.rows.push(...part.rows.filter(({ doesNotRead }) => doesNotRead)); // Older nodes send all.
    found.next = part.next;
  }
  return found.rows.map(({ clientId, ip, appName, node }) => ({ clientId, ip, appName, node }));
}

export function drawStuck(rows) {
  const columns = [
    { title: t("address"), is: "lead", cell: link },
    { title: t("application"), cell: ({ appName }) => appName },
    { title: t("state"), is: "state", cell: () => reading({ doesNotRead: true }) },
    { title: t("member"), cell: ({ node }) => node },
  ];
  return rows.length > 0 && [h("h2", {}, t("read_nothing")), table(columns, rows, { list: "stuck", key: ({ clientId }) => clientId })];
}

export const list = {
  title: "clients",
  live: true,
  load: ({ query }) => get("console/nacre/clients", { text: query.get("text") ?? "", doesNotRead: query.has("stuck"), from: query.get("from") ?? undefined }),
  draw({ rows, next, silent }, where) {
    const columns = [
      { title: t("address"), is: "lead", cell: link },
      { title: t("application"), cell: ({ appName }) => appName },
      { title: t("state"), is: "state", cell: (client) => reading(client) || t("heard", { span: span(client.silentMs) }) },
      { title: t("publishes"), is: "number", cell: ({ publishes }) => publishes },
      { title: t("subscribes"), is: "number", cell: ({ subscribes }) => subscribes },
      { title: t("listens"), is: "number", cell: ({ listens }) => listens },
      { title: t("version"), cell: ({ version }) => version },
      { title: t("member"), cell: ({ node }) => node },
    ];
    const isNarrowed = ["text", "stuck", "from"].some((name) => where.query.get(name));
    // Those that read nothing are first, whatever page they are on.
    const sorted = [...rows].sort((one, other) => other.doesNotRead - one.doesNotRead);
    return h(
      "div",
      {},
      h("h1", {}, t("clients")),
      filters(where, { text: t("client_filter") }, { stuck: t("only_stuck") }),
      silent.length > 0 && h("p", { class: "note warn" }, t("silent_nodes", { nodes: silent.join(", ") })),
      rows.length > 0 ? table(columns, sorted, { list: "clients", key: ({ clientId }) => clientId }) : h("p", { class: "note" }, t(isNarrowed ? "none_fits" : "no_client")),
      h(
        "div",
        { class: "bar" },
        where.query.get("from") && button(t("from_start"), () => narrow(where, { from: "" })),
        next && button(t("after"), () => narrow(where, { from: next })),
      ),
    );
  },
};

export const one = {
  title: "client",
  live: true,
  load: ({ path }) => get("console/nacre/clients/one", { clientId: decodeURIComponent(path.slice("clients/".length)) }),
  draw(client) {
    const { clientId, ip, appName, version, connectedTime, lastSign, node, publishes, subscribes, listens } = client;
    const facts = [
      [t("application"), appName],
      [t("version"), version],
      [t("connected"), connectedTime && when(connectedTime)],
      [t("last_sign"), lastSign && t("ago", { span: span(Date.now() - lastSign) })],
      [t("member"), node],
      ["id", h("span", { class: "mono" }, clientId)],
    ];
    return h(
      "div",
      {},
      h("p", { class: "crumbs" }, h("a", { href: "#/clients" }, t("clients"))),
      h("h1", {}, ip),
      client.doesNotRead && h("p", { class: "note bad" }, `✗ ${t("does_not_read")}. ${t("does_not_read_text")}`),
      h("dl", {}, facts.filter(([, value]) => value).map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)])),
      publishes.length > 0 && h(
        "div",
        { class: "bar", "data-needs": "services" },
        button(t("take_out_everywhere"), () => everywhere(client, false), { class: "danger" }),
        button(t("put_in_everywhere"), () => everywhere(client, true)),
      ),
      section("publishes", publishes, service, ({ ip: at, port }) => h("span", { class: "mono" }, `${at}:${port}`)),
      section("subscribes", subscribes, service),
      section("listens", listens, config, ({ hasNewest }) =>
        hasNewest ? h("span", { class: "good" }, `✓ ${t("has_newest")}`) : h("span", { class: "warn" }, `✗ ${t("lacks_newest")}`)),
    );
  },
};

const service = ({ namespaceId, groupName, serviceName }) =>
  h("a", { href: serviceAt({ namespace: namespaceId, group: groupName, name: serviceName }) }, serviceName);

const config = ({ namespaceId, groupName, dataId }) =>
  h("a", { href: configAt({ namespace: namespaceId, group: groupName, name: dataId }) }, dataId);

function section(key, rows, name, state) {
  const columns = [
    { title: t("name"), cell: name },
    { title: t("group"), cell: ({ groupName }) => groupName },
    { title: t("namespace"), cell: ({ namespaceId }) => namespaceId },
    state && { title: t("state"), cell: state },
  ].filter(Boolean);
  return h("section", {}, h("h2", {}, `${t(key)} ${rows.length}`), rows.length > 0 && table(columns, rows));
}

async function everywhere({ clientId, ip, publishes }, enabled) {
  const names = [...new Set(publishes.map(({ serviceName }) => serviceName))];
  const action = t(enabled ? "put_in_everywhere" : "take_out_everywhere");
  if (!enabled && !(await ask({ title: `${action}: ${ip}`, text: names.slice(0, 20).join(", "), action, danger: true }))) return;
  const { changed, refused } = await put("console/nacre/clients/one", { clientId, enabled });
  say(t("changed_services", { count: changed.length }) + (refused.length ? ` ${t("refused_services", { names: refused.map((one) => one.serviceName).join(", ") })}` : ""));
  lookAgain();
}
