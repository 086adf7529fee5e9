// Writing a configuration: a text with its problems, a review of what it changes, and publishing on
// the condition that nobody else has published meanwhile.

import { get, post } from "../api.js";
import { about, configAt, listAt, lookAgain } from "../address.js";
import { button, h, say } from "../dom.js";
import { listed } from "../beta.js";
import { behind } from "../colours.js";
import { draftOf, dropDraft, keepDraft } from "../drafts.js";
import { withEndings } from "../endings.js";
import { mayWrite } from "../me.js";
import { drawMerge, joined } from "../merge.js";
import { NOTHING, drawChanges, drawProblems, drawReach, reviewed } from "../review.js";
import { t } from "../texts.js";
import { when } from "../times.js";
import { crumbs } from "./services.js";

/** The code of a condition that does not hold. */
const CONFLICT = 20005;

/** Milliseconds without a key after which a draft is kept, and after which the text is checked. */
const REST = 300;
const CHECK_AFTER = 500;

/** Characters up to which a text is checked while it is written. */
const CHECKED_MAX = 256 * 1024;

const LINE_PIXELS = 20;
const TYPES = ["text", "json", "xml", "yaml", "html", "properties", "toml"];

let isUnsaved = false;
addEventListener("beforeunload", (event) => isUnsaved && event.preventDefault());

export const edit = {
  title: "edit",
  live: false,
  load: (where) => get(where.query.has("beta") ? "console/cs/config/beta" : "console/cs/config", about(where)),
  draw: (config, where) => new Editor(where, config).root,
};

export const create = {
  title: "new_config",
  live: false,
  load: async () => ({ content: "", md5: NOTHING, type: "yaml" }),
  draw: (config, where) => new Editor(where, config).root,
};

/** Whoever has published, and when. */
const author = ({ srcUser, srcIp }) => srcUser || srcIp || t("somebody");

class Editor {
  /** Counts questions, so that a late answer is not taken for the latest. */
  #asked = 0;
  #problems = [];
  #at = -1;
  #timers = [];

  constructor(where, opened) {
    const draft = draftOf(where);
    this.where = where;
    this.opened = opened;
    this.isNew = !where.name;
    // A draft keeps the MD5 it began from, so what others have published meanwhile is noticed.
    this.base = { md5: draft?.md5 ?? opened.md5, content: opened.content };
    isUnsaved = draft !== null;
    this.text = h("textarea", { class: "editor", spellcheck: "false", autofocus: !this.isNew, "aria-label": t("text"), value: draft?.text ?? opened.content, oninput: () => this.changed() });
    this.numbers = h("pre", { class: "numbers", "aria-hidden": "true" });
    this.text.addEventListener("scroll", () => (this.numbers.scrollTop = this.text.scrollTop));
    this.fields = fields(where, opened, this.isNew);
    for (const [name, value] of Object.entries(draft?.fields ?? {})) this.fields[name].value = value;
    this.colours = behind(this.text, () => this.fields.type.value);
    this.fields.type.addEventListener("change", () => {
      this.colours.draw();
      this.check();
    });
    this.hints = h("div", {});
    this.place = h("div", {});
    this.root = this.draw(draft);
    this.number();
    this.check();
  }

  draw(draft) {
    const { group, name, type, description, application, tags, beta } = this.fields;
    const discard = () => {
      dropDraft(this.where);
      lookAgain();
    };
    return h(
      "div",
      { onkeydown: (event) => this.key(event) },
      crumbs(this.where, "configs"),
      h("h1", {}, this.isNew ? t("new_config") : this.where.name),
      h("div", { class: "bar", oninput: () => this.changed() }, this.isNew && [name, group], type, button([t("review"), h("kbd", {}, "Ctrl+S")], () => this.review(), { class: "first", "aria-label": t("review") }), button(t("cancel"), () => (location.hash = this.isNew ? listAt(this.where.namespace, "configs") : configAt(this.where)))),
      !mayWrite(this.where.namespace, "configs") && h("p", { class: "note warn" }, t("no_write", { namespace: this.where.namespace })),
      draft && h("p", { class: "note" }, t("draft"), " ", button(t("discard"), discard)),
      h("div", { class: "writing" }, this.numbers, h("div", { class: "area" }, this.colours.layer, this.text)),
      this.hints,
      h("details", {}, h("summary", {}, t("more_fields")), h("div", { class: "bar", oninput: () => this.changed() }, description, application, tags)),
      !this.isNew && h("details", { open: Boolean(beta.value) }, h("summary", {}, t("beta_first")), h("div", { class: "bar", oninput: () => this.changed() }, beta)),
      this.place,
    );
  }

