// From a draft to a publish: compare it with the server's state, then compare-and-swap.

import type { ResourceKey } from "@/lib/router";
import { type KeySummary, summarizeKeys } from "../../keys/review/KeyReview";
import {
  type Delivery,
  EMPTY_MD5,
  type Review,
  type Version,
  formatToCheck,
  getConfig,
  getDelivery,
  isConflict,
  publishConfig,
  review,
} from "../api";
import { getGray, publishGray } from "../gray";
import { t } from "../texts";
import type { Draft } from "./draft";
import { type Fields, type Mode, type Stored, fieldsOf, releaseOf, targetOf } from "./form";

/** What the editor has opened. */
export interface Session {
  key: ResourceKey;
  mode: Mode;
  opened: Stored;
}

export interface Plan extends Review {
  draft: Draft;
  target: ResourceKey;
  fields: Fields;
  release: ReturnType<typeof releaseOf>;
  stored: Stored;
  /** What is published, with the fields as they were at the review. */
  version: Version;
  casMd5: string;
  /** The stored version that the draft is compared with; `null` if there is none. */
  base: Stored["config"];
  /** The name of a new configuration or gray release is in use. */
  isTaken: boolean;
  /** Another content was published since the draft began. */
  isOutdated: boolean;
  delivery: Delivery;
  keys: KeySummary;
}

/**
 * The data key of `content`, if it is the ciphertext of a stored version. Any other content has
 * none, so it must not replace ciphertext.
 */
function dataKeyOf(content: string, { config, gray }: Stored): string | undefined {
  const encrypted = [gray, config].filter((version) => version?.dataKey);
  const same = encrypted.find((version) => version?.content === content);
  if (!same && (gray ?? config)?.dataKey) throw new Error(t.ciphertextChanged);
  return same?.dataKey;
}

async function loadState({ key, mode, opened }: Session, { edits }: Draft) {
  const intended = fieldsOf(key, mode, opened, edits);
  const target = targetOf(key.namespace, intended);
  const grayName = releaseOf(mode, intended)?.name;
  const [config, gray] = await Promise.all([
    getConfig(target),
    grayName ? getGray(target, grayName) : null,
  ]);
  // What was deleted meanwhile is created again as it was opened.
  const latest = {
    ...opened,
    config: config ?? opened.config,
    gray: opened.gray && (gray ?? opened.gray),
  };
  const fields = fieldsOf(key, mode, latest, edits);
  const release = releaseOf(mode, fields);
  const casMd5 = (release ? gray : config)?.md5 ?? EMPTY_MD5;
  return { target, fields, release, stored: { config, gray }, latest, casMd5 };
}

export async function makePlan(session: Session, draft: Draft): Promise<Plan> {
  const state = await loadState(session, draft);
  const { target, fields, stored, latest } = state;
  const { kind } = session.mode;
  const base = kind === "gray" ? stored.gray : stored.config;
  // The server finds the base of a merge only in the history of the formal configuration.
  const baseMd5 = kind === "gray" ? undefined : draft.baseMd5;
  const request = {
    content: draft.content,
    type: formatToCheck(fields.type, (latest.gray ?? latest.config)?.dataKey),
    before: base?.content ?? "",
    baseMd5,
    sides: { before: base },
  };
  const [reviewed, delivery, keys] = await Promise.all([
    review(target, request),
    getDelivery(target),
    summarizeKeys(target.name, base, { content: draft.content, type: fields.type }),
  ]);
  const isTaken =
    kind === "create" ? stored.config !== null : kind !== "gray" && stored.gray !== null;
  return {
    ...state,
    ...reviewed,
    draft,
    version: {
      ...fields,
      content: draft.content,
      dataKey: base?.content === draft.content ? base.dataKey : undefined,
    },
    base,
    isTaken,
    isOutdated: base !== null && base.md5 !== draft.baseMd5,
    delivery,
    keys,
  };
}

/** Returns false if the content on the server is no longer the one that was reviewed. */
export async function execute(session: Session, plan: Plan, comment: string): Promise<boolean> {
  // The compare-and-swap covers only the content, so the other fields are read again.
  const { target, fields, release, stored, latest, casMd5 } = await loadState(session, plan.draft);
  if (casMd5 !== plan.casMd5) return false;
  // A new release must start from the latest content, or its promotion would revert a change.
  if (session.mode.kind === "newGray" && stored.config?.md5 !== plan.base?.md5) return false;
  const { content } = plan.draft;
  const version = { ...fields, content, dataKey: dataKeyOf(content, latest) };
  try {
    if (release) await publishGray(target, release.name, release.rule, version, casMd5, comment);
    else await publishConfig(target, version, casMd5, comment);
    return true;
  } catch (error) {
    if (isConflict(error)) return false;
    throw error;
  }
}
