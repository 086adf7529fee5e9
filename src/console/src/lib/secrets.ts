// Finds the values to mask on screen. It returns positions and never a masked text, so no mask can
// be saved. It uses patterns instead of parsers, because a draft may be invalid or of any format.

import { currentHash, parseHash } from "./router";
import { Store } from "./store";

export type Range = readonly [from: number, to: number];

/** Ends when the user leaves the page. */
export const secretsRevealed = new Store(false);

let page = parseHash(currentHash.get()).path;
currentHash.subscribe(() => {
  const { path } = parseHash(currentHash.get());
  if (path !== page) secretsRevealed.set(false);
  page = path;
});

const anyOf = (flags: string, ...patterns: RegExp[]) =>
  new RegExp(patterns.map(({ source }) => source).join("|"), flags);

/** The end of a secret's key. Words such as `token` must be last: `token-ttl` is no secret. */
const KEY = anyOf(
  "gi",
  /(?:passw(?:or)?d|passphrase|secret)[\w.[\]-]{0,64}/,
  /(?:pri(?:v|vate)?[_.-]?key|私钥)[\w.[\]-]{0,64}(?![\w.[\]-])(?<!path|file|location|type|alias|id|size|algorithm)/,
  /(?:pwd|(?<!by|com)pass|token|credentials?|authorization|(?<!o)auth|salt|(?<![a-z])sk|密码|密钥)(?![a-z])/,
  /(?<=[\w.-])(?<!(?:cache|foreign|group|lock|message|partition|primary|public|routing|shard(?:ing)?|sort|mon)[_.-]?)keys?(?![a-z])(?:\[\d+\])?/,
);
const KEY_AT_END = new RegExp(`(?:${KEY.source})$`, "i");

