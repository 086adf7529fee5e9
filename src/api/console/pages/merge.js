// Two people have changed the same lines: both texts, and a choice for each place.

import { h } from "./dom.js";
import { t } from "./texts.js";

/** The text of agreed pieces; `choices` has the texts for the others. */
export const joined = (pieces, choices = []) => {
  const left = [...choices];
  return pieces.map(({ text }) => text ?? left.shift()).join("");
};

/**
 * @param pieces `merge` of a review
 * @param who the other person
 * @param done called with the whole text once every place is decided
 */
export function drawMerge(pieces, who, done) {
  const places = pieces.map((piece, at) => ({ piece, before: pieces[at - 1]?.text })).filter(({ piece }) => piece.text === undefined);
  const form = h(
    "form",
    { class: "merge", onsubmit: submit },
    h("p", { class: "note warn" }, t("same_lines", { who, count: places.length })),
    places.map(({ piece, before }, number) => drawPlace(piece, before, number, who)),
    h("button", { class: "first" }, t("go_on")),
  );
  function submit(event) {
    event.preventDefault();
    const given = new FormData(form);
    const choices = places.map(({ piece }, number) => {
      const choice = given.get(`place ${number}`);
      return choice === "both" ? piece.mine + piece.theirs : piece[choice];
    });
    done(joined(pieces, choices));
  }
  return form;
}

function drawPlace({ mine, theirs }, before, number, who) {
  const choice = (value, label, text) =>
    h("label", {}, h("input", { type: "radio", name: `place ${number}`, value, required: true }), label, text !== null && h("pre", { class: "text" }, text || t("nothing")));
  const line = before?.trimEnd().split("\n").at(-1);
  return h(
    "fieldset",
    {},
    h("legend", {}, line ? t("after_line", { line: line.trim() }) : t("at_begin")),
    choice("mine", t("mine"), mine),
    choice("theirs", t("theirs", { who }), theirs),
    choice("both", t("both"), null),
  );
}
