// Colours of a text by its type: comments, names, texts in quotes, and other values. Each character is
// looked at a few times at most, whatever the text is.

import { h } from "./dom.js";

/** Characters of a line, and parts of a text, up to which there are colours. */
const LINE_MAX = 2000;
const PARTS_MAX = 20000;

/** Comments, texts in quotes, and numbers and the like, behind a name. */
const VALUES = /(?<comment>(?<!\S)#.*)|(?<text>(?<![^\s,[{(=:])(?:"(?:[^"\\]|\\.)*"?|'[^']*'?))|(?<value>(?<![\w.\-/])(?:true|false|null|[+-]?\d[\d_.eE:+-]*)(?![\w.\-/]))/g;
const OF_JSON = /(?<text>"(?:[^"\\]|\\.)*"?)|(?<value>true|false|null|-?\d[\d.eE+-]*)/g;
const IN_TAG = /(?<name>[/?]?>)|(?<text>"[^"]*"?|'[^']*'?)/g;
const BETWEEN_TAGS = /(?<comment><!--)|(?<name><[/?!]?[\w:.-]+)/g;

/** What a pattern finds in a line, as pairs of a kind and a text. */
function* found(line, pattern) {
  let end = 0;
  for (const { 0: text, index, groups } of line.matchAll(pattern)) {
    yield ["", line.slice(end, index)];
    yield [Object.keys(groups).find((kind) => groups[kind] !== undefined), text];
    end = index + text.length;
  }
  yield ["", line.slice(end)];
}

/** The name at the begin of a line ends before the character at `end`. */
function* named(line, end) {
  if (end > 0) yield ["name", line.slice(0, end)];
  yield* found(line.slice(Math.max(end, 0)), VALUES);
}

const OF_LINE = {
  yaml(line) {
    const begin = line.match(/^[\s-]*/)[0].length;
    const hasName = !/[#{[]/.test(line[begin] ?? "");
    return named(line, hasName ? line.search(/:(?:\s|$)/) : 0);
  },
  properties(line) {
    if (/^\s*[#!]/.test(line)) return [["comment", line]];
    const name = line.match(/^\s*(?:[^\s=:\\]|\\.)*/)[0];
    return [["name", name], ["", line.slice(name.length)]];
  },
  toml(line) {
    const begin = line.trimStart()[0];
    return begin === "#" ? found(line, VALUES) : named(line, begin === "[" ? line.lastIndexOf("]") + 1 : line.indexOf("="));
  },
  *json(line) {
    let before = null;
    for (const part of found(line, OF_JSON)) {
      if (before) yield [before[0] === "text" && /^\s*:/.test(part[1]) ? "name" : before[0], before[1]];
      before = part;
    }
    yield before;
  },
};

/** Comments and tags go on in the next line. */
function* markup(lines, isComment) {
  let isTag = false;
  for (const line of lines) {
    for (let at = 0; at < line.length; ) {
      if (isComment) {
        const end = line.indexOf("-->", at);
        isComment = end < 0;
        yield ["comment", line.slice(at, (at = isComment ? line.length : end + 3))];
        continue;
      }
      const pattern = isTag ? IN_TAG : BETWEEN_TAGS;
      pattern.lastIndex = at;
      const match = pattern.exec(line);
      yield ["", line.slice(at, match?.index)];
      if (!match) break;
      const kind = Object.keys(match.groups).find((name) => match.groups[name] !== undefined);
      at = match.index;
      if (kind === "comment") isComment = true;
      else yield [kind, line.slice(at, (at += match[0].length))];
      if (kind === "name") isTag = !isTag;
    }
    yield ["", "\n"];
  }
}

function* parts(lines, type, isComment) {
  if (type === "xml" || type === "html") yield* markup(lines, isComment);
  else for (const line of lines) yield* [...(OF_LINE[type]?.(line) ?? [["", line]]), ["", "\n"]];
}

/** Lines of a text with their colours. `isComment`: one of XML has begun before them. */
export function coloured(lines, type, isComment = false) {
  if (lines.some((line) => line.length > LINE_MAX)) return [lines.join("\n")];
  const shown = [];
  for (const [kind, text] of parts(lines, type, isComment)) {
    if (shown.length > PARTS_MAX) return [lines.join("\n")];
    if (text) shown.push(kind ? h("span", { class: `is-${kind}` }, text) : text);
  }
  shown.pop(); // The end of the last line.
  return shown;
}

/** Lines drawn before and behind the visible ones. */
const BEYOND = 20;
const LINE_PIXELS = 20;

/**
 * Draws the colours of a text area behind it: those of its visible lines only.
 * @param typeOf the type at this moment
 * @returns the layer, and what draws it anew
 */
export function behind(area, typeOf) {
  const layer = h("pre", { class: "colours", "aria-hidden": "true" });
  const draw = () => {
    const lines = area.value.split("\n");
    const first = Math.max(0, Math.floor(area.scrollTop / LINE_PIXELS) - BEYOND);
    const last = Math.ceil((area.scrollTop + area.clientHeight) / LINE_PIXELS) + BEYOND;
    const before = lines.slice(0, first).join("\n");
    const isComment = before.lastIndexOf("<!--") > before.lastIndexOf("-->");
    layer.replaceChildren(h("code", {}, ...coloured(lines.slice(first, last), typeOf(), isComment)));
    layer.firstChild.style.translate = `${-area.scrollLeft}px ${first * LINE_PIXELS - area.scrollTop}px`;
  };
  area.addEventListener("scroll", draw);
  // What an input method composes is shown by the field itself.
  area.addEventListener("compositionstart", () => area.classList.add("composes"));
  area.addEventListener("compositionend", () => area.classList.remove("composes"));
  new ResizeObserver(draw).observe(area);
  return { layer, draw };
}
