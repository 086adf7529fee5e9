// The configuration routes of the HTTP API.

import { ApiError, type Paged, api } from "@/lib/api";
import type * as messages from "@/lib/messages";
import type { PageProps, ResourceKey } from "@/lib/router";
import type { Range } from "@/lib/secrets";
import { masksByLine } from "../keys/review/lineMasks";
import { t } from "./texts";

/** As the expected MD5 of a publish, it creates the configuration and never replaces one. */
export const EMPTY_MD5 = "d41d8cd98f00b204e9800998ecf8427e";

export const FORMATS = ["text", "json", "xml", "yaml", "html", "properties", "toml"];

const CONFLICT = 20005;

/** The server reviews contents up to this size. */
const REVIEW_BYTES_MAX = 1024 * 1024;

export const isTooLargeToReview = (text: string) => new Blob([text]).size > REVIEW_BYTES_MAX;

export interface ConfigRow {
  id: string;
  groupName: string;
  dataId: string;
  type: string;
  appName: string;
  modifyTime: number;
  grayCount?: number;
}

/** What a publish replaces besides the content. A field that is not sent back is lost. */
export interface Details {
  type: string;
  desc: string;
  appName: string;
  configTags: string;
  use: string;
  effect: string;
  schema: string;
}

export interface Version extends Details {
  content: string;
  /** Set if `content` is ciphertext that only clients can decrypt. They need this key for it. */
  dataKey?: string;
}

/** The server's fields from which `dataKey` is derived. */
export interface Encryption {
  encryptedDataKey: string;
  isCiphertext?: boolean;
}

export const withDataKey = <T extends Encryption>(config: T) => ({
  ...config,
  dataKey: config.isCiphertext ? config.encryptedDataKey : undefined,
});

export interface Config extends ConfigRow, Version {
  md5: string;
  /** The user and address of the latest publish. */
  createUser: string;
  createIp: string;
  createTime: number;
  grayNames?: string[];
  /** The change that is rolling out another content. */
  rollout?: number | null;
}

export interface Author {
  srcUser: string;
  srcIp: string;
}

export interface HistoryRow extends Author {
  id: string;
  groupName: string;
  dataId: string;
  /** Of the content that the entry created, replaced or deleted. */
  md5: string;
  /** "I", "U" or "D", padded with spaces. */
  opType: string;
  publishType: "formal" | "gray";
  comment?: string;
  modifyTime: number;
}

export type Problem = messages.FormatProblem;

export interface DiffLine extends messages.DiffLine {
  /** Added by `review`. */
  secrets?: Range[];
}

export type Changes = Omit<messages.Diff, "hunks"> & { hunks: DiffLine[][] };

export type MergePiece = messages.MergePiece;
export type Review = messages.Review;
export type Listener = messages.DeliveryRow;
export type Delivery = messages.DeliveryStatus;

export const keyOfPage = ({ namespace, params }: PageProps): ResourceKey => ({
  namespace,
  group: params.group ?? "",
  name: params.name ?? "",
});

export const keyOfRow = (
  namespace: string,
  row: { groupName: string; dataId: string },
): ResourceKey => ({
  namespace,
  group: row.groupName,
  name: row.dataId,
});

export const paramsOf = ({ namespace, group, name }: ResourceKey) => ({
  namespaceId: namespace,
  groupName: group,
  dataId: name,
});

export function detailsOf(source: Partial<Details>): Details {
  const {
    type = "text",
    desc = "",
    appName = "",
    configTags = "",
    use = "",
    effect = "",
    schema = "",
  } = source;
  return { type, desc, appName, configTags, use, effect, schema };
}

export const isConflict = (error: unknown) => error instanceof ApiError && error.code === CONFLICT;

export function nullIfNotFound(error: unknown): null {
  if (error instanceof ApiError && error.isNotFound) return null;
  throw error;
}

export const getConfig = (key: ResourceKey, signal?: AbortSignal) =>
  (
    api.get("console/cs/config", paramsOf(key), { signal }) as Promise<(Config & Encryption) | null>
  ).then<Config | null, null>((config) => config && withDataKey(config), nullIfNotFound);

export const getDelivery = (key: ResourceKey, signal?: AbortSignal) =>
  api.get("console/cs/config/delivery", paramsOf(key), { signal });

export const listenerCount = ({ clients, longPolls }: Delivery) => clients + longPolls;

/** The parameters of every publish. */
export const publishParams = (key: ResourceKey, version: Version, comment: string) => ({
  ...paramsOf(key),
  ...detailsOf(version),
  content: version.content,
  encryptedDataKey: version.dataKey,
  comment: comment.trim() || undefined,
});

/** Publishes to all clients, unless the content's MD5 is no longer `casMd5`. */
export const publishConfig = (
  key: ResourceKey,
  version: Version,
  casMd5: string,
  comment: string,
) => api.post("console/cs/config", publishParams(key, version, comment), { headers: { casMd5 } });

/** The format to check a content against. Ciphertext has none. */
export const formatToCheck = (type: string, dataKey?: string) => (dataKey ? "text" : type);

/** What selects the format of each side of a diff, if not the reviewed name and type. */
export type Sides = Partial<Record<"before" | "after", { dataId?: string; type?: string } | null>>;

