// What the console says, in the language of the browser or the chosen one.

import en from "./texts/en.js";
import * as limits from "./texts/limits.js";
import * as naming from "./texts/naming.js";
import zh from "./texts/zh.js";

const KEY = "nacre.language";
const ALL = { en: { ...en, ...naming.en, ...limits.en }, zh: { ...zh, ...naming.zh, ...limits.zh } };

let chosen = null;

/** The language of the page. It is looked up once: a browser takes long to read what it has kept. */
export function language() {
  if (chosen) return chosen;
  chosen = localStorage.getItem(KEY) ?? (navigator.language.startsWith("zh") ? "zh" : "en");
  document.documentElement.lang = chosen;
  return chosen;
}

/** The sentence of a key; `{name}` is replaced by a value. */
export function t(key, values = {}) {
  const text = ALL[language()][key] ?? ALL.en[key] ?? key;
  return text.replace(/\{(\w+)\}/g, (_, name) => String(values[name] ?? ""));
}

export function changeLanguage() {
  localStorage.setItem(KEY, language() === "en" ? "zh" : "en");
  location.reload();
}