  get content() {
    return withEndings(this.base.content, this.text.value);
  }

  get target() {
    return { namespace: this.where.namespace, group: this.fields.group.value.trim(), name: this.fields.name.value.trim() };
  }

  get isBeta() {
    return Boolean(this.opened.grayRule);
  }

  changed() {
    isUnsaved = true;
    this.number();
    this.place.replaceChildren(); // It showed another text.
    this.#timers.forEach(clearTimeout);
    this.#timers = [
      setTimeout(() => this.keep(), REST),
      setTimeout(() => this.check(), CHECK_AFTER),
    ];
  }

  keep() {
    const { group, name, type, description, application, tags, beta } = this.fields;
    const given = Object.entries({ group, name, type, description, application, tags, beta }).map(([key, { value }]) => [key, value]);
    keepDraft(this.where, { text: this.text.value, md5: this.base.md5, fields: Object.fromEntries(given) });
  }

  /** Numbers the lines, and marks those with problems. */
  number() {
    const marked = new Set(this.#problems.map(({ line }) => line));
    const count = this.text.value.split("\n").length;
    this.numbers.textContent = Array.from({ length: count }, (_, at) => `${marked.has(at + 1) ? "! " : ""}${at + 1}`).join("\n");
    this.numbers.scrollTop = this.text.scrollTop;
    this.colours.draw();
  }

  key(event) {
    const isControl = event.ctrlKey || event.metaKey;
    const [isOfText, isEnter] = [event.target === this.text, event.key === "Enter"];
    if (isControl && event.key === "s") this.review().catch((error) => say(error.message));
    else if (isControl && isEnter) this.place.querySelector("button.first")?.click();
    else if (event.key === "F8") this.next();
    else if (isOfText && event.key === "Tab" && !event.shiftKey) this.insert(this.fields.type.value === "yaml" ? "  " : "\t");
    else if (isOfText && isEnter && !event.isComposing) this.insert(`\n${this.indent()}`);
    else {
      if (isOfText && event.key === "Escape") this.text.blur(); // Then Tab leaves.
      return;
    }
    event.preventDefault();
  }

  /** Types a text, so that it can be undone. */
  insert(text) {
    document.execCommand("insertText", false, text);
  }

  /** The blanks at the begin of the line. */
  indent() {
    const line = this.text.value.slice(0, this.text.selectionStart).split("\n").at(-1);
    return line.match(/^[ \t]*/)[0];
  }

  ask() {
    const { md5: baseMd5 } = this.base;
    const name = this.isNew ? { ...this.target, group: this.target.group || "-", name: this.target.name || "-" } : this.where;
    return reviewed(about(name), { content: this.content, type: this.fields.type.value, baseMd5: this.isBeta ? undefined : baseMd5 });
  }

  /** Whether somebody else has published since. */
  isMoved({ now }) {
    return !this.isNew && !this.isBeta && now !== null && now.md5 !== this.base.md5;
  }

  /** Looks for problems while somebody writes. */
  async check() {
    if (this.text.value.length > CHECKED_MAX) return;
    const number = ++this.#asked;
    const found = await this.ask().catch(() => null);
    if (found && number === this.#asked) this.hint(found);
  }

  hint(found) {
    this.#problems = found.problems;
    this.#at = -1;
    this.number();
    const other = this.isMoved(found) && h("p", { class: "note warn" }, t("others_published", { who: author(found.now) }), " ", when(found.now.modifyTime), " ", button(t("take_in"), () => this.review()));
    const count = found.problems.length;
    const problems = count > 0 && [h("p", { class: "warn" }, `! ${t("problems", { count })} · `, button(`${t("next_problem")}  F8`, () => this.next())), drawProblems(found.problems, (problem) => this.go(problem))];
    this.hints.replaceChildren(h("div", {}, other, problems));
  }

  next() {
    if (this.#problems.length === 0) return;
    this.#at = (this.#at + 1) % this.#problems.length;
    this.go(this.#problems[this.#at]);
  }

  go({ line, column }) {
    const lines = this.text.value.split("\n");
    const before = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
    // Columns are characters, places in a text area are UTF-16 units.
    const at = before + [...(lines[line - 1] ?? "")].slice(0, column - 1).join("").length;
    this.text.focus();
    this.text.setSelectionRange(at, at);
    this.text.scrollTop = (line - 4) * LINE_PIXELS;
  }

  /** Shows what publishing changes. Nothing can be published before its conflicts are decided. */
  async review(note) {
    this.#asked++;
    const [found, reach] = await Promise.all([this.ask(), this.isNew ? null : get("console/cs/config/delivery", about(this.where)).catch(() => null)]);
    if (!found) return this.show({ problems: [], changes: null }, reach, note);
    this.hint(found);
    if (this.isNew && found.now) {
      this.place.replaceChildren(h("p", { class: "note warn" }, t("taken"), " ", h("a", { href: configAt(this.target) }, t("open_it"))));
    } else if (!this.isMoved(found)) {
      this.show(found, reach, note);
    } else if (!found.merge) {
      // The text that this one began with is not kept any more.
      this.base = { ...this.base, md5: found.now.md5 };
      this.show(found, reach, t("conflict"));
    } else {
      this.merge(found);
    }
  }

  merge({ merge, now }) {
    const who = author(now);
    const take = (text) => {
      this.base = { md5: now.md5, content: text };
      this.text.focus();
      this.text.select();
      this.insert(text.replace(/\r\n?/g, "\n"));
      this.keep();
      return this.review(t("joined", { who }));
    };
    if (merge.every(({ text }) => text !== undefined)) return take(joined(merge));
    this.place.replaceChildren(h("h2", {}, t("review")), drawMerge(merge, who, take));
    this.place.scrollIntoView({ block: "nearest" });
    this.place.querySelector("input").focus();
  }

  show({ problems, changes, deleted }, reach, note) {
    const count = problems.length;
    const isSame = !this.isNew && !deleted && changes?.hunks.length === 0 && !this.fields.areChanged();
    const gone = deleted && h("p", { class: "note warn" }, t("deleted_by", { who: author(deleted) }), " ", when(deleted.modifyTime));
    const name = deleted ? t("create_again") : t("publish");
    const publish = count
      ? button(t("publish_anyway", { count }), () => this.publish())
      : button([name, h("kbd", {}, "Ctrl+Enter")], () => this.publish(), { class: "first", disabled: isSame, "aria-label": name });
    this.place.replaceChildren(
      h("h2", {}, t("publish_to", { name: this.target.name, namespace: this.where.namespace })),
      note ? h("p", { class: "note" }, note) : "",
      gone || "",
      reach ? drawReach(reach) : "",
      drawChanges(changes),
      h("div", { class: "bar last" }, publish),
    );
    this.place.scrollIntoView({ block: "nearest" });
    publish.focus();
  }

  async publish() {
    const { values, beta } = this.fields.given();
    const { use, effect, schema } = this.opened;
    const headers = { casMd5: this.base.md5, ...(beta && { betaIps: beta }) };
    const config = { ...about(this.target), content: this.content, ...values, use, effect, schema };
    try {
      await post("console/cs/config", config, headers);
    } catch (error) {
      if (error.code !== CONFLICT) throw error;
      if (beta) throw new Error(t("beta_taken"));
      return this.review(); // Which finds out what has happened.
    }
    this.#timers.forEach(clearTimeout);
    dropDraft(this.where);
    isUnsaved = false;
    say(t("published"));
    // Whoever has gone on meanwhile stays there.
    if (this.place.isConnected) location.hash = configAt(this.target);
  }
}

/** The inputs beside the text. */
function fields(where, opened, isNew) {
  const field = (label, value) => h("input", { placeholder: label, "aria-label": label, value: value ?? "" });
  const type = h("select", { "aria-label": t("type") }, TYPES.map((name) => h("option", { value: name, selected: name === opened.type }, name)));
  const [group, name] = [field(t("group"), where.group ?? "DEFAULT_GROUP"), field(t("data_id"), where.name)];
  const description = field(t("description"), opened.desc);
  const application = field(t("application"), opened.appName);
  const tags = field(t("tags"), opened.configTags);
  const beta = field(t("addresses"), opened.grayRule && JSON.parse(opened.grayRule).expr);
  const given = () => ({
    values: { type: type.value, desc: description.value, appName: application.value, configTags: tags.value },
    beta: isNew ? "" : listed(beta.value),
  });
  const first = JSON.stringify(given());
  return { group, name, type, description, application, tags, beta, given, areChanged: () => JSON.stringify(given()) !== first };
}
