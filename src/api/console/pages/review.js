// What publishing a text would do, as the server finds it.

import { post } from "./api.js";
import { button, h } from "./dom.js";
import { t } from "./texts.js";

/** Bytes of a text that the server reviews. */
const BYTES_MAX = 1024 * 1024;

/** The MD5 of no text: as a condition it creates, and never replaces. */
export const NOTHING = "d41d8cd98f00b204e9800998ecf8427e";

/**
 * Asks for a review of `content`. With `before` it is compared with that text, else with the
 * published one.
 * @returns `null` if the text is too long
 */
export async function reviewed(about, { content, type, baseMd5, before }) {
  const isLong = [content, before ?? ""].some((text) => new Blob([text]).size > BYTES_MAX);
  return isLong ? null : post("console/nacre/review", { ...about, content, type, baseMd5, before });
}

/** Shows the lines that differ, with their changed words. `null`: a text is too long for it. */
export function drawChanges(changes) {
  if (!changes) return h("p", { class: "note" }, t("too_long"));
  const { hunks, added, cut, isWhole } = changes;
  if (hunks.length === 0) return h("p", {}, t("exact_same"));
  const fold = () => h("tr", {}, h("td", { colspan: 4, class: "quiet" }, "⋯"));
  const rows = hunks.flatMap((hunk, at) => [at > 0 && fold(), ...hunk.map(drawLine)]);
  return h(
    "div",
    {},
    h("p", { class: "quiet" }, t("lines_changed", { added, cut })),
    h("table", { class: "diff" }, h("tbody", {}, rows)),
    !isWhole && h("p", { class: "note" }, t("too_different")),
  );
}

function drawLine({ kind, before, after, parts, isOpen }) {
  const shown = parts.map((part, at) => {
    const text = part.replace("\r", "␍");
    return at % 2 === 1 ? h("mark", {}, text) : text;
  });
  const numbers = [before, after, kind].map((cell) => h("td", { class: "line" }, cell ?? ""));
  const end = isOpen && kind !== " " && h("span", { class: "quiet" }, ` (${t("no_line_end")})`);
  return h("tr", { class: { "+": "added", "-": "cut" }[kind] }, numbers, h("td", {}, shown, end));
}

/** The problems of a text; `go` is called with the one that was chosen. */
export function drawProblems(problems, go) {
  const line = (problem) => {
    const { line, column, why } = problem;
    return h("li", {}, button(`${t("place", { line, column })}: ${why}`, () => go(problem), { class: "link" }));
  };
  return h("ul", { class: "problems" }, problems.map(line));
}

/** Whom a change reaches. `delivery`: the answer of `…/delivery`. */
export function drawReach({ clients, longPolls, rows }) {
  const count = clients + longPolls;
  if (count === 0) return h("p", { class: "quiet" }, t("reaches_nobody"));
  const applications = new Map();
  for (const { appName } of rows) {
    if (appName) applications.set(appName, (applications.get(appName) ?? 0) + 1);
  }
  const named = [...applications].map(([name, clients]) => `${name} ${clients}`).join(", ");
  return h("p", {}, t("reaches", { count }), named && ` (${named})`);
}
