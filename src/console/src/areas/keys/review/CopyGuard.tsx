// What every copy between environments shows before it overwrites the target's own values.

import type { ResourceKey } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Alert } from "@/ui";
import type { Edit } from "../../changes/api";
import { keyOfRow } from "../../configs/api";
import { getConfigSources } from "../../sharing/api";
import { compareUrl, labelOfKey } from "../api";
import { type Content, type KeySummary, changesSecret, summarizeKeys } from "./KeyReview";
import { t } from "./texts";

/** The secrets that a copy changes: their keys, or the data ID if the content has no keys. */
export function changedSecrets(dataId: string, summary: KeySummary | undefined): string[] {
  if (!summary) return [t.secretsUnknown(dataId)];
  if (!summary.changesSecret) return [];

  const changes = summary.diff instanceof Error ? [] : (summary.diff?.changes ?? []);
  const keys = changes.filter(changesSecret).map(labelOfKey);
  return [keys.length > 0 ? `${dataId}: ${keys.join(", ")}` : dataId];
}

/** What clients receive through a link. A new configuration of that name replaces it for them. */
export async function linkedContent(key: ResourceKey): Promise<Content | null> {
  const sources = await getConfigSources(key);
  return sources?.content ? { content: sources.content, type: sources.type ?? undefined } : null;
}

interface Props {
  namespace: string;
  secrets: string[];
}

/** The checkbox is required, so the enclosing form cannot be submitted without it. */
export function SecretGuard({ namespace, secrets }: Props) {
  const name = useMe().namespaceName(namespace);
  if (secrets.length === 0) return null;
  return (
    <Alert tone="danger" title={t.replacesSecrets(name)}>
      {secrets.map((secret, index) => (
        <div key={index} class="mono">
          {secret}
        </div>
      ))}
      <label class="checkbox">
        <input key={secrets.join()} type="checkbox" required />
        {t.confirmSecrets}
      </label>
    </Alert>
  );
}

/** A dialog closes by itself only if a link leads to another page, not to another view of its own. */
const closeDialog = ({ currentTarget }: { currentTarget: Element }) =>
  currentTarget.closest("dialog")?.dispatchEvent(new Event("cancel"));

export function CopyGuard({ promoteUrl, ...props }: Props & { promoteUrl?: string }) {
  return (
    <>
      <Alert tone="warning">
        {t.wholeCopy(useMe().namespaceName(props.namespace))}{" "}
        {promoteUrl && (
          <a href={promoteUrl} onClick={closeDialog}>
            {t.promoteInstead}
          </a>
        )}
      </Alert>
      <SecretGuard {...props} />
    </>
  );
}

/** The guard of a proposal that copies whole configurations; nothing if it only creates some. */
export async function guardCopies(source: string, target: string, edits: Edit[]) {
  const overwrites = [];
  for (const edit of edits) {
    const before = edit.before ?? (await linkedContent(keyOfRow(target, edit)));
    if (!before || before.content === edit.after?.content) continue;
    overwrites.push(
      changedSecrets(edit.dataId, await summarizeKeys(edit.dataId, before, edit.after)),
    );
  }
  if (overwrites.length === 0) return null;

  const promoteUrl = source === target ? undefined : compareUrl(source, target);
  return <CopyGuard namespace={target} secrets={overwrites.flat()} promoteUrl={promoteUrl} />;
}
