// Puts newer elements in place of older ones. Nobody's focus is taken away, and rows do not move
// while somebody is at them: new ones wait behind a button, and those that are gone stay greyed.

import { lookAgain } from "./address.js";
import { h } from "./dom.js";
import { t } from "./texts.js";

const REACHABLE = "a[href], button, input, select, textarea, summary";

/** Milliseconds without a key or a move of the pointer after which rows may move again. */
const REST = 5000;

let usedAt = -REST;
for (const kind of ["pointermove", "pointerdown", "touchmove", "keydown", "wheel"]) {
  addEventListener(kind, () => (usedAt = performance.now()), { capture: true, passive: true });
}

/** A click needs the element on which it began. */
let isPressed = false;
addEventListener("pointerdown", () => (isPressed = true), { capture: true });
for (const kind of ["pointerup", "pointercancel"]) addEventListener(kind, () => (isPressed = false), { capture: true });

const isUsed = () => performance.now() - usedAt < REST;

/** Whether somebody would lose what he is doing if the page was drawn now. */
export function isBusy(page) {
  if (isPressed || document.querySelector("dialog")) return true;
  const hasSelected = !getSelection().isCollapsed;
  return isUsed() && (hasSelected || page.querySelector("input:not([type=checkbox]):focus, select:focus") !== null);
}

const isAtRows = (page) => isUsed() || page.querySelector("table[data-list]:is(:hover, :focus-within)") !== null;

const nameOf = (element) => `${element.tagName} ${element.getAttribute("aria-label") ?? element.textContent}`;

/** The element's name, and its number among those of the same name. */
function placeOf(page, element) {
  const name = nameOf(element);
  const same = [...page.querySelectorAll(REACHABLE)].filter((other) => nameOf(other) === name);
  return { name, number: same.indexOf(element) };
}

/**
 * @param isLive nobody has asked for it: rows keep their places
 * @returns whether something waits to be shown
 */
export function redraw(page, content, isLive) {
  const active = document.activeElement;
  const place = active !== page && page.contains(active) ? placeOf(page, active) : null;
  const open = [...page.querySelectorAll("details")].map((details) => details.open);
  const scrolled = [...page.querySelectorAll("pre")].map(({ scrollLeft, scrollTop }) => [scrollLeft, scrollTop]);
  const waiting = isLive ? keepRows(page, content) : null;
  page.replaceChildren(content);
  if (waiting) page.prepend(waiting);
  page.querySelectorAll("details").forEach((details, number) => (details.open ||= open[number] ?? false));
  page.querySelectorAll("pre").forEach((text, number) => scrolled[number]?.some(Boolean) && text.scrollTo(...scrolled[number]));
  if (place) focusAgain(page, place, active);
  return waiting !== null;
}

/** Also with what is typed there and not sent yet. */
function focusAgain(page, { name, number }, before) {
  const same = [...page.querySelectorAll(REACHABLE)].filter((other) => nameOf(other) === name);
  const now = same[number] ?? same.at(-1) ?? page;
  now.focus({ preventScroll: true });
  if (now === before || before.type !== "search") return;
  now.value = before.value;
  now.setSelectionRange(before.selectionStart, before.selectionEnd);
}

/** Moves the rows of `content` to where those of `page` are. Returns the button for what waits. */
function keepRows(page, content) {
  const mayMove = !isAtRows(page);
  let [added, gone] = [0, 0];
  for (const list of content.querySelectorAll("table[data-list]")) {
    const before = page.querySelector(`table[data-list="${list.dataset.list}"]`);
    if (!before) continue;
    const rows = new Map([...list.tBodies[0].rows].map((row) => [row.key, row]));
    const past = [...before.tBodies[0].rows];
    for (const row of past) {
      const now = rows.get(row.key);
      if (now && stateOf(now) !== stateOf(row)) now.classList.add("fresh");
    }
    if (mayMove) continue;
    const known = new Set(past.map(({ key }) => key));
    added += [...rows.keys()].filter((key) => !known.has(key)).length;
    list.tBodies[0].replaceChildren(...past.map((row) => rows.get(row.key) ?? leave(row)));
    gone += past.filter(({ key }) => !rows.has(key)).length;
  }
  if (added + gone === 0) return null;
  const text = [added && t("rows_new", { count: added }), gone && t("rows_gone", { count: gone })].filter(Boolean).join(", ");
  return h("button", { type: "button", class: "waiting", onclick: lookAgain }, text);
}

const stateOf = (row) => [...row.querySelectorAll(".good, .warn, .bad")].map((element) => element.className).join();

/** What is gone can be read, not used. */
function leave(row) {
  row.classList.add("gone");
  row.inert = true;
  return row;
}