/** Searches the whole contents, because the key of a multi-line secret may be outside the hunk. */
async function markSecrets(
  { hunks }: Changes,
  side: keyof Sides,
  source: Parameters<typeof masksByLine>[0],
  signal?: AbortSignal,
) {
  const lines = hunks.flat();
  const masks = await masksByLine(
    source,
    lines.flatMap((line) => line[side] ?? []),
    signal,
  );
  for (const line of lines) line.secrets ??= masks.get(line[side] ?? 0);
}

/**
 * Checks `content` and compares it with `before`. With `base`, `baseMd5`, or the `grayName` of the
 * release that has this content, also merges the two.
 */
export async function review(
  key: ResourceKey,
  {
    sides,
    ...request
  }: {
    content: string;
    type: string;
    before?: string;
    base?: string;
    baseMd5?: string;
    grayName?: string;
    sides?: Sides;
  },
  signal?: AbortSignal,
): Promise<Review> {
  const isTooLarge = [request.content, request.before ?? "", request.base ?? ""].some(
    isTooLargeToReview,
  );
  if (isTooLarge) return { problems: [], changes: null, merge: null, now: null, deleted: null };
  const result = await api.post(
    "console/nacre/review",
    { ...paramsOf(key), ...request },
    { signal },
  );
  if (!result.changes || request.before === undefined) return result;

  const contents = { before: request.before, after: request.content };
  for (const side of ["after", "before"] as const) {
    const { dataId = key.name, type = request.type } = sides?.[side] ?? {};
    await markSecrets(result.changes, side, { dataId, type, content: contents[side] }, signal);
  }
  return result;
}

export const getHistory = (
  key: ResourceKey,
  pageNo: number,
  pageSize: number,
  signal?: AbortSignal,
) =>
  api.get("console/cs/history/list", { ...paramsOf(key), pageNo, pageSize }, { signal }) as Promise<
    Paged<HistoryRow>
  >;

/** The largest page that the server returns. */
const HISTORY_PAGE_SIZE = 500;

/** The newest history entry that matches, however old it is. */
export async function findInHistory(
  key: ResourceKey,
  matches: (row: HistoryRow) => boolean,
  signal?: AbortSignal,
): Promise<HistoryRow | undefined> {
  let searched = 0;
  let lastTotal = 0;
  for (;;) {
    const start = searched - (searched % HISTORY_PAGE_SIZE);
    const page = await getHistory(key, start / HISTORY_PAGE_SIZE + 1, HISTORY_PAGE_SIZE, signal);

    // If entries were deleted meanwhile, older ones may have moved to an earlier page.
    searched = Math.max(0, searched - Math.max(0, lastTotal - page.totalCount));
    lastTotal = page.totalCount;
    if (searched < start) continue;

    searched = start + HISTORY_PAGE_SIZE;
    const found = page.pageItems.find(matches);
    if (found || searched >= page.totalCount) return found;
  }
}

/** The version that a history entry created, replaced or deleted. */
export async function getStoredVersion(key: ResourceKey, id: string) {
  type Response = Encryption & Record<"content" | "appName" | "extInfo", string | null>;
  const entry = (await api.get("console/cs/history", { ...paramsOf(key), nid: id })) as Response;
  const dataKey = entry.isCiphertext ? entry.encryptedDataKey : null;
  return versionOf(entry.content, entry.appName, entry.extInfo, dataKey);
}

export type Change = Awaited<ReturnType<typeof getChange>>;

/** One history entry, with the versions before and after it. */
export async function getChange(key: ResourceKey, id: string, signal?: AbortSignal) {
  type Response = Pick<HistoryRow, "opType" | "publishType" | "srcUser" | "srcIp" | "comment"> &
    Partial<Record<`${"original" | "updated"}IsCiphertext`, boolean | null>> &
    Record<
      | `${"original" | "updated"}${"Content" | "AppName" | "EncryptedDataKey"}`
      | "originalMd5"
      | "updatedMd5"
      | "originalExtInfo"
      | "updateExtInfo"
      | "grayName",
      string | null
    > & { createdTime: string };
  const change = (await api.get(
    "console/cs/history/detail",
    { ...paramsOf(key), nid: id },
    { signal },
  )) as Response;
  return {
    ...change,
    before: versionOf(
      change.originalContent,
      change.originalAppName,
      change.originalExtInfo,
      change.originalIsCiphertext ? change.originalEncryptedDataKey : null,
    ),
    after: versionOf(
      change.updatedContent,
      change.updatedAppName,
      change.updateExtInfo,
      change.updatedIsCiphertext ? change.updatedEncryptedDataKey : null,
    ),
  };
}

function versionOf(
  content: string | null,
  appName: string | null,
  extInfo: string | null,
  dataKey: string | null,
): Version | null {
  if (content === null) return null;
  const info = JSON.parse(extInfo || "{}") as Record<string, string | undefined>;
  const {
    type,
    effect,
    config_tags: configTags,
    c_desc: desc,
    c_use: use,
    c_schema: schema,
  } = info;
  return {
    content,
    dataKey: dataKey ?? undefined,
    ...detailsOf({ type, desc, appName: appName ?? "", configTags, use, effect, schema }),
  };
}

export const operationOf = ({ opType }: { opType: string }) => opType.trim() as "I" | "U" | "D";

export const authorOf = ({ srcUser, srcIp }: Author) => srcUser || srcIp;

export const publisherOf = (config: Config | null) =>
  config?.createUser || config?.createIp || t.anotherUser;
