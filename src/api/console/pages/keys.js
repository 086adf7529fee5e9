// Keys: Ctrl+K opens the search, and a letter presses the button that has it as `data-key`.

import { button, h } from "./dom.js";
import { openSearch } from "./search.js";
import { t } from "./texts.js";

/** Set if single letters do nothing, for people whose tools type letters by themselves. */
const OFF = "nacre.letters-off";

// The search field leads here, too, where letters do nothing.
addEventListener("nacre-keys", openHelp);

const KEYS = [["Ctrl+K  /", "search"], ["e", "edit"], ["v", "versions"], ["Ctrl+S", "review"], ["Ctrl+Enter", "publish"], ["F8", "next_problem"], ["?", "keys"]];

addEventListener("keydown", (event) => {
  const isControl = event.ctrlKey || event.metaKey;
  if (isControl && event.key.toLowerCase() === "k") {
    event.preventDefault();
    openSearch();
    return;
  }
  if (isControl || event.altKey || event.target.closest("input, textarea, select, dialog") || localStorage.getItem(OFF)) return;
  const work = { "/": openSearch, "?": openHelp }[event.key] ?? pressed(event.key);
  if (!work) return;
  event.preventDefault();
  work();
});

function pressed(key) {
  const found = [...document.querySelectorAll("main [data-key]")].find((each) => each.dataset.key === key);
  return found && (() => found.click());
}

function openHelp() {
  const change = ({ target }) => (target.checked ? localStorage.removeItem(OFF) : localStorage.setItem(OFF, "true"));
  const letters = h("input", { type: "checkbox", checked: !localStorage.getItem(OFF), onchange: change });
  const dialog = h(
    "dialog",
    { "aria-label": t("keys") },
    h("h1", {}, t("keys")),
    h("dl", {}, KEYS.map(([key, name]) => [h("dt", {}, h("kbd", {}, key)), h("dd", {}, t(name))])),
    h("p", {}, h("label", {}, letters, ` ${t("letters_on")}`)),
    button(t("back"), () => dialog.close()),
  );
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}
