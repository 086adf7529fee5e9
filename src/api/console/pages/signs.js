// Why an instance is healthy or not, in words.

import { h } from "./dom.js";
import { t } from "./texts.js";
import { span } from "./times.js";

/** @param {any} instance healthy or not @param {any} sign its row of `…/nacre/health`, if there is one */
export function drawSign({ healthy }, sign) {
  const since = sign?.unhealthySince ? ` ${t("for_span", { span: span(Date.now() - sign.unhealthySince) })}` : "";
  const state = h("span", { class: healthy ? "good" : "bad" }, healthy ? `✓ ${t("healthy")}` : `✗ ${t("unhealthy")}${since}`);
  return [state, h("span", { class: healthy ? "quiet" : "" }, reason(healthy, sign))];
}

function reason(healthy, sign) {
  if (!sign?.livesBy) return "";
  const ago = sign.lastSign ? t("ago", { span: span(Date.now() - sign.lastSign) }) : "";
  if (sign.reason && !(healthy && sign.livesBy === "beat")) return `: ${t(`reason ${sign.reason}`)}${sign.reason === "no beat" ? ` ${t("for_span", { span: span(Date.now() - sign.lastSign) })}` : ""}`;
  if (sign.livesBy === "check" && !ago) return `: ${t("lives unchecked")}`;
  return `: ${t(`lives ${sign.livesBy}`)} ${ago}`;
}
