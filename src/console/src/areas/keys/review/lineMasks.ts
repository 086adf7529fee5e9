// The server knows more secrets than the console's patterns, such as the values of a `cipher-`
// configuration or of an anchor. A line diff must not display what the keys above it mask.

import type { KeyEntry, KeySource } from "@/lib/messages";
import { type Range, secretsByLine } from "@/lib/secrets";
import { listKeys } from "../api";

const NAME_AND_SEPARATOR = /^[\s-]*[^\s:=]+[ \t]*[:=][ \t]*/;

/** Words are the same in a value and in its text, however that is quoted, escaped or wrapped. */
function wordsOf(text: string): string[] {
  const decoded = text
    .replace(/\\u([\da-f]{4})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)))
    .replace(/\\[nrt]/g, " ");
  return decoded.match(/[\p{L}\p{N}]+/gu) ?? [];
}

const unmasked = (line: string, masks: Range[]) =>
  masks.reduce((text, [from, to]) => text.slice(0, from).padEnd(to) + text.slice(to), line);

/** Masks each of the numbered lines that still displays a part of the entry's secret. */
function maskEntry(
  { key, value }: KeyEntry,
  numbers: number[],
  lines: string[],
  masks: Map<number, Range[]>,
) {
  const visible = new Set(wordsOf(value.masked ?? ""));
  const hidden = new Set(wordsOf(value.text).filter((word) => !visible.has(word)));
  const isWhole = visible.size === 0 && value.kind !== "list";

  for (const number of numbers) {
    const line = lines[number - 1] ?? "";
    const known = masks.get(number) ?? [];
    const continues = number > value.line && Boolean(lines[number - 2]?.endsWith("\\"));
    const name = NAME_AND_SEPARATOR.exec(line)?.[0] ?? "";
    const isName =
      !continues && wordsOf(name).every((word) => !hidden.has(word) || key.includes(word));
    const from = Math.min(
      isName && name ? name.length : line.search(/\S|$/),
      known[0]?.[0] ?? Infinity,
    );

    const isMissed = known.length === 0 && (continues || (isWhole && number === value.line));
    const shown = wordsOf(unmasked(line, known).slice(from));
    if (from < line.length && (isMissed || shown.some((word) => hidden.has(word))))
      masks.set(number, [[from, line.length]]);
  }
}

/** The masks of the `shown` lines of a content, by line number. */
export async function masksByLine(
  source: KeySource & { content: string },
  shown: number[],
  signal?: AbortSignal,
) {
  const masks = secretsByLine(source.content);
  if (shown.length === 0) return masks;

  // If the keys cannot be read, the console's own patterns remain.
  const list = await listKeys(source, signal).catch(() => null);
  const lines = source.content.split(/\r\n?|\n/);
  const entries = list?.keys.toSorted((a, b) => b.value.line - a.value.line) ?? [];

  // A value ends before the next one, except that properties may scatter the items of a list.
  let start = Infinity;
  let end = Infinity;
  for (const entry of entries) {
    if (entry.value.line < start) [start, end] = [entry.value.line, start];
    if (!entry.value.masked) continue;

    const isItem = (number: number) =>
      entry.value.kind === "list" && lines[number - 1]?.includes(`${entry.key}[`);
    const numbers = shown.filter((number) => (number >= start && number < end) || isItem(number));
    maskEntry(entry, numbers, lines, masks);
  }
  return masks;
}
