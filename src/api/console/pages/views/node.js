// The nodes of the cluster, and how the one that answers is doing.

import { get, metrics } from "../api.js";
import { h, table } from "../dom.js";
import { t } from "../texts.js";
import { drawStuck, loadStuck } from "./clients.js";

export const title = "node";
export const live = true;

/** The used share of a limit from which on it is near. */
const NEAR = 0.8;

/** Seconds that each core has worked, and the age of the process then. */
let before = null;

/** What this node says of itself: its metrics, as far as an operator looks at them first. */
async function loadFacts() {
  const lines = (await metrics()).matchAll(/^(\w+)(?:\{\w+="([^"]*)"\})? ([\d.e+-]+)$/gm);
  const all = Map.groupBy([...lines], ([, name]) => name);
  const sum = (name) => (all.get(name) ?? []).reduce((total, [, , , value]) => total + Number(value), 0);
  const now = { age: sum("process_uptime_seconds"), busy: (all.get("nacre_core_busy_seconds_total") ?? []).map(([, , , seconds]) => Number(seconds)) };
  const past = before?.age < now.age ? before : { age: 0, busy: [] };
  before = now;
  return {
    clients: sum("nacre_connections"),
    memory: sum("process_resident_memory_bytes"),
    free: sum("nacre_store_free_bytes"),
    cores: now.busy.map((seconds, core) => Math.round(((seconds - (past.busy[core] ?? 0)) / (now.age - past.age)) * 100)),
    near: (all.get("nacre_limit_used_ratio") ?? []).filter(([, , , used]) => used >= NEAR).map(([, , limit, used]) => [limit, Math.round(used * 100)]),
    isReadOnly: sum("nacre_store_read_only") + sum("nacre_store_latched") > 0,
  };
}

const size = (bytes) => {
  const [count, unit] = bytes < 1e9 ? [bytes / 1e6, "megabyte"] : [bytes / 1e9, "gigabyte"];
  return new Intl.NumberFormat(document.documentElement.lang, { style: "unit", unit, maximumSignificantDigits: 3 }).format(count);
};

function drawFacts({ clients, memory, free, cores, near, isReadOnly }, version) {
  const facts = [[t("version"), version], [t("clients"), clients], [t("cores_busy"), cores.map((share) => `${share} %`).join(" · ")], [t("memory"), size(memory)], [t("disk_free"), size(free)]];
  const limits = near.map(([limit, used]) => `${limit.replaceAll("_", " ")} ${used} %`).join(", ");
  return [
    h("h2", {}, t("host")),
    isReadOnly && h("p", { class: "note bad" }, `✗ ${t("no_writes")}`),
    h("dl", { class: "line" }, facts.map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value)))),
    h("p", { class: limits ? "note warn" : "quiet" }, limits ? `! ${t("near_limit", { limits })}` : t("no_limit")),
  ];
}

export async function load() {
  const asked = [get("console/core/cluster/nodes"), get("console/server/state"), loadStuck(), loadFacts()];
  const [nodes, server, stuck, facts] = await Promise.all(asked);
  const leader = nodes[0]?.extendInfo?.raftMetaData?.metaDataMap?.naming_service_metadata?.leader ?? "";
  return {
    version: server.version,
    stuck,
    facts,
    nodes: nodes.map(({ address, ip, state, extendInfo }) => ({
      address, state, version: extendInfo?.version ?? "", leads: leader === `${ip}:${extendInfo?.raftPort}`,
    })),
  };
}

export function draw({ nodes, version, stuck, facts }) {
  const columns = [
    { title: t("member"), is: "lead", cell: ({ address }) => h("span", { class: "mono" }, address) },
    { title: t("state"), is: "state", cell: ({ state }) => h("span", { class: state === "UP" ? "good" : "bad" }, state === "UP" ? `✓ ${t("node_up")}` : `✗ ${t("node_away", { state })}`) },
    { title: t("role"), cell: ({ leads }) => leads && t("is_leader") },
    { title: t("version"), cell: ({ version: own }) => own },
  ];
  const away = nodes.filter(({ state }) => state !== "UP").length;
  const hasMajority = nodes.length > away * 2;
  const risk = away > 0 && h("p", { class: `note ${hasMajority ? "warn" : "bad"}` }, t(hasMajority ? "majority" : "no_majority", { away, all: nodes.length }));
  const list = table(columns, nodes, { list: "nodes", key: ({ address }) => address });
  return h("div", {}, h("h1", {}, t("node")), risk, list, drawStuck(stuck), drawFacts(facts, version));
}
