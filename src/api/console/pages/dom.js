// Elements, lists and dialogs. Texts are only ever set as texts: nothing here reads markup.

import { t } from "./texts.js";

/**
 * Makes an element. Attributes that begin with `on` are listeners; `null` and `false` are left out.
 * @param {string} tag
 * @param {Record<string, any>} attributes
 * @param {...any} children elements, texts, lists of them, or nothing
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === null || value === undefined || value === false) continue;
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (name === "value") element.value = value;
    else element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(2).filter((child) => child !== null && child !== undefined && child !== false));
  return element;
}

/** A button that is off while its work runs. */
export function button(text, work, attributes = {}) {
  const element = h("button", { type: "button", ...attributes }, ...[text].flat());
  element.addEventListener("click", async () => {
    element.disabled = true;
    try {
      await work();
    } catch (error) {
      say(error.message);
    } finally {
      element.disabled = false;
    }
  });
  return element;
}

const status = h("div", { role: "status", "aria-live": "polite" });
document.body.append(status);

/** Tells the result of what somebody did; read aloud by screen readers. Below a dialog nobody would see it. */
export function say(text) {
  const place = [...document.querySelectorAll("dialog[open]")].at(-1) ?? document.body;
  if (status.parentElement !== place) place.append(status);
  status.replaceChildren(text);
  clearTimeout(say.timer);
  say.timer = setTimeout(() => status.replaceChildren(), 6000);
}

/**
 * A table that becomes cards on phones. A column is a `number`, what leads the card (`lead`), a
 * `state` that needs no title there, or what can be done (`act`).
 * @param {{title: string, cell: (row: any) => any, is?: "number" | "lead" | "state" | "act"}[]} columns
 * @param {{list?: string, key?: (row: any) => string, mark?: (row: any) => string}} about the name of a
 * list that is live, and what tells its rows apart (redraw.js)
 */
export function table(columns, rows, { list, key, mark } = {}) {
  const cells = columns.map(({ title, cell, is }) => rows.map((row) => h("td", { "data-title": title, class: is }, cell(row))));
  // A column without any value says nothing.
  const shown = columns.map((_, at) => at).filter((at) => cells[at].some((cell) => cell.textContent || cell.firstElementChild));
  const head = shown.map((at) => h("th", { scope: "col", class: columns[at].is }, columns[at].title));
  const line = (row, number) => Object.assign(h("tr", { class: mark?.(row) }, shown.map((at) => cells[at][number])), { key: key?.(row) });
  return h("table", { class: "cards", "data-list": list }, h("thead", {}, h("tr", {}, head)), h("tbody", {}, rows.map(line)));
}

/** Buttons for the pages of a list. `go` gets the number of a page. */
export function pages(number, all, total, go) {
  if (all <= 1) return h("p", { class: "quiet" }, t("rows", { total }));
  return h(
    "div",
    { class: "bar" },
    button(t("before"), () => go(number - 1), { disabled: number <= 1 }),
    t("page", { number, all, total }),
    button(t("after"), () => go(number + 1), { disabled: number >= all }),
  );
}

/**
 * Asks with a dialog, and waits. `fields` are inputs by name: label, and attributes of the input.
 * `others` are further ways to answer; without an `action` they are the only ones. `error` says what
 * was wrong with the answer before. `kind` is the class of the dialog.
 * @returns {Promise<Record<string, string> | null>} `null` if it was closed
 */
export function ask({ title, text, error, kind, fields = {}, action, danger = false, others = [], isNeeded = false }) {
  return new Promise((done) => {
    const inputs = Object.entries(fields).map(([name, { label, options, ...rest }]) => {
      const input = options
        ? h("select", { name, ...rest }, options.map(([value, shown]) => h("option", { value, selected: value === rest.value }, shown)))
        : h("input", { name, ...rest });
      return h("label", {}, label, input);
    });
    const close = () => dialog.close();
    const form = h(
      "form",
      { class: "fields", method: "dialog" },
      h("h1", {}, title),
      text && h("p", {}, text),
      inputs,
      error && h("p", { class: "bad", role: "alert" }, `✗ ${error}`),
      h(
        "div",
        { class: "bar" },
        action && h("button", { class: danger ? "danger" : "first" }, action),
        others,
        !isNeeded && h("button", { type: "button", onclick: close }, t("cancel")),
      ),
    );
    const dialog = h("dialog", { class: kind, "aria-label": title }, form);
    let answer = null;
    form.addEventListener("submit", () => (answer = Object.fromEntries(new FormData(form))));
    dialog.addEventListener("close", () => {
      dialog.remove();
      done(answer);
    });
    document.body.append(dialog);
    dialog.showModal();
  });
}
