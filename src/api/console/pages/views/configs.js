// Configurations: the list, and one of them.

import { get, remove } from "../api.js";
import { about, configAt, listAt, lookAgain, narrow } from "../address.js";
import { drawBeta, loadBeta } from "../beta.js";
import { coloured } from "../colours.js";
import { ask, button, h, pages, table } from "../dom.js";
import { drawDelivery } from "../delivery.js";
import { t } from "../texts.js";
import { when } from "../times.js";
import { filters, crumbs } from "./services.js";
import { Selection, drawTransfers } from "../transfer.js";
import { canUndo, isDeletion, latestChange, published, undo, whoOf } from "../undo.js";

const PAGE_SIZE = 100;

const around = (text) => (text ? `*${text}*` : "");
const selection = new Selection();

export const list = {
  title: "configs",
  live: true,
  load: ({ namespace, query }) =>
    get("console/cs/config/list", {
      namespaceId: namespace,
      search: "blur",
      dataId: around(query.get("name")),
      groupName: around(query.get("group")),
      configDetail: around(query.get("text")) || undefined,
      pageNo: query.get("page") ?? 1,
      pageSize: PAGE_SIZE,
    }),
  draw({ totalCount, pageNumber, pagesAvailable, pageItems }, where) {
    selection.show(where.namespace, pageItems);
    const columns = [
      { title: "", is: "tick", cell: (config) => selection.box(config) },
      { title: t("name"), is: "lead", cell: ({ dataId, groupName }) =>
        h("a", { href: configAt({ ...where, group: groupName, name: dataId }) }, dataId) },
      { title: t("group"), cell: ({ groupName }) => groupName },
      { title: t("type"), cell: ({ type }) => type },
      { title: t("application"), cell: ({ appName }) => appName },
      { title: t("changed"), cell: ({ modifyTime }) => when(modifyTime) },
    ];
    const isNarrowed = ["name", "group", "text"].some((name) => where.query.get(name));
    const at = listAt(where.namespace, "configs");
    const nothing = isNarrowed ? [t("none_fits"), " ", h("a", { href: at }, t("clear"))] : t("empty_configs");
    return h(
      "div",
      {},
      h("div", { class: "bar" }, h("h1", {}, t("configs")), h("a", { class: "right", href: listAt(where.namespace, "deleted") }, t("deleted_configs")), h("a", { href: listAt(where.namespace, "compare") }, t("compare")), button(t("new_config"), () => (location.hash = `${at}/new`), { class: "first", "data-needs": "configs" })),
      h("div", { class: "bar" }, filters(where, { name: t("filter"), group: t("group_filter"), text: t("contents") }), drawTransfers(where, selection, totalCount)),
      pageItems.length > 0 ? table(columns, pageItems, { list: "configs", key: ({ groupName, dataId }) => `${groupName} ${dataId}` }) : h("p", { class: "note" }, nothing),
      pages(pageNumber, pagesAvailable, totalCount, (page) => narrow(where, { page })),
    );
  },
};

export const one = {
  title: "config",
  live: true,
  async load(where) {
    const names = about(where);
    const [config, delivery, change] = await Promise.all([published(where), get("console/cs/config/delivery", names), latestChange(where)]);
    return { config, delivery, change, beta: config?.hasBeta ? await loadBeta(names, config) : null };
  },
  draw({ config, delivery, change, beta }, where) {
    const at = configAt(where);
    if (!config) return drawGone(where, change);
    const facts = [
      [t("type"), config.type],
      [t("description"), config.desc],
      [t("application"), config.appName],
      [t("tags"), config.configTags],
      ["MD5", h("span", { class: "mono" }, config.md5)],
    ];
    const go = (to) => () => (location.hash = `${at}/${to}`);
    return h(
      "div",
      {},
      crumbs(where, "configs"),
      h("h1", {}, where.name),
      h(
        "div",
        { class: "bar" },
        button(t("edit"), go("edit"), { class: "first", "data-key": "e", "data-needs": "configs" }),
        button(t("versions"), go("versions"), { "data-key": "v" }),
        button(t("delete"), () => drop(where, delivery.clients + delivery.longPolls), { class: "danger", "data-needs": "configs" }),
      ),
      change && drawChange(where, change, delivery),
      h("dl", { class: "line" }, facts.filter(([, value]) => value).map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value)))),
      beta && drawBeta(about(where), config, beta, go("edit?beta=true")),
      h("pre", { class: "text", tabindex: 0 }, coloured(config.content.split("\n"), config.type)),
      drawDelivery(delivery),
    );
  },
};

/** Who has changed it last, who has that text by now, and the way back. */
function drawChange(where, change, { clients, haveNewest }) {
  return h(
    "p",
    { class: "bar change" },
    h("span", {}, `${t(change.opType.trim() === "I" ? "created" : "updated")} `, when(change.modifyTime), ` · ${whoOf(change)}`),
    clients > 0 && h("span", { class: haveNewest === clients ? "good" : "warn" }, `${haveNewest === clients ? "✓" : "…"} ${t("newest_state", { have: haveNewest, all: clients })}`),
    h("a", { href: `${configAt(where)}/versions?version=${change.id}` }, t("see")),
    canUndo(change) && button(t("undo"), () => undo(where, change), { "data-needs": "configs" }),
  );
}

function drawGone(where, change) {
  const isKnown = change !== null && isDeletion(change);
  return h(
    "div",
    {},
    crumbs(where, "configs"),
    h("h1", {}, where.name),
    h(
      "div",
      { class: "note" },
      h("p", {}, isKnown ? [t("is_deleted"), " ", when(change.modifyTime), ` · ${whoOf(change)}`] : t("never_there")),
      h(
        "div",
        { class: "bar" },
        isKnown && button(t("undo"), () => undo(where, change), { class: "first", "data-needs": "configs" }),
        isKnown ? h("a", { href: `${configAt(where)}/versions` }, t("versions")) : h("a", { href: `${listAt(where.namespace, "configs")}?${new URLSearchParams({ name: where.name })}` }, t("search")),
      ),
    ),
  );
}

/** What somebody listens to is deleted only by who types its name. The rest can be undone. */
async function drop(where, count) {
  const pattern = where.name.replace(/[^\w]/g, (character) => `\\u{${character.codePointAt(0).toString(16)}}`);
  const fields = count > 0 ? { name: { label: t("type_name", { name: where.name }), pattern, required: true, autocomplete: "off" } } : {};
  const title = t("delete_config", { name: where.name });
  if (count > 0 && !(await ask({ title, text: t("delete_config_text", { count }), fields, action: t("delete"), danger: true }))) return;
  await remove("console/cs/config", about(where));
  lookAgain();
}
