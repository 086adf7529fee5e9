// What differs between the configurations of two namespaces, and taking one over after a review.

import { get, post } from "../api.js";
import { about, configAt, listAt, lookAgain, narrow } from "../address.js";
import { button, h, say, table } from "../dom.js";
import { keepDraft } from "../drafts.js";
import { mayWrite } from "../me.js";
import { NOTHING, drawChanges, drawReach, reviewed } from "../review.js";
import { t } from "../texts.js";
import { when } from "../times.js";
import { crumbs } from "./services.js";

export const title = "compare";
export const live = false;

/** Differing configurations on one page. */
const PAGE_SIZE = 100;

/** The other namespace stands where a configuration has its group. */
export async function load({ namespace, group: other, query }) {
  const namespaces = (await get("console/core/namespace/list")).map((each) => each.namespace);
  const found = { items: [], same: 0, next: query.get("from") ?? undefined };
  // An answer covers a part of them.
  while (other && found.items.length < PAGE_SIZE && found.next !== null) {
    const part = await get("console/nacre/compare", { namespaceId: namespace, with: other, from: found.next, pageSize: PAGE_SIZE });
    found.items.push(...part.items);
    found.same += part.same;
    found.next = part.next;
  }
  return { namespaces, found };
}

export function draw({ namespaces, found }, where) {
  const { namespace, group: other } = where;
  const change = (event) => (location.hash = `${listAt(namespace, "compare")}/${encodeURIComponent(event.target.value)}`);
  const options = ["", ...namespaces.filter((name) => name !== namespace)];
  return h(
    "div",
    {},
    crumbs({ namespace }, "configs"),
    h("h1", {}, t("compare")),
    h("div", { class: "bar" }, `${namespace} ↔ `, h("select", { "aria-label": t("other_namespace"), onchange: change }, options.map((name) => h("option", { value: name, selected: name === other }, name || t("other_namespace"))))),
    other && drawFound(found, where),
  );
}

function drawFound({ items, same, next }, where) {
  const { namespace, group: other } = where;
  if (items.length === 0) return h("p", { class: "good" }, `✓ ${t("nothing_differs", { count: same })}`);
  const stateOf = ({ here, there }) => (!there ? t("only_in", { namespace }) : !here ? t("only_in", { namespace: other }) : t("differs"));
  const time = (side) => side && [when(side.modifyTime), side.srcUser && ` · ${side.srcUser}`];
  const columns = [
    { title: t("name"), is: "lead", cell: ({ dataId }) => dataId },
    { title: t("group"), cell: ({ groupName }) => groupName },
    { title: t("state"), cell: stateOf },
    { title: namespace, cell: ({ here }) => time(here) },
    { title: other, cell: ({ there }) => time(there) },
    { title: "", is: "act", cell: (row) => [
      row.here && mayWrite(other, "configs") && button(`→ ${other}`, () => takeOver(row, namespace, other), { "aria-label": t("take_over", { name: row.dataId, namespace: other }) }),
      " ",
      row.there && mayWrite(namespace, "configs") && button(`→ ${namespace}`, () => takeOver(row, other, namespace), { "aria-label": t("take_over", { name: row.dataId, namespace }) }),
    ] },
  ];
  return h(
    "div",
    {},
    h("p", { class: "quiet" }, t("same_configs", { count: same })),
    table(columns, items),
    next && button(t("after"), () => narrow(where, { from: next })),
  );
}

/** Shows what changes in the namespace `to`, and publishes it there. */
async function takeOver({ groupName: group, dataId: name }, from, to) {
  const [source, target] = [{ namespace: from, group, name }, { namespace: to, group, name }];
  const config = await get("console/cs/config", about(source));
  const { content, type, desc, appName, configTags, use, effect, schema } = config;
  const [found, reach] = await Promise.all([reviewed(about(target), { content, type }), get("console/cs/config/delivery", about(target))]);
  const now = found ? found.now : await get("console/cs/config", about(target)).catch(() => null);
  const md5 = now?.md5 ?? NOTHING;
  const publish = async () => {
    await post("console/cs/config", { ...about(target), content, type, desc, appName, configTags, use, effect, schema }, { casMd5: md5 });
    dialog.close();
    say(t("published"));
    lookAgain();
  };
  // Line by line: in the editor, where the lines that should stay can be put back.
  const editFirst = () => {
    keepDraft(target, { text: content.replace(/\r\n?/g, "\n"), md5 });
    dialog.close();
    location.hash = `${configAt(target)}/edit`;
  };
  const heading = t("take_over", { name, namespace: to });
  const dialog = h(
    "dialog",
    { class: "wide", "aria-label": heading },
    h("h1", {}, heading),
    drawReach(reach),
    drawChanges(found?.changes),
    h("div", { class: "bar" }, button(t("publish"), publish, { class: "first" }), now && button(t("edit_first"), editFirst), button(t("back"), () => dialog.close())),
  );
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}
