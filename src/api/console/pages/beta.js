// A text that only some clients get at first: who, more of them, everybody, or nobody.

import { get, post, remove } from "./api.js";
import { lookAgain } from "./address.js";
import { ask, button, h, say } from "./dom.js";
import { drawChanges, reviewed } from "./review.js";
import { t } from "./texts.js";

const addresses = ({ grayRule }) => JSON.parse(grayRule).expr;

/** Addresses as the server compares them: with commas and nothing else between. */
export const listed = (text) => text.split(/[\s,;，]+/).filter(Boolean).join(",");

/** The beta of a configuration, and how it differs from the text of everybody else. */
export async function loadBeta(about, { content }) {
  const beta = await get("console/cs/config/beta", about);
  const found = await reviewed(about, { content: beta.content, type: beta.type, before: content });
  return { beta, changes: found?.changes ?? null };
}

/**
 * @param about the names of the configuration
 * @param config the text of everybody
 * @param edit leads to the editor of the beta
 */
export function drawBeta(about, config, { beta, changes }, edit) {
  return h(
    "section",
    { class: "note" },
    h("h2", {}, t("beta")),
    h("p", {}, t("beta_for"), " ", h("span", { class: "mono" }, addresses(beta))),
    drawChanges(changes),
    h(
      "div",
      { class: "bar", "data-needs": "configs" },
      button(t("beta_widen"), () => widen(about, beta)),
      button(t("beta_edit"), edit),
      button(t("beta_all"), () => giveAll(about, config, beta), { class: "first" }),
      button(t("beta_stop"), () => stop(about), { class: "danger" }),
    ),
  );
}

/** What a publish takes; it replaces all of them. */
const values = ({ content, type, desc, appName, configTags, use, effect, schema }) => ({ content, type, desc, appName, configTags, use, effect, schema });

async function widen(about, beta) {
  const fields = { betaIps: { label: t("addresses"), value: addresses(beta), required: true } };
  const given = await ask({ title: t("beta_widen"), text: t("beta_widen_text"), fields, action: t("save") });
  if (!given) return;
  await post("console/cs/config", { ...about, ...values(beta) }, { casMd5: beta.md5, betaIps: listed(given.betaIps) });
  say(t("published"));
  lookAgain();
}

async function giveAll(about, config, beta) {
  await post("console/cs/config", { ...about, ...values(beta) }, { casMd5: config.md5 });
  await remove("console/cs/config/beta", about);
  say(t("published"));
  lookAgain();
}

async function stop(about) {
  if (!(await ask({ title: t("beta_stop"), text: t("beta_stop_text"), action: t("beta_stop"), danger: true }))) return;
  await remove("console/cs/config/beta", about);
  say(t("beta_stopped"));
  lookAgain();
}
