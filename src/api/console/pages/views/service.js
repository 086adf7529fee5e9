// One service: its instances with the reason of their health, who follows it, its settings.

import { get, put } from "../api.js";
import { ask, button, h, pages, say, table } from "../dom.js";
import { lookAgain, narrow } from "../address.js";
import { drawDelivery } from "../delivery.js";
import { mayWrite } from "../me.js";
import { drawSign } from "../signs.js";
import { t } from "../texts.js";
import { crumbs, drawHealth } from "./services.js";

export const title = "service";
export const live = true;

const PAGE_SIZE = 100;

/** The instances that are shown, as they were read last. */
let latest = [];

/** The instances that are ticked, by address; those of one service at a time. */
const ticked = { service: "", keys: new Set() };

const about = ({ namespace, group, name }) => ({ namespaceId: namespace, groupName: group, serviceName: name });
const keyOf = ({ ip, port, clusterName }) => `${ip}:${port} ${clusterName}`;

export async function load(where) {
  const page = { pageNo: where.query.get("page") ?? 1, pageSize: PAGE_SIZE };
  const [service, instances, health, delivery] = await Promise.all([
    get("console/ns/service", about(where)),
    get("console/ns/instance/list", { ...about(where), ...page }),
    get("console/nacre/health", { ...about(where), ...page }),
    get("console/ns/service/delivery", about(where)),
  ]);
  const { protectThreshold, metadata } = service;
  const rows = instances.pageItems;
  const isWhole = instances.pagesAvailable <= 1;
  const counts = isWhole ? { all: rows.length, healthy: rows.filter(({ healthy }) => healthy).length } : await countAll(where, instances);
  return { protectThreshold, metadata, instances, counts, health, delivery };
}

/** How many are healthy on all pages. */
async function countAll({ namespace, group, name }, { totalCount }) {
  const search = { namespaceId: namespace, groupNameParam: group, serviceNameParam: name, pageNo: 1, pageSize: 500 };
  const { pageItems } = await get("console/ns/service/list", search);
  const found = pageItems.find((each) => each.name === name && each.groupName === group);
  return { all: found?.ipCount ?? totalCount, healthy: found?.healthyInstanceCount ?? 0 };
}

/** Seconds after which a held question must have an answer. The server holds it for 25. */
const HELD_MAX = 40;

/** Resolves when the service has changed, or after half a minute. */
export async function changed(where, since) {
  return (await get("console/nacre/changes", { ...about(where), since }, HELD_MAX)).since;
}

export function draw({ protectThreshold, metadata, instances, counts, health, delivery }, where) {
  // Those that need somebody are first.
  const rows = [...instances.pageItems].sort((one, other) => one.healthy - other.healthy);
  latest = rows;
  const service = JSON.stringify(about(where));
  if (ticked.service !== service) Object.assign(ticked, { service, keys: new Set() });
  const signs = new Map(health.rows.map((sign) => [keyOf(sign), sign]));
  const { all, healthy } = counts;
  const isProtected = protectThreshold > 0 && all > 0 && healthy < all && healthy / all <= protectThreshold;
  const canWrite = mayWrite(where.namespace, "services");
  const columns = [
    canWrite && { title: "", is: "tick", cell: (each) => tick(each) },
    { title: t("address"), is: "lead", cell: ({ ip, port }) => h("span", { class: "mono whole" }, `${ip}:${port}`) },
    { title: t("health"), is: "state", cell: (each) => h("span", {}, drawSign(each, signs.get(keyOf(each)))) },
    { title: t("weight"), is: "number", cell: (each) => (canWrite ? button(each.weight, () => weigh(where, [each]), { "aria-label": `${t("weight")} ${each.weight}` }) : each.weight) },
    { title: t("state"), is: "act", cell: (each) => h("span", { class: "whole" }, h("span", { class: each.enabled ? "" : "warn" }, t(each.enabled ? "enabled" : "disabled")), " ", toggle(where, each)) },
    rows.some(({ clusterName }) => clusterName !== "DEFAULT") && { title: t("cluster"), cell: ({ clusterName }) => clusterName },
    { title: t("metadata"), cell: ({ metadata }) => drawPairs(metadata) },
    { title: t("client"), cell: (each) => clientOf(signs.get(keyOf(each))) },
  ].filter(Boolean);
  const settings = Object.entries(metadata ?? {}).map(([key, value]) => [h("dt", {}, key), h("dd", {}, value)]);
  return h(
    "div",
    {},
    crumbs(where, "services"),
    h("h1", {}, where.name),
    h("p", { class: "state" }, drawHealth(healthy, all)),
    isProtected && h("p", { class: "note warn" }, t("protected", { threshold: protectThreshold })),
    health.silent.length > 0 && h("p", { class: "note warn" }, t("silent_nodes", { nodes: health.silent.join(", ") })),
    canWrite && rows.length > 0 && many(where, rows),
    rows.length > 0 && table(columns, rows, { list: "instances", key: keyOf, mark: ({ enabled }) => !enabled && "out" }),
    pages(instances.pageNumber, instances.pagesAvailable, instances.totalCount, (page) => narrow(where, { page })),
    drawDelivery(delivery),
    settings.length > 0 && h("section", {}, h("h2", {}, t("metadata")), h("dl", {}, settings)),
  );
}

