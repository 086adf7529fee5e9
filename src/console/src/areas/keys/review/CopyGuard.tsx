// What every copy between environments shows before it overwrites the target's own values.

import { useMe } from "@/lib/session";
import { Alert } from "@/ui";
import type { Edit } from "../../changes/api";
import { compareUrl, labelOfKey } from "../api";
import { type KeySummary, changesSecret, summarizeKeys } from "./KeyReview";
import { t } from "./texts";

/** The secrets that a copy changes: their keys, or the data ID if the content has no keys. */
export function changedSecrets(dataId: string, summary: KeySummary | undefined): string[] {
  if (!summary) return [t.secretsUnknown(dataId)];
  if (!summary.changesSecret) return [];

  const changes = summary.diff instanceof Error ? [] : (summary.diff?.changes ?? []);
  const keys = changes.filter(changesSecret).map(labelOfKey);
  return [keys.length > 0 ? `${dataId}: ${keys.join(", ")}` : dataId];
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
  const overwrites = edits.filter(
    ({ before, after }) => before && before.content !== after?.content,
  );
  if (overwrites.length === 0) return null;

  const secrets = [];
  for (const { dataId, before, after } of overwrites)
    secrets.push(...changedSecrets(dataId, await summarizeKeys(dataId, before, after)));

  const promoteUrl = source === target ? undefined : compareUrl(source, target);
  return <CopyGuard namespace={target} secrets={secrets} promoteUrl={promoteUrl} />;
}
