import type { TimelineEvent } from "@/lib/messages";
import { type ResourceKey, configUrl, navigate } from "@/lib/router";
import { type HistoryRow, getHistory } from "../../configs/api";
import { t } from "./texts";

const PAGE_SIZE = 100;
const PAGES_MAX = 10;

/** An event and its history entry are stamped separately, and a database may drop milliseconds. */
const TOLERANCE_MS = 5000;

/** Opens the version of a config's event, and with `undo` its rollback. Rejects without one. */
export async function openVersion(
  config: ResourceKey,
  event: TimelineEvent,
  { undo = false } = {},
): Promise<void> {
  const distance = (row: HistoryRow) => Math.abs(row.modifyTime - event.time);
  const matches = (row: HistoryRow) =>
    distance(row) <= TOLERANCE_MS &&
    (row.publishType === "gray") === Boolean(event.detail) &&
    (row.opType.trim() === "D") === (event.kind === "config-removed");

  const candidates: HistoryRow[] = [];
  for (let page = 1; page <= PAGES_MAX; page++) {
    const { pageItems } = await getHistory(config, page, PAGE_SIZE);
    candidates.push(...pageItems.filter(matches));
    if ((pageItems[PAGE_SIZE - 1]?.modifyTime ?? 0) < event.time) break;
  }

  const [nearest] = candidates.sort((one, other) => distance(one) - distance(other));
  if (!nearest) throw new Error(t.versionNotFound);
  navigate(`${configUrl(config)}/versions?version=${nearest.id}${undo ? "&undo=true" : ""}`);
}
