// Everything that a search finds: names, or places in the texts of configurations.

import { get } from "../api.js";
import { narrow } from "../address.js";
import { button, h, table } from "../dom.js";
import { configAddress, findAddress, serviceAddress } from "../search.js";
import { t } from "../texts.js";

export const title = "search";
export const live = false;

const PAGE_SIZE = 50;

const ask = ({ query }, from) =>
  get("console/nacre/find", { text: query.get("text"), contents: query.get("contents") ?? false, from, pageSize: PAGE_SIZE });

export const load = (where) => (where.query.get("text") ? ask(where) : null);

export function draw(found, where) {
  const [text, inContents] = [where.query.get("text") ?? "", where.query.has("contents")];
  const input = h("input", { name: "text", type: "search", value: text, "aria-label": t("search"), required: true });
  const box = h("input", { name: "contents", type: "checkbox", value: "true" });
  box.checked = inContents;
  const submit = (event) => {
    event.preventDefault();
    narrow(where, { contents: "", ...Object.fromEntries(new FormData(event.target)) });
  };
  return h(
    "div",
    {},
    h("h1", {}, t("search")),
    h("form", { class: "bar", role: "search", onsubmit: submit }, input, h("label", {}, box, ` ${t("contents")}`), h("button", { class: "first" }, t("search"))),
    found && (inContents ? drawPlaces(found, where) : drawNames(found, where, text)),
  );
}

const place = ({ namespaceId, groupName }) => `${namespaceId} / ${groupName}`;

function drawNames({ services, configs, next }, where, text) {
  const columns = [
    { title: t("name"), cell: (row) => row.serviceName ? h("a", { href: serviceAddress(row) }, row.serviceName) : h("a", { href: configAddress(row) }, row.dataId) },
    { title: t("type"), cell: ({ serviceName }) => t(serviceName ? "service" : "config") },
    { title: t("namespace"), cell: place },
  ];
  const rows = [...services, ...configs];
  return h(
    "div",
    {},
    rows.length > 0 ? table(columns, rows) : h("p", { class: "note" }, t("none_fits"), " ", h("a", { href: findAddress(text, true) }, t("find_in_contents", { text }))),
    next && h("p", { class: "quiet" }, t("more_hits")),
  );
}

/** Goes through all texts, part by part, until it is left or stopped. */
function drawPlaces(first, where) {
  const columns = [
    { title: t("name"), cell: (row) => h("a", { href: configAddress(row) }, row.dataId) },
    { title: t("namespace"), cell: place },
    { title: t("where"), cell: ({ line, column, places }) => `${t("place", { line, column })}${places > 1 ? ` (+${places - 1})` : ""}` },
    { title: t("text"), cell: ({ text }) => h("span", { class: "mono" }, text) },
  ];
  const [hits, state] = [h("div", {}), h("div", { class: "bar" })];
  const rows = [];
  async function goOn(found) {
    for (let shown = 0; ; ) {
      rows.push(...found.configs);
      shown += found.configs.length;
      const { next, searched, total } = found;
      hits.replaceChildren(rows.length > 0 ? table(columns, rows) : "");
      const progress = t("searched", { searched, total });
      if (!next) return state.replaceChildren(rows.length > 0 ? progress : h("p", { class: "note" }, t("none_fits")));
      const stopped = new Promise((done) => state.replaceChildren(progress, button(t("cancel"), () => done(null))));
      found = shown >= PAGE_SIZE ? null : await Promise.race([ask(where, next), stopped]);
      if (!found) return state.replaceChildren(progress, button(t("search_on"), async () => goOn(await ask(where, next))));
      if (!hits.isConnected) return;
    }
  }
  goOn(first);
  return h("div", {}, hits, state);
}
