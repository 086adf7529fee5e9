// Namespaces.

import { get, post, remove } from "../api.js";
import { ask, button, h, table } from "../dom.js";
import { listAt, lookAgain } from "../address.js";
import { firstModule, isEnabled } from "../me.js";
import { t } from "../texts.js";

export const title = "namespaces";
export const live = true;

export const load = () => get("console/core/namespace/list");

export function draw(namespaces) {
  const columns = [
    { title: t("name"), is: "lead", cell: ({ namespaceShowName, namespace }) =>
      h("a", { href: listAt(namespace, firstModule()) }, namespaceShowName || namespace) },
    { title: "id", cell: ({ namespace }) => h("span", { class: "mono" }, namespace) },
    { title: t("description"), cell: ({ namespaceDesc }) => namespaceDesc ?? "" },
    isEnabled("configs") && { title: t("configs"), is: "number", cell: ({ configCount, namespace }) => h("a", { href: listAt(namespace, "configs") }, configCount) },
    // Only empty ones: what is in a namespace would stay behind.
    { title: "", is: "act", cell: (each) => each.type !== 0 && each.configCount === 0 && button(t("delete"), () => drop(each), { class: "danger", "data-needs": "administrator" }) },
  ].filter(Boolean);
  return h(
    "div",
    {},
    h("h1", {}, t("namespaces")),
    h("div", { class: "bar", "data-needs": "administrator" }, button(t("new_namespace"), make, { class: "first" })),
    table(columns, namespaces, { list: "namespaces", key: ({ namespace }) => namespace }),
  );
}

async function make() {
  const fields = {
    namespaceName: { label: t("name"), required: true },
    customNamespaceId: { label: "id", pattern: "[\\w\\-]*" },
    namespaceDesc: { label: t("description") },
  };
  const given = await ask({ title: t("new_namespace"), fields, action: t("create") });
  if (!given) return;
  await post("console/core/namespace", given);
  lookAgain();
}

async function drop({ namespace, namespaceShowName }) {
  const { totalCount } = isEnabled("services") ? await get("console/ns/service/list", { namespaceId: namespace, pageNo: 1, pageSize: 1 }) : {};
  if (totalCount > 0) throw new Error(t("has_services", { name: namespaceShowName, count: totalCount }));
  const title = t("delete_namespace", { name: namespaceShowName });
  if (!(await ask({ title, action: t("delete"), danger: true }))) return;
  await remove("console/core/namespace", { namespaceId: namespace });
  lookAgain();
}
