// The latest change of a configuration, and putting back what was there before it.

import { get, post } from "./api.js";
import { about, configAt, lookAgain } from "./address.js";
import { button, h, say } from "./dom.js";
import { NOTHING, drawChanges, drawReach, reviewed } from "./review.js";
import { t } from "./texts.js";
import { when } from "./times.js";

/** Changes among which the latest is looked for; those of a beta are left out. */
const LOOKED_AT = 10;

export const whoOf = ({ srcUser, srcIp }) => [srcUser, srcIp].filter(Boolean).join(" · ");

export const isDeletion = ({ opType }) => opType.trim() === "D";

/** A new configuration had nothing before. */
export const canUndo = ({ opType, publishType }) => opType.trim() !== "I" && publishType !== "gray";

/** What a publish takes, as it was before or after a change. */
export function sideOf(change, isBefore) {
  const [content, appName, extra] = isBefore
    ? [change.originalContent, change.originalAppName, change.originalExtInfo]
    : [change.updatedContent, change.updatedAppName, change.updateExtInfo];
  const { type, config_tags: configTags, c_desc: desc, c_use: use, effect, c_schema: schema } = JSON.parse(extra || "{}");
  return { content: content ?? "", appName: appName ?? "", type, configTags: configTags ?? "", desc, use, effect, schema };
}

/** The published configuration, or `null`. */
export const published = (where) =>
  get("console/cs/config", about(where)).catch((error) => {
    if (error.status === 404) return null;
    throw error;
  });

/** The latest change, or `null` if none is kept. */
export async function latestChange(where) {
  const { pageItems } = await get("console/cs/history/list", { ...about(where), pageNo: 1, pageSize: LOOKED_AT });
  return pageItems.find(({ publishType }) => publishType !== "gray") ?? null;
}

/** Shows what changes if the text from before `change` is there again, and publishes it. */
export async function undo(where, change) {
  const [detail, now, reach] = await Promise.all([
    get("console/cs/history/detail", { ...about(where), nid: change.id }),
    published(where),
    get("console/cs/config/delivery", about(where)),
  ]);
  const before = sideOf(detail, true);
  const found = await reviewed(about(where), { content: before.content, type: before.type, before: now?.content ?? "" });
  const title = t(isDeletion(change) ? "undo_deletion" : "undo_change", { name: where.name });
  const publish = async () => {
    // Somebody may have published since this was shown.
    await post("console/cs/config", { ...about(where), ...before }, { casMd5: now?.md5 ?? NOTHING });
    dialog.close();
    say(t("undone"));
    if (location.hash.startsWith(configAt(where))) location.hash = configAt(where);
    lookAgain();
  };
  const first = button(t("publish"), publish, { class: "first", autofocus: true });
  const dialog = h(
    "dialog",
    { class: "wide", "aria-label": title },
    h("h1", {}, title),
    h("p", { class: "quiet" }, when(change.modifyTime), ` · ${whoOf(change)}`),
    drawReach(reach),
    drawChanges(found?.changes),
    h("div", { class: "bar last" }, first, button(t("cancel"), () => dialog.close())),
  );
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}
