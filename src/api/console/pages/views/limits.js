// Rules for requests and connections. Each node has its own; a change goes to all of them.

import { get, put, remove } from "../api.js";
import { ask, button, h, say, table } from "../dom.js";
import { lookAgain } from "../address.js";
import { t } from "../texts.js";

export const title = "limits";
export const live = true;

const PATH = "console/nacre/limits";
const SETTING = "nacos.plugin.control.manager.type=nacos";

export const load = () => get(PATH);

const sum = (rows, name) => rows.reduce((total, row) => total + row[name], 0);

/** The rules of all nodes: a rule that not all have, or not all alike, says where it is. */
function joined(nodes) {
  const groups = new Map();
  for (const { node, rules } of nodes) {
    for (const rule of rules) {
      const alike = [rule.pointName, rule.maxCount, rule.period, rule.monitorType].join(" ");
      groups.set(alike, [...(groups.get(alike) ?? []), { node, ...rule }]);
    }
  }
  return [...groups.values()].map((all) => ({
    ...all[0],
    on: all.length < nodes.length ? all.map(({ node }) => node).join(", ") : "",
    ...Object.fromEntries(["perSecond", "denied", "monitored"].map((name) => [name, sum(all, name)])),
  }));
}

export function draw({ nodes, silent, points }) {
  const isOn = nodes.some(({ on }) => on);
  const columns = [
    { title: t("requests"), is: "lead", cell: ({ pointName, on }) => [h("span", { class: "mono" }, pointName), on && h("div", { class: "warn" }, t("only_nodes", { nodes: on }))] },
    { title: t("requests_at_most"), cell: ({ maxCount, period }) => `${maxCount} / ${t(`period ${period}`)}` },
    { title: t("over_limit"), cell: ({ monitorType }) => t(`over ${monitorType}`) },
    { title: t("rate_now"), is: "number", cell: ({ perSecond }) => t("rate", { count: perSecond }) },
    { title: t("refused_count"), is: "number", cell: ({ denied }) => denied },
    { title: t("monitored_count"), is: "number", cell: ({ monitored }) => monitored },
    { title: "", is: "act", cell: (rule) => h(
      "div",
      { class: "actions" },
      button(t("change_rule"), () => change(rule, points), { "aria-label": `${t("change_rule")} ${rule.pointName}` }),
      button(t("end_rule"), () => end(rule), { class: "danger", "aria-label": `${t("end_rule")} ${rule.pointName}` }),
    ) },
  ];
  const rules = joined(nodes);
  return h(
    "div",
    {},
    h("h1", {}, t("limits")),
    silent.length > 0 && h("p", { class: "note warn" }, t("silent_nodes", { nodes: silent.join(", ") })),
    !isOn && h("p", { class: "note" }, t("limits_off", { setting: SETTING })),
    isOn && [
      nodes.length > 1 && h("p", { class: "quiet" }, t("limits_scope")),
      h("div", { class: "bar" }, button(t("add_rule"), () => change(null, points), { class: "first" })),
      rules.length > 0 ? table(columns, rules, { list: "rules", key: ({ pointName, on }) => `${pointName} ${on}` }) : h("p", { class: "note" }, t("no_rules")),
      drawConnections(nodes),
    ],
  );
}

function drawConnections(nodes) {
  const limit = ({ countLimit }) => (countLimit < 0 ? t("unlimited") : countLimit);
  const rows = nodes.map(({ node, connections }) => ({ node, ...connections }));
  const columns = [
    { title: t("member"), is: "lead", cell: ({ node }) => h("span", { class: "mono" }, node || t("host")) },
    { title: t("requests_at_most"), is: "number", cell: limit },
    { title: t("connections_open"), is: "number", cell: ({ open }) => open },
    { title: t("connections_refused"), is: "number", cell: ({ refused }) => refused },
    { title: t("watched_clients"), cell: ({ monitorIpList }) => monitorIpList.join(", ") },
  ];
  return [
    h("h2", {}, t("connections")),
    table(columns, rows, { list: "connections", key: ({ node }) => node }),
    h("div", { class: "bar" }, button(t("change_rule"), () => changeConnections(rows[0]), { "aria-label": `${t("change_rule")}: ${t("connections")}` })),
  ];
}

/** Says what came of a change: nodes that were away do not have it. */
function tell({ silent, refused }, done) {
  const missed = [...silent, ...refused.map(({ node, why }) => `${node} (${why})`)];
  say(missed.length ? `${t(done)} ${t("rule_missed", { nodes: missed.join(", ") })}` : t(done));
  lookAgain();
}

/** Asks until the server takes it, or somebody gives up. */
async function insist(question, work) {
  for (let error = null; ; ) {
    const given = await ask({ ...question(), error });
    if (!given) return;
    try {
      return tell(await work(given), "rule_set");
    } catch (refused) {
      error = refused.message;
      question = ((before) => () => withValues(before(), given))(question);
    }
  }
}

/** The same question with what was answered before. */
function withValues(question, given) {
  const fields = Object.entries(question.fields).map(([name, field]) => [name, { ...field, value: given[name] ?? field.value }]);
  return { ...question, fields: Object.fromEntries(fields) };
}

function change(rule, points) {
  const name = rule ? {} : { pointName: { label: t("requests"), options: points.map((point) => [point, point]) } };
  const options = (kind, ...all) => all.map((each) => [each, t(`${kind} ${each}`)]);
  const fields = {
    ...name,
    maxCount: { label: t("requests_at_most"), type: "number", min: 0, max: 4294967295, required: true, value: rule?.maxCount ?? 100 },
    period: { label: t("per_period"), options: options("period", "SECONDS", "MINUTES", "HOURS"), value: rule?.period ?? "SECONDS" },
    monitorType: { label: t("over_limit"), options: options("over", "intercept", "monitor"), value: rule?.monitorType ?? "intercept" },
  };
  const title = rule ? `${t("change_rule")}: ${rule.pointName}` : t("add_rule");
  return insist(() => ({ title, fields, action: t("save") }), (given) => put(PATH, { pointName: rule?.pointName, ...given }));
}

async function end({ pointName }) {
  const question = { title: t("end_rule_of", { name: pointName }), text: t("end_rule_text"), action: t("end_rule"), danger: true };
  if (await ask(question)) tell(await remove(PATH, { pointName }), "rule_ended");
}

function changeConnections({ countLimit, monitorIpList }) {
  const fields = {
    countLimit: { label: t("connections_max"), type: "number", min: 0, placeholder: t("bare_unlimited"), value: countLimit < 0 ? "" : countLimit },
    monitorIpList: { label: t("watched_clients"), value: monitorIpList.join(", ") },
  };
  return insist(() => ({ title: t("connections"), text: t("watched_hint"), fields, action: t("save") }), (given) => put(`${PATH}/connections`, given));
}
