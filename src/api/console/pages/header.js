// What stands above each page: where one is, where one can go, who is logged in, and what everybody
// must know, such as a server that does not answer.

import { token } from "./api.js";
import { listAt } from "./address.js";
import { button, h, say } from "./dom.js";
import { firstModule, isAdministrator, isEnabled, knownPasswords, loadMe, markRights, namespaces, seeAs, whoSees } from "./me.js";
import { openSearch } from "./search.js";
import { leave } from "./session.js";
import { changeLanguage, language, t } from "./texts.js";

export const header = document.querySelector("header");
export const band = document.querySelector("[role=alert]");

/** Since when the server has not answered, and since when the page stands still because somebody wants that. */
export const state = { silentSince: null, pausedSince: null, isOpenToAll: false };

let where = null;

export function drawBand() {
  const { silentSince, isOpenToAll } = state;
  const text = silentSince ? t("no_answer", { since: silentSince.toLocaleTimeString() }) : isOpenToAll ? t("open_door") : null;
  const seenAs = whoSees() && h("div", { class: "band" }, t("seen_as", { name: whoSees() }), " ", button(t("end"), () => seeAs(null)));
  const names = knownPasswords().join(", ");
  const passwords = names && h("div", { class: "band" }, t("known_passwords", { names }), " ", h("a", { href: "#/people" }, t("people")));
  band.replaceChildren(...[text && h("div", { class: "band" }, text), passwords, seenAs].filter(Boolean));
}

/** @param isLive whether the page follows changes by itself */
export function drawHeader(place, isLive) {
  where = place;
  const link = (text, to, is) => h("a", { href: to, "aria-current": is && "page" }, text);
  const lacks = markRights(where.namespace);
  const known = namespaces();
  // One that may not be read, or is not there, is named all the same.
  const all = known.some(({ namespace }) => namespace === where.namespace) ? known : [{ namespace: where.namespace }, ...known];
  const options = all.map(({ namespace, name }) => h("option", { value: namespace, selected: namespace === where.namespace }, name || namespace));
  header.replaceChildren(
    h("a", { class: "name", href: "#/" }, "nacre"),
    h("select", { "aria-label": t("namespace"), onchange: changeNamespace }, options),
    button([t("search"), h("kbd", {}, "Ctrl+K")], openSearch, { class: "search", "aria-label": t("search") }),
    h(
      "div",
      { class: "row" },
      h(
        "nav",
        {},
        link(t("now"), "#/", where.path === ""),
        isEnabled("services") && link(t("services"), listAt(where.namespace, "services"), /\/services/.test(where.path)),
        isEnabled("configs") && link(t("configs"), listAt(where.namespace, "configs"), /\/(configs|deleted|compare)/.test(where.path)),
        link(t("namespaces"), "#/namespaces", where.path === "namespaces"),
        link(t("clients"), "#/clients", /^clients/.test(where.path)),
        isAdministrator() && link(t("node"), "#/node", where.path === "node"),
        isAdministrator() && link(t("limits"), "#/limits", where.path === "limits"),
        isAdministrator() && link(t("people"), "#/people", where.path === "people"),
      ),
      h(
        "div",
        { class: "rest" },
        isLive && drawPause(),
        lacks.includes("services") && lacks.includes("configs") && button(t("read_only"), () => say(t("no_write", { namespace: where.namespace })), { class: "tag" }),
        token() && h("span", { class: "quiet" }, sessionStorage.getItem("nacre.user")),
        token() && button(t("log_out"), leave),
        button(language() === "en" ? drawChinese() : t("language"), changeLanguage, { "aria-label": t("language") }),
      ),
    ),
  );
  // On a phone the pages do not fit beside each other. Their places are known when the browser draws.
  const here = header.querySelector("nav [aria-current]");
  requestAnimationFrame(() => here?.scrollIntoView({ block: "nearest", inline: "nearest" }));
}

/** 中文 as lines: a browser takes longer to find a font that has it than to draw the rest of the page. */
function drawChinese() {
  const [picture, lines] = ["svg", "path"].map((name) => document.createElementNS("http://www.w3.org/2000/svg", name));
  picture.setAttribute("viewBox", "0 0 30 15");
  lines.setAttribute("d", "M2 4h10v5H2zM7 1v13M16 4h12M22 1v3M18.5 4c1 5 4 8 9 10M25.5 4c-1 5-4 8-9 10");
  picture.append(lines);
  return picture;
}

/** Namespaces may have come and gone, and so may rights. */
export async function refresh(isLive) {
  const before = JSON.stringify([namespaces(), isAdministrator()]);
  const passwords = knownPasswords().join();
  await loadMe().catch(() => {});
  if (knownPasswords().join() !== passwords) drawBand();
  if (JSON.stringify([namespaces(), isAdministrator()]) !== before) drawHeader(where, isLive);
}

function drawPause() {
  const { pausedSince } = state;
  const toggle = () => {
    state.pausedSince = pausedSince ? null : new Date();
    drawHeader(where, true);
    header.querySelector(".live button").focus();
    dispatchEvent(new Event("nacre-paused"));
  };
  return h(
    "span",
    { class: "live" },
    h("span", { class: pausedSince ? "warn" : "quiet" }, pausedSince ? t("paused", { since: pausedSince.toLocaleTimeString() }) : [h("span", { class: "good" }, "● "), t("live")]),
    button(t(pausedSince ? "go_on" : "pause"), toggle),
  );
}

function changeNamespace(event) {
  const namespace = event.target.value;
  sessionStorage.setItem("nacre.namespace", namespace);
  // Now is about a namespace, too, without having it in its address.
  if (where.path === "") dispatchEvent(new Event("hashchange"));
  else location.hash = listAt(namespace, /\/(configs|deleted|compare)/.test(where.path) ? "configs" : firstModule());
}
