// Configurations as files, and copies of them in other namespaces.

import { file, get, post, remove } from "./api.js";
import { lookAgain } from "./address.js";
import { ask, button, h, say } from "./dom.js";
import { t } from "./texts.js";

/** The configurations that are ticked in a list. They stay ticked while its rows are drawn anew. */
export class Selection {
  #namespace = null;
  #chosen = new Map();
  #count = h("span", { class: "quiet" });
  /** What can be done with them; not there without a choice. */
  #works = h("span", { class: "bar", hidden: true }, this.#count);

  /** Begins anew in another namespace, and forgets what is not in the list any more. */
  show(namespace, items) {
    const ids = new Set(items.map(({ id }) => id));
    for (const id of this.#chosen.keys()) {
      if (namespace !== this.#namespace || !ids.has(id)) this.#chosen.delete(id);
    }
    this.#namespace = namespace;
    this.#draw();
  }

  box(config) {
    const change = (event) => {
      if (event.target.checked) this.#chosen.set(config.id, config);
      else this.#chosen.delete(config.id);
      this.#draw();
    };
    const input = h("input", { type: "checkbox", "aria-label": t("choose", { name: config.dataId }), onchange: change });
    input.checked = this.#chosen.has(config.id);
    return input;
  }

  #draw() {
    this.#count.textContent = t("chosen", { count: this.#chosen.size });
    this.#works.hidden = this.#chosen.size === 0;
  }

  offer(...buttons) {
    this.#works.replaceChildren(this.#count, ...buttons);
    return this.#works;
  }

  get configs() {
    return [...this.#chosen.values()];
  }

  clear() {
    this.#chosen.clear();
    this.#draw();
  }
}

/** Without a choice, an export has all that the list shows. */
export function drawTransfers(where, selection, total) {
  return h(
    "div",
    { class: "bar" },
    total > 0 && button(t("export"), () => save(where, selection)),
    button(t("import"), () => load(where), { "data-needs": "configs" }),
    selection.offer(button(t("copy"), () => copy(where, selection)), button(t("delete_chosen"), () => drop(where, selection), { class: "danger", "data-needs": "configs" })),
  );
}

async function save({ namespace, query }, { configs }) {
  const ids = configs.map(({ id }) => id).join(",");
  const around = (name) => (query.get(name) ? `*${query.get(name)}*` : undefined);
  const filter = ids ? { ids } : { dataId: around("name"), groupName: around("group") };
  const bytes = await file("console/cs/config/export2", { namespaceId: namespace, ...filter });
  const address = URL.createObjectURL(bytes);
  h("a", { href: address, download: `${namespace}.zip` }).click();
  setTimeout(() => URL.revokeObjectURL(address), 60000);
}

/** What happens to configurations that are there already. */
const policy = () => ({
  label: t("if_there"),
  options: [["ABORT", t("abort")], ["SKIP", t("skip")], ["OVERWRITE", t("overwrite")]],
});

async function load({ namespace }) {
  const fields = { file: { label: t("zip_file"), type: "file", accept: ".zip", required: true }, policy: policy() };
  const given = await ask({ title: t("import_to", { namespace }), fields, action: t("import") });
  if (!given) return;
  const form = new FormData();
  form.set("namespaceId", namespace);
  form.set("policy", given.policy);
  form.set("file", given.file);
  tell(await post("console/cs/config/import", form));
}

async function copy({ namespace }, selection) {
  const all = await get("console/core/namespace/list");
  const others = all.filter((each) => each.namespace !== namespace);
  if (others.length === 0) throw new Error(t("no_other_namespace"));
  const options = others.map((each) => [each.namespace, each.namespaceShowName || each.namespace]);
  const fields = { target: { label: t("namespace"), options }, policy: policy() };
  const names = selection.configs.map(({ dataId }) => dataId).join(", ");
  const given = await ask({ title: t("copy"), text: names, fields, action: t("copy") });
  if (!given) return;
  const list = selection.configs.map(({ id, dataId, groupName }) => ({ cfgId: id, dataId, group: groupName }));
  const query = new URLSearchParams({ targetNamespaceId: given.target, policy: given.policy });
  tell(await post(`console/cs/config/clone?${query}`, JSON.stringify(list), { "content-type": "application/json" }));
  selection.clear();
}

async function drop({ namespace }, selection) {
  const pattern = namespace.replace(/[^\w]/g, (character) => `\\u{${character.codePointAt(0).toString(16)}}`);
  const fields = { name: { label: t("type_name", { name: namespace }), pattern, required: true, autocomplete: "off" } };
  const names = selection.configs.map(({ dataId }) => dataId).join(", ");
  const title = t("delete_many", { count: selection.configs.length, namespace });
  if (!(await ask({ title, text: names, fields, action: t("delete"), danger: true }))) return;
  const ids = selection.configs.map(({ id }) => id).join(",");
  await remove("console/cs/config/batchDelete", { namespaceId: namespace, ids });
  selection.clear();
  lookAgain();
}

/** What an import or a copy has done, with the names of what it has left out. */
function tell({ succCount, skipCount = 0, failData = [], skipData = [], unrecognizedData = [] }) {
  const names = [...failData, ...skipData].map(({ dataId }) => dataId).concat(unrecognizedData.map(({ itemName }) => itemName));
  const left = names.length > 0 ? ` ${t("left_out")} ${names.join(", ")}` : "";
  say(`${t("taken_over", { done: succCount, left: skipCount + failData.length + unrecognizedData.length })}${left}`);
  lookAgain();
}
