// What a clone or an import would replace. It is conditional on the versions that are shown here.

import type * as messages from "@/lib/messages";
import { useMe } from "@/lib/session";
import { Alert, Name } from "@/ui";
import { EndsRollout } from "../../changes/status";
import { CopyGuard, changedSecrets } from "../../keys/review/CopyGuard";
import { KeyReview, summarizeKeys } from "../../keys/review/KeyReview";
import { Diff, FieldChanges, changedDetails } from "../Diff";
import {
  type Config,
  type ConfigRow,
  type Details,
  EMPTY_MD5,
  detailsOf,
  getConfig,
  keyOfRow,
  review,
} from "../api";
import { t } from "../texts";

export interface Copy {
  source: ConfigRow;
  dataId: string;
  group: string;
}

/** A configuration of an archive. `after` is missing if the preview omits its content. */
export type ArchiveItem = messages.ImportPreview;

type Content = Partial<Details> & { content: string };

export interface Overwrite {
  request: { dataId: string; group: string; casMd5: string };
  exists: boolean;
  replaced?: Awaited<ReturnType<typeof compare>> | null;
}

async function compare(key: Parameters<typeof review>[0], before: Config, after: Content) {
  const request = {
    content: after.content,
    type: "text",
    before: before.content,
    sides: { before, after },
  };
  return {
    config: before,
    fields: changedDetails(before, after),
    keys: await summarizeKeys(key.name, before, after),
    changes: (await review(key, request)).changes,
  };
}

export async function loadImportOverwrites(namespace: string, items: ArchiveItem[]) {
  const result: Overwrite[] = [];
  for (const { dataId, group, exists, md5, after } of items) {
    const key = { namespace, group, name: dataId };
    const before = after && (await getConfig(key));
    result.push({
      request: { dataId, group, casMd5: before?.md5 ?? md5 ?? (exists ? "-" : EMPTY_MD5) },
      exists,
      // An import keeps the attributes that an archive cannot hold.
      replaced: before && (await compare(key, before, { ...detailsOf(before), ...after })),
    });
  }
  return result;
}

/** Compares one copy at a time, because the server limits concurrent reviews. */
export async function loadOverwrites(namespace: string, target: string, copies: Copy[]) {
  const result = [];
  for (const copy of copies) {
    const key = { namespace: target, group: copy.group, name: copy.dataId };
    const [after, before] = await Promise.all([
      getConfig(keyOfRow(namespace, copy.source)),
      getConfig(key),
    ]);
    if (!after) throw new Error(`${copy.source.dataId}: ${t.notFound}`);
    result.push({
      request: {
        cfgId: after.id,
        dataId: copy.dataId,
        group: copy.group,
        sourceMd5: after.md5,
        casMd5: before?.md5 ?? EMPTY_MD5,
      },
      exists: Boolean(before),
      replaced: before && (await compare(key, before, after)),
    });
  }
  return result;
}

export function Overwrites({
  overwrites,
  namespace,
  promoteUrl,
}: {
  overwrites: Overwrite[];
  namespace: string;
  promoteUrl?: string;
}) {
  const name = useMe().namespaceName(namespace);
  const secrets = overwrites.flatMap(({ request, exists, replaced }) =>
    exists ? changedSecrets(request.dataId, replaced?.keys) : [],
  );
  const count = overwrites.filter(({ exists }) => exists).length;
  return (
    <>
      <Alert tone="warning">{t.cloneOverwrites(count, overwrites.length - count, name)}</Alert>
      <CopyGuard namespace={namespace} secrets={secrets} promoteUrl={promoteUrl} />
      {overwrites.map(
        ({ request: { group, dataId }, exists, replaced }) =>
          exists && (
            <section key={`${group}/${dataId}`} class="config-overwrite">
              <h3>
                <Name>{`${group}/${dataId}`}</Name>
              </h3>
              {replaced ? (
                <>
                  <EndsRollout config={replaced.config} />
                  <KeyReview summary={replaced.keys} />
                  <FieldChanges changes={replaced.fields} />
                  <Diff changes={replaced.changes} />
                </>
              ) : (
                <p class="muted">{t.notCompared}</p>
              )}
            </section>
          ),
      )}
    </>
  );
}
