// Which clients have the newest state, shown below a configuration and a service.

import { h, table } from "./dom.js";
import { t } from "./texts.js";
import { when } from "./times.js";

/** @param found the answer of `…/delivery` */
export function drawDelivery({ clients, haveNewest, slowestMs, longPolls, rows, silent }) {
  const columns = [
    { title: t("address"), is: "lead", cell: ({ clientId, ip }) => h("a", { class: "mono", href: `#/clients/${encodeURIComponent(clientId)}` }, ip) },
    { title: t("application"), cell: ({ appName }) => appName },
    { title: t("state"), is: "state", cell: ({ hasNewest, state }) =>
      hasNewest ? h("span", { class: "good" }, `✓ ${t("has_newest")}`) : h("span", { class: "warn" }, `✗ ${t("lacks_newest")}: ${t(`push ${state}`)}`) },
    { title: t("told"), cell: ({ pushedTime, acknowledgedAfterMs: after }) =>
      pushedTime && [when(pushedTime), after === null ? "" : ` · ${after} ms`] },
  ];
  return h(
    "section",
    {},
    h("h2", {}, clients > 0 ? t("newest_state", { have: haveNewest, all: clients }) : t("clients")),
    silent.length > 0 && h("p", { class: "note warn" }, t("silent_nodes", { nodes: silent.join(", ") })),
    slowestMs > 0 && h("p", { class: "quiet" }, t("slowest", { ms: slowestMs })),
    longPolls > 0 && h("p", { class: "quiet" }, t("long_polls", { count: longPolls })),
    rows.length > 0 ? table(columns, rows) : longPolls === 0 && h("p", { class: "quiet" }, t("nothing_told")),
    clients > rows.length && h("p", { class: "quiet" }, t("rows", { total: clients })),
  );
}