function drawPairs(metadata) {
  const pairs = Object.entries(metadata ?? {});
  // Long ones break behind a dot, not within a number.
  const parts = (pair) => pair.split(/(?<=[.=])/).flatMap((part) => [part, h("wbr")]);
  return pairs.length > 0 && h("div", { class: "pairs" }, pairs.map(([key, value]) => h("span", { class: "mono" }, parts(`${key}=${value}`))));
}

function clientOf(sign) {
  return sign?.clientId && h("a", { href: `#/clients/${encodeURIComponent(sign.clientId)}`, "aria-label": `${t("client")} ${sign.clientId}` }, t("open"));
}

function tick(instance) {
  const key = keyOf(instance);
  const change = (event) => {
    if (event.target.checked) ticked.keys.add(key);
    else ticked.keys.delete(key);
    lookAgain();
  };
  return h("input", { type: "checkbox", checked: ticked.keys.has(key), "aria-label": t("choose_one", { name: key }), onchange: change });
}

/** What can be done to several instances at once. */
function many(where, rows) {
  const chosen = rows.filter((each) => ticked.keys.has(keyOf(each)));
  const all = () => {
    ticked.keys = new Set(chosen.length === rows.length ? [] : rows.map(keyOf));
    lookAgain();
  };
  const set = (enabled) => async () => {
    if (!enabled && !(await mayTakeOut(chosen))) return;
    await change(where, chosen, { enabled });
    say(t(enabled ? "many_in" : "many_out", { count: chosen.length }));
  };
  return h(
    "div",
    { class: "bar" },
    button(t(chosen.length === rows.length ? "choose_none" : "choose_all"), all),
    chosen.length > 0 && [
      h("span", { class: "quiet" }, t("chosen_count", { count: chosen.length })),
      button(t("take_out_chosen"), set(false)),
      button(t("put_in_chosen"), set(true)),
      button(t("set_weight"), () => weigh(where, chosen)),
    ],
  );
}

/** Changes instances; what is not given stays as it is. */
async function change(where, instances, changes) {
  const places = instances.map(({ ip, port, clusterName }) => ({ ip, port, clusterName }));
  await put("console/nacre/instances", { ...about(where), instances: JSON.stringify(places), ...changes });
  lookAgain();
}

/** Without any instance that is in, clients have nobody to ask: that is said before. */
async function mayTakeOut(instances) {
  const out = new Set(instances.map(keyOf));
  if (latest.some((each) => each.enabled && !out.has(keyOf(each)))) return true;
  return (await ask({ title: t("take_out_last"), text: t("take_out_last_text"), action: t("take_out"), danger: true })) !== null;
}

function toggle(where, instance) {
  const address = `${instance.ip}:${instance.port}`;
  const label = t(instance.enabled ? "take_out" : "put_in");
  const work = async () => {
    if (instance.enabled && !(await mayTakeOut([instance]))) return;
    await change(where, [instance], { enabled: !instance.enabled });
    say(t(instance.enabled ? "take_out_done" : "put_in_done", { address }));
  };
  return button(label, work, { "data-needs": "services", "aria-label": `${label} ${address}` });
}

async function weigh(where, instances) {
  const fields = { weight: { label: t("weight"), type: "number", min: 0, max: 10000, step: "any", value: instances[0].weight, required: true } };
  const given = await ask({ title: t("set_weight"), text: instances.map(({ ip, port }) => `${ip}:${port}`).join(", "), fields, action: t("save") });
  if (given) await change(where, instances, { weight: given.weight });
}
