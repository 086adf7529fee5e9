// The services of a namespace.

import { get } from "../api.js";
import { h, pages, table } from "../dom.js";
import { listAt, narrow, serviceAt } from "../address.js";
import { t } from "../texts.js";

const PAGE_SIZE = 100;

/** Milliseconds without a key after which a filter applies. */
const REST = 250;

/**
 * A form that narrows a list; `fields` are names of the query with their labels, `boxes` those that
 * are on or off.
 */
export function filters(where, fields, boxes = {}) {
  const inputs = Object.entries(fields).map(([name, label]) =>
    h("input", { name, type: "search", placeholder: label, "aria-label": label, autocomplete: "off", value: where.query.get(name) ?? "" }),
  );
  const ticks = Object.entries(boxes).map(([name, label]) =>
    h("label", {}, h("input", { name, type: "checkbox", value: "true", checked: where.query.has(name) }), label),
  );
  let timer = 0;
  const apply = (form, isTyping) => {
    clearTimeout(timer);
    if (!form.isConnected) return;
    const none = Object.fromEntries(Object.keys(boxes).map((name) => [name, ""]));
    narrow(where, { ...none, ...Object.fromEntries(new FormData(form)), page: "", from: "" }, isTyping);
  };
  const type = (event) => {
    clearTimeout(timer);
    const form = event.currentTarget;
    if (!event.isComposing) timer = setTimeout(() => apply(form, true), REST);
  };
  const submit = (event) => {
    event.preventDefault();
    apply(event.currentTarget, false);
  };
  return h("form", { class: "bar filters", role: "search", onsubmit: submit, oninput: type }, inputs, ticks);
}

export function crumbs(where, kind) {
  return h("p", { class: "crumbs" }, h("a", { href: listAt(where.namespace, kind) }, `${where.namespace} · ${t(kind)}`), where.group && ` / ${where.group}`);
}

/** How many instances are healthy: what is well stands back. */
export function drawHealth(healthy, all) {
  const [kind, sign] = all === 0 ? ["quiet", "–"] : healthy === all ? ["good", "✓"] : healthy ? ["warn", "✗"] : ["bad", "✗"];
  return h("span", { class: kind }, `${sign} ${all === 0 ? t("no_instance") : t("healthy_of", { healthy, all })}`);
}

export const list = {
  title: "services",
  live: true,
  load: ({ namespace, query }) =>
    get("console/ns/service/list", {
      namespaceId: namespace,
      serviceNameParam: query.get("name") ?? "",
      groupNameParam: query.get("group") ?? "",
      ignoreEmptyService: false,
      hasUnhealthy: query.has("unhealthy"),
      pageNo: query.get("page") ?? 1,
      pageSize: PAGE_SIZE,
    }),
  draw({ totalCount, pageNumber, pagesAvailable, pageItems }, where) {
    const { namespace } = where;
    const columns = [
      { title: t("health"), is: "state", cell: ({ ipCount: all, healthyInstanceCount: healthy }) => drawHealth(healthy, all) },
      { title: t("service"), is: "lead", cell: ({ name, groupName: group }) => h("a", { href: serviceAt({ namespace, group, name }) }, name) },
      { title: t("group"), cell: ({ groupName }) => groupName },
    ];
    const isNarrowed = ["name", "group", "unhealthy"].some((name) => where.query.get(name));
    const nothing = isNarrowed ? [t("none_fits"), " ", h("a", { href: listAt(namespace, "services") }, t("clear"))] : t("empty_services");
    return h(
      "div",
      {},
      h("h1", {}, t("services")),
      filters(where, { name: t("filter"), group: t("group_filter") }, { unhealthy: t("only_unhealthy") }),
      pageItems.length > 0 ? table(columns, pageItems, { list: "services", key: ({ groupName, name }) => `${groupName} ${name}` }) : h("p", { class: "note" }, nothing),
      pages(pageNumber, pagesAvailable, totalCount, (page) => narrow(where, { page })),
    );
  },
};
