// The versions of a configuration, and configurations that were deleted. Restoring publishes the
// text of a version, with its type, description and tags.

import { get, post } from "../api.js";
import { about, configAt, narrow } from "../address.js";
import { button, h, pages, say, table } from "../dom.js";
import { NOTHING, drawChanges, reviewed } from "../review.js";
import { t } from "../texts.js";
import { when } from "../times.js";
import { isDeletion, published, sideOf, whoOf } from "../undo.js";
import { crumbs } from "./services.js";

const PAGE_SIZE = 100;

const kindOf = ({ opType, publishType }) =>
  [{ I: t("created"), U: t("updated"), D: t("deleted") }[opType.trim()], publishType === "gray" && t("beta")].filter(Boolean).join(" · ");

export const versions = {
  title: "versions",
  live: false,
  async load(where) {
    const page = { pageNo: where.query.get("page") ?? 1, pageSize: PAGE_SIZE };
    const [list, now] = await Promise.all([get("console/cs/history/list", { ...about(where), ...page }), published(where)]);
    const nid = where.query.get("version");
    return { list, now, one: nid && (await loadOne(where, nid, now)) };
  },
  draw({ list, now, one }, where) {
    const { totalCount, pageNumber, pagesAvailable, pageItems } = list;
    const columns = [
      { title: t("changed"), is: "lead", cell: ({ modifyTime }) => when(modifyTime) },
      { title: t("state"), cell: kindOf },
      { title: t("who"), cell: whoOf },
      { title: "", is: "act", cell: ({ id }) => button(t("see"), () => narrow(where, { version: id }), { "aria-pressed": String(id === one?.id) }) },
    ];
    return h(
      "div",
      {},
      crumbs(where, "configs"),
      h("h1", {}, h("a", { href: configAt(where) }, where.name), ` · ${t("versions")}`),
      !now && h("p", { class: "note warn" }, t("is_deleted")),
      one && drawOne(where, one, now),
      pageItems.length > 0 ? table(columns, pageItems) : h("p", { class: "note" }, t("no_versions")),
      pages(pageNumber, pagesAvailable, totalCount, (page) => narrow(where, { page, version: "" })),
    );
  },
};

/** One change: the text before and after it, compared as the address says. */
async function loadOne(where, nid, now) {
  const change = await get("console/cs/history/detail", { ...about(where), nid });
  const kept = keptBy(change);
  const isAgainstNow = where.query.get("with") === "now";
  const [before, content] = isAgainstNow ? [now?.content ?? "", kept.content] : [change.originalContent ?? "", change.updatedContent ?? ""];
  const found = await reviewed(about(where), { content, type: kept.type, before });
  const { srcUser, srcIp, opType, publishType, createdTime } = change;
  return { id: nid, srcUser, srcIp, opType, publishType, createdTime, kept, isAgainstNow, changes: found?.changes ?? null };
}

/** What a change left behind; for a deletion, what it took away. */
const keptBy = (change) => sideOf(change, isDeletion(change));

function drawOne(where, one, now) {
  const link = (text, to, is) => h("a", { href: `${configAt(where)}/versions?version=${one.id}${to}`, "aria-current": is && "true" }, text);
  const isSame = now && now.content === one.kept.content && now.type === one.kept.type;
  const canRestore = one.publishType !== "gray";
  return h(
    "section",
    { class: "note" },
    h("h2", {}, when(Date.parse(one.createdTime)), ` · ${kindOf(one)} · ${whoOf(one)}`),
    h("nav", { class: "bar tabs", "aria-label": t("review") }, link(t("with_before"), "", !one.isAgainstNow), link(t("with_now"), "&with=now", one.isAgainstNow)),
    drawChanges(one.changes),
    canRestore && (isSame ? h("p", { class: "good" }, `✓ ${t("is_published")}`) : h("div", { class: "bar", "data-needs": "configs" }, button(t("restore"), () => restore(where, one.kept, now), { class: "first" }))),
  );
}

/** Publishes a kept text, on the condition that nobody has published since `now` was read. */
async function restore(where, kept, now) {
  await post("console/cs/config", { ...about(where), ...kept }, { casMd5: now?.md5 ?? NOTHING });
  say(t("restored"));
  location.hash = configAt(where);
}

export const deleted = {
  title: "deleted_configs",
  live: true,
  load: ({ namespace }) => get("console/cs/history/recent", { namespaceId: namespace, opType: "D", pageSize: PAGE_SIZE }),
  draw(rows, where) {
    const placeOf = ({ groupName, dataId }) => ({ ...where, group: groupName, name: dataId });
    const columns = [
      { title: t("name"), is: "lead", cell: (row) => h("a", { href: `${configAt(placeOf(row))}/versions?version=${row.id}` }, row.dataId) },
      { title: t("group"), cell: ({ groupName }) => groupName },
      { title: t("changed"), cell: ({ modifyTime }) => when(modifyTime) },
      { title: t("who"), cell: whoOf },
      { title: "", is: "act", cell: (row) => button(t("restore"), () => restoreRow(placeOf(row), row), { "aria-label": `${t("restore")} ${row.dataId}`, "data-needs": "configs" }) },
    ];
    return h(
      "div",
      {},
      crumbs({ namespace: where.namespace }, "configs"),
      h("h1", {}, t("deleted_configs")),
      rows.length > 0 ? table(columns, rows, { list: "deleted", key: ({ id }) => id }) : h("p", { class: "note" }, t("none_deleted")),
    );
  },
};

async function restoreRow(where, { id }) {
  await restore(where, keptBy(await get("console/cs/history/detail", { ...about(where), nid: id })), null);
}