/** Secrets that are recognized by their form. Properties and JSON may escape `:` and `/`. */
const UNNAMED = anyOf(
  "dg",
  // The password of a URL. Digits before a path or another host are a port.
  /:(?:\\?\/){2}[^\s/:["']{0,256}:(?!\d+[\\/,?])((?:(?!:\/\/)[^\s"'<]){1,256})@/,
  /(?:redis[\w-]{0,16}|https?)\\?:(?:\\?\/){2}([^\s/:@"']{1,256})@(?![^\s/@]*:[^\s/@]*@)/,
  /jdbc\\?:oracle\\?:\w+\\?:\w+\/([^\s@]+)@/,
  /:([^\s:]+)@tcp\(/,
  /BEGIN [A-Z ]{0,20}PRIVATE KEY-----([^-]+)/,
  // A private key in Base64 begins with a version number, unlike a public one.
  /(?<![A-Za-z\d+/])((?:MII[\w+/]{3}IBA|MI[\w+/]{2}AgE[AB]|M[\w+/]{2}CAQ[AE]|b3BlbnNzaC1rZXk)[\w+/=]{7,}(?:(?:\\[rn]?|\s){1,80}[\w+/=]+(?=["'\\\r\n]|$))*)/,
  /[a-z]S[kK]["']?[ \t]*[:=][ \t]*["']?([^\s"']+)/,
  // A key that is only called `key`, if its value looks generated.
  /\bkey["']?[ \t]*[:=][ \t]*["']?((?=[\w+/=-]{0,64}\d)[\w+/=-]{16,})/,
);

// These match at a given position. The group that participates is the value.
const XML_VALUE =
  /["']\s+value=(?:"([^"]*)|'([^']*))|["']?>(?:\s*<value>)?(?:\s*<!\[CDATA\[([^]*?)(?:\]\]>|$)|\s*([^<\r\n]*))/dy;
/** The value may be in the next entry, as in Kubernetes: `name: DB_PASSWORD`, then `value: …`. */
const SEPARATOR = /(\\?["']?(?:,?\s+"?value"?|,?\s*"?_genkey_1"?)?[ \t]*[:=][ \t]*)/dy;
const DELIMITED =
  /(?:"""([^]*?)"""|'{3}([^]*?)'{3}|"([^"\\\r\n]*(?:\\.[^"\\\r\n]*)*)"|'([^'\r\n]*(?:'{2}[^'\r\n]*)*)'|\[([^[\]]*)\]|\{([^{}]*)\})(?=[\s,;})/>\]]|$)/dy;
const URL_PARAMETER = /([^\s&;"'<]*)/dy;
const JSON_SCALAR = /([^,{}\r\n]*)/dy;
const REST_OF_LINE = /((?:.*\\\r?\n)*.*)/dy;
/** In a properties file, whitespace alone can separate the key from its value. */
const SPACED_PROPERTY = /(?<=^[ \t]{0,64}[\w.[\]-]{1,256})[ \t]+((?:.*\\\r?\n)*.*)/dmy;
const NEXT_LINE = /\s*[\r\n](.+)/dy;

/** Limits the search for the start of a line, because a minified file has only one. */
const KEY_COLUMN_MAX = 256;

const groupOf = (match: RegExpMatchArray | null) => match?.indices?.slice(1).find(Boolean);

function matchAt(pattern: RegExp, text: string, at: number): Range | undefined {
  pattern.lastIndex = at;
  return groupOf(pattern.exec(text));
}

/** A YAML value with the lines that are indented below its key. Nested keys stay visible. */
function withNestedLines(text: string, keyAt: number, value: Range): Range[] {
  const before = text.slice(Math.max(0, keyAt - KEY_COLUMN_MAX), keyAt + 1);
  const keyLine = before.slice(before.lastIndexOf("\n") + 1);
  const indent = keyLine.search(/[^\s-]/);
  if (keyLine[indent] === "#") return [value];
  const first = text.slice(...value).trim();
  const ranges = /^[|>][-+\d]*$/.test(first) ? [] : [value];
  for (
    let next = matchAt(NEXT_LINE, text, value[1]);
    next;
    next = matchAt(NEXT_LINE, text, next[1])
  ) {
    const line = text.slice(...next);
    if (line.search(first ? /\S/ : /[^\s-]/) <= indent) break;
    const prefix = first ? /^\s*/ : /^\s*(?:- )?(?:[\w.-]+:(?: +|$))?/;
    ranges.push([next[0] + (prefix.exec(line)?.[0].length ?? 0), next[1]]);
  }
  return ranges;
}

/** The inside of the JSON object or array at `start`, or all that follows if it is not closed. */
function nestedValue(text: string, start: number): Range {
  const tokens = /"[^"\\\r\n]*(?:\\.[^"\\\r\n]*)*"|([[{])|([\]}])/g;
  tokens.lastIndex = start;
  let depth = 0;
  for (const { 1: open, 2: close, index } of text.matchAll(tokens)) {
    if (open) depth++;
    if (close && --depth === 0) return [start + 1, index];
  }
  return [start + 1, text.length];
}

function valuesOfKey(text: string, [keyAt, keyEnd]: Range): (Range | undefined)[] {
  const before = text.slice(Math.max(0, keyAt - KEY_COLUMN_MAX), keyAt);
  // A gateway's filter has a comma before the value: `AddRequestHeader=X-Api-Key, …`.
  if (text[keyEnd] === "," && /(?:Header|Parameter|Query)= ?[\w.-]*$/.test(before))
    return [matchAt(REST_OF_LINE, text, keyEnd + 1)];

  const start = matchAt(SEPARATOR, text, keyEnd)?.[1];
  if (start === undefined)
    return [matchAt(XML_VALUE, text, keyEnd) ?? matchAt(SPACED_PROPERTY, text, keyEnd)];
  // A section called `auth` has mostly plain settings. Its keys are checked one by one.
  const isSection = /^(?:[{\r\n]|$)/.test(text.slice(start, start + 1));
  if (isSection && /^auth$/i.test(text.slice(keyAt, keyEnd))) return [];
  if (text[keyEnd] === '"' && /[[{]/.test(text[start] ?? "")) return [nestedValue(text, start)];
  const delimited = matchAt(DELIMITED, text, start);
  if (delimited) return [delimited];
  if (text[keyEnd] === '"') return [matchAt(JSON_SCALAR, text, start)];
  if (/[?&;][\w.-]*$/.test(before) && text[start - 1] === "=")
    return [matchAt(URL_PARAMETER, text, start)];
  const rest = matchAt(REST_OF_LINE, text, start);
  return rest ? withNestedLines(text, keyAt, rest) : [];
}

/** The secrets of a text, in order. Ranges do not overlap, and contain no line break. */
export function findSecrets(text: string): Range[] {
  const found: (Range | undefined)[][] = [[...text.matchAll(UNNAMED)].map(groupOf)];
  let scanned = 0;
  for (const { 0: key, index } of text.matchAll(KEY)) {
    if (index < scanned) continue;
    const values = valuesOfKey(text, [index, index + key.length]);
    found.push(values);
    scanned = values.at(-1)?.[1] ?? scanned;
  }
  const values = found.flat().filter((range) => range !== undefined);
  const ranges: Range[] = [];
  for (const [start, to] of values.sort(([a], [b]) => a - b)) {
    const from = Math.max(start, ranges.at(-1)?.[1] ?? 0);
    for (const { 0: line, index } of text.slice(from, to).matchAll(/\S.*/g)) {
      // A placeholder without a default only names a secret.
      if (!/^(\$\{[\w.-]+\}|true|false|null)$/.test(line))
        ranges.push([from + index, from + index + line.length]);
    }
  }
  return ranges;
}

/** The secrets in the value of a key-value pair. */
export const secretsOfValue = (key: string, value: string): Range[] =>
  value && KEY_AT_END.test(key) ? [[0, value.length]] : findSecrets(value);

/** The parts of `ranges` inside a section of their text, relative to that section. */
export const rangesWithin = (ranges: Range[], start: number, length: number): Range[] =>
  ranges
    .map(([from, to]): Range => [Math.max(from - start, 0), Math.min(to - start, length)])
    .filter(([from, to]) => from < to);

/** The secrets by line number, from 1, relative to their lines. */
export function secretsByLine(text: string): Map<number, Range[]> {
  const lines = new Map<number, Range[]>();
  const breaks = /\r\n?|\n/g;
  let [number, start, next] = [1, 0, breaks.exec(text)];
  for (const [from, to] of findSecrets(text)) {
    for (; next && next.index < from; next = breaks.exec(text))
      [number, start] = [number + 1, breaks.lastIndex];
    if (!lines.has(number)) lines.set(number, []);
    lines.get(number)?.push([from - start, to - start]);
  }
  return lines;
}
