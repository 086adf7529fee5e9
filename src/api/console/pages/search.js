// The search field: services and configurations of all namespaces by a part of their name.

import { get } from "./api.js";
import { configAt, serviceAt } from "./address.js";
import { button, h } from "./dom.js";
import { t } from "./texts.js";

/** Hits that are shown, and those of each kind among which the best are looked for. */
const SHOWN = 12;
const ASKED = 100;

/** Milliseconds without a key after which a text is searched. */
const REST = 150;

export const configAddress = ({ namespaceId, groupName, dataId }) => configAt({ namespace: namespaceId, group: groupName, name: dataId });
export const serviceAddress = ({ namespaceId, groupName, serviceName }) => serviceAt({ namespace: namespaceId, group: groupName, name: serviceName });
export const findAddress = (text, inContents) => `#/find?${new URLSearchParams({ text, ...(inContents && { contents: true }) })}`;

/** First what is called so, then what begins so; shorter names before longer ones. */
function nearest(text) {
  const begins = ({ name }) => name.toLowerCase().startsWith(text.toLowerCase());
  return (one, other) => begins(other) - begins(one) || one.name.length - other.name.length || (one.name < other.name ? -1 : 1);
}

/** Opens the field. Enter goes to the first hit, the arrows to the others. */
export function openSearch() {
  if (document.querySelector("dialog")) return;
  const hits = h("ul", { class: "hits" });
  const input = h("input", { type: "search", "aria-label": t("search"), placeholder: t("search"), autocomplete: "off", oninput: () => search(REST) });
  const dialog = h("dialog", { class: "search", "aria-label": t("search"), onkeydown: move }, h("form", { onsubmit: enter }, input), hits, button(t("keys"), help, { class: "link" }));
  let [asked, timer, looked] = [0, 0, Promise.resolve()];

  function search(rest) {
    clearTimeout(timer);
    const number = ++asked;
    looked = new Promise((done) => (timer = setTimeout(() => look(number).then(done, done), rest)));
    return looked;
  }

  async function look(number) {
    const text = input.value.trim();
    if (!text) return hits.replaceChildren();
    // Enter must not lead to another namespace if this one has such a name.
    const here = sessionStorage.getItem("nacre.namespace");
    const [own, all] = await Promise.all([here, undefined].map((namespaceId) => get("console/nacre/find", { text, namespaceId, pageSize: ASKED })));
    if (number !== asked) return;
    const both = ({ configs, services }) => [
      ...configs.map((row) => ({ ...row, name: row.dataId, to: configAddress(row), kind: t("config") })),
      ...services.map((row) => ({ ...row, name: row.serviceName, to: serviceAddress(row), kind: t("service") })),
    ];
    const others = both(all).filter(({ namespaceId }) => namespaceId !== here);
    const found = [...both(own).sort(nearest(text)), ...others.sort(nearest(text))].slice(0, SHOWN);
    const hit = ({ to, name, kind, namespaceId, groupName }) =>
      h("li", {}, h("a", { href: to, onclick: () => dialog.close() }, name, h("span", { class: "quiet" }, ` ${kind} · ${namespaceId} / ${groupName}`)));
    hits.replaceChildren(
      ...found.map(hit),
      h("li", {}, h("a", { href: findAddress(text, true), onclick: () => dialog.close() }, t("find_in_contents", { text }))),
    );
  }

  async function enter(event) {
    event.preventDefault();
    await search(0); // What was typed last may not have been searched yet.
    hits.querySelector("a")?.click();
  }

  function help() {
    dialog.close();
    dispatchEvent(new Event("nacre-keys"));
  }

  function move(event) {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!step) return;
    event.preventDefault();
    const all = [input, ...hits.querySelectorAll("a")];
    all[(all.indexOf(document.activeElement) + step + all.length) % all.length].focus();
  }

  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}
