// The keys that a publish adds, changes and removes. Every review shows them above its line diff.

import { toError } from "@/lib/errors";
import type { KeyChange, KeyDiff, KeyItems } from "@/lib/messages";
import { findSecrets } from "@/lib/secrets";
import { Alert, Badge, SecretsToggle } from "@/ui";
import { isTooLargeToReview } from "../../configs/api";
import { diffKeys, idOfKey } from "../api";
import { KeyLabel, Limited, Value, textReason } from "./parts";
import { t } from "./texts";

const ROWS_SHOWN = 20;

const TONES = { added: "success", changed: "warning", removed: "danger" } as const;

export interface Content {
  content: string;
  type?: string;
  dataKey?: string;
}

export interface KeySummary {
  /** `null` for ciphertext, and for contents that are too large. */
  diff: KeyDiff | Error | null;
  changesSecret: boolean;
  isSame?: boolean;
}

const kindOf = ({ before, after }: KeyChange) =>
  before && after ? "changed" : after ? "added" : "removed";

export const hasSecret = ({ before, after }: KeyChange) => Boolean(before?.masked ?? after?.masked);

const secretsOf = (text: string) =>
  JSON.stringify(findSecrets(text).map((range) => text.slice(...range)));

/** Whether a secret is replaced or removed. A new host beside the same password is neither. */
export const changesSecret = ({ before, after, secretChanged }: KeyChange) =>
  Boolean(after ? secretChanged : before?.masked);

/** A failure is part of the result: it must not prevent a publish, whose line diff is complete. */
export async function summarizeKeys(
  dataId: string,
  before: Content | null,
  after: Content | null,
  signal?: AbortSignal,
): Promise<KeySummary> {
  const [oldText, newText] = [before?.content ?? "", after?.content ?? ""];
  if (oldText === newText) return { diff: null, changesSecret: false, isSame: true };
  if (before?.dataKey || after?.dataKey) return { diff: null, changesSecret: before !== null };

  const request = {
    before: { dataId, content: oldText, type: (before ?? after)?.type },
    after: { dataId, content: newText, type: (after ?? before)?.type },
  };
  const isTooLarge = [oldText, newText].some(isTooLargeToReview);
  const diff = isTooLarge ? null : await diffKeys(request, signal).catch(toError);
  if (diff && !(diff instanceof Error) && !problemOf(diff))
    return { diff, changesSecret: diff.changes.some(changesSecret) };

  return { diff, changesSecret: before !== null && secretsOf(oldText) !== secretsOf(newText) };
}

export const problemOf = ({ before, after }: Pick<KeyDiff, "before" | "after">) =>
  after.problem ?? before.problem;

/** The items in which two lists differ. */
export const ItemChanges = ({ items: { added, removed, isReordered } }: { items: KeyItems }) => (
  <div class="key-change">
    <Limited rows={[...removed, ...added]} limit={ROWS_SHOWN}>
      {(shown) =>
        shown.map((value, index) => (
          <div key={index}>
            {index < removed.length ? (
              <del>
                − <Value value={value} />
              </del>
            ) : (
              <ins>
                + <Value value={value} />
              </ins>
            )}
          </div>
        ))
      }
    </Limited>
    {isReordered && t.reordered}
  </div>
);

export const ValueChange = ({ change: { before, after, items } }: { change: KeyChange }) =>
  items ? (
    <ItemChanges items={items} />
  ) : (
    <span class="key-change">
      {before && (
        <del>
          <Value value={before} />
        </del>
      )}
      {before && after && " → "}
      {after && (
        <ins>
          <Value value={after} />
        </ins>
      )}
    </span>
  );

export function SecretBadge({ change }: { change: KeyChange }) {
  if (change.after && changesSecret(change)) return <Badge tone="danger">{t.secretChanged}</Badge>;
  return hasSecret(change) ? <Badge>{t.secret}</Badge> : null;
}

export function KeyChanges({ changes }: { changes: KeyChange[] }) {
  const count = (kind: string) => changes.filter((change) => kindOf(change) === kind).length;
  // A changed secret must not be among the rows that are left out.
  const rows = [...new Set([...changes.filter(changesSecret), ...changes])];
  const row = (change: KeyChange) => (
    <li key={idOfKey(change)}>
      <Badge tone={TONES[kindOf(change)]}>{t.kinds[kindOf(change)]}</Badge>
      <span>
        <KeyLabel name={change} />
      </span>
      <span>
        <ValueChange change={change} /> <SecretBadge change={change} />
      </span>
    </li>
  );
  return (
    <div class="key-review" role="group" aria-label={t.changedKeys}>
      <p>{t.counts(count("added"), count("changed"), count("removed"))}</p>
      <Limited rows={rows} limit={ROWS_SHOWN}>
        {(shown) => <ul>{shown.map(row)}</ul>}
      </Limited>
      {changes.some(hasSecret) && <SecretsToggle />}
    </div>
  );
}

export function KeyReview({ summary: { diff, changesSecret, isSame } }: { summary: KeySummary }) {
  const badge = changesSecret && <Badge tone="danger">{t.secretChanged}</Badge>;
  if (isSame) return null;
  if (diff instanceof Error)
    return (
      <Alert tone="warning">
        {t.notCompared} {diff.message} {badge}
      </Alert>
    );

  const problem = diff && problemOf(diff);
  if (diff && !problem) return <KeyChanges changes={diff.changes} />;
  return (
    <p class="muted small">
      {problem ? `${t.asText} ${textReason(problem)}` : t.notCompared} {badge}
    </p>
  );
}
