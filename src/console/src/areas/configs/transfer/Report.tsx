// The result of an import or a clone. It stays on its page, across reloads, until it is dismissed.

import { useState } from "preact/hooks";
import { refreshAll } from "@/lib/query";
import { listUrl, parseHash } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Store, useStore } from "@/lib/store";
import { Alert, Badge, Button, Card, Name } from "@/ui";
import { t } from "../texts";

/** Items that a report names; all are counted. */
const ITEMS_MAX = 500;

export type Policy = "ABORT" | "SKIP" | "OVERWRITE";

interface Named {
  dataId: string;
  group: string;
  reason?: string;
}

export interface TransferResult {
  succCount: number;
  failData?: Named[];
  skipData?: Named[];
  unrecognizedData?: { itemName: string; reason: string }[];
}

interface Report {
  kind: "import" | "clone";
  target: string;
  isAborted: boolean;
  done: number;
  failed: number;
  skipped: number;
  items: { name: string; isFailure: boolean; reason: string }[];
}

const REPORT_ID = "transfer-report";

const revision = new Store(0);

const storageKey = () => `nacre.report ${parseHash(location.hash).path}`;

/** As in Nacos, a prefix of the name tells which part of the archive lacks the item. */
function describeUnrecognized(itemName: string, reason: string) {
  const [, part, name] = /^Item not found in (metadata|file): (.*)$/s.exec(itemName) ?? [];
  if (!name) return { name: itemName, reason };
  return { name, reason: part === "file" ? t.notInArchive : t.notInMetadata };
}

/** Runs an import or a clone, and keeps its report for the current page. */
export async function transfer(
  kind: Report["kind"],
  target: string,
  policy: Policy,
  run: () => Promise<TransferResult>,
) {
  const key = storageKey();
  const {
    succCount,
    failData = [],
    skipData = [],
    unrecognizedData = [],
  } = await run().finally(refreshAll);
  const isAborted = policy === "ABORT" && failData.length > 0;
  const nameOf = ({ group, dataId }: Named) => `${group}/${dataId}`;
  const items = [
    ...failData.map((item) => ({
      name: nameOf(item),
      isFailure: true,
      reason: item.reason ?? t.alreadyExists,
    })),
    ...unrecognizedData.map(({ itemName, reason }) => ({
      ...describeUnrecognized(itemName, reason),
      isFailure: true,
    })),
    ...skipData.map((item) => ({
      name: nameOf(item),
      isFailure: false,
      reason: isAborted ? t.notProcessed : t.alreadyExists,
    })),
  ];
  // The dialog stays open, so that the names or the policy can be corrected.
  const failure = items.find(({ isFailure }) => isFailure);
  if (kind === "clone" && succCount === 0 && failure)
    throw new Error(`${failure.name}: ${failure.reason}`);
  const counts = {
    done: succCount,
    failed: items.length - skipData.length,
    skipped: skipData.length,
  };
  const report: Report = { kind, target, isAborted, ...counts, items: items.slice(0, ITEMS_MAX) };
  sessionStorage.setItem(key, JSON.stringify(report));
  revision.set(revision.get() + 1);
  // After the dialog has closed, which scrolls back to the button that opened it.
  requestAnimationFrame(() =>
    document.getElementById(REPORT_ID)?.scrollIntoView({ block: "center" }),
  );
}

export function TransferReport() {
  useStore(revision);
  const me = useMe();
  const [key] = useState(storageKey);
  const report = JSON.parse(sessionStorage.getItem(key) ?? "null") as Report | null;
  if (!report) return null;
  const { kind, target, isAborted, done, failed, skipped, items } = report;
  const dismiss = () => {
    sessionStorage.removeItem(key);
    revision.set(revision.get() + 1);
  };
  const actions = (
    <>
      {kind === "clone" && (
        <Button small href={listUrl(target, "configs")}>
          {t.openNamespace(me.namespaceName(target))}
        </Button>
      )}
      <Button small onClick={dismiss}>
        {t.dismiss}
      </Button>
    </>
  );
  return (
    <Card title={t.reportTitle[kind]} actions={actions}>
      <div id={REPORT_ID}>
        <Alert
          tone={failed > 0 ? "danger" : skipped > 0 ? "warning" : "success"}
          title={t.reportCounts(kind, done, skipped, failed)}
        >
          {isAborted && t.aborted}
        </Alert>
      </div>
      {items.length > 0 && (
        <ul class="config-list" tabIndex={0} aria-label={t.reportTitle[kind]}>
          {items.map(({ name, isFailure, reason }, index) => (
            <li key={index}>
              <Badge tone={isFailure ? "danger" : "neutral"}>
                {isFailure ? t.failed : t.skipped}
              </Badge>
              <span class="grow">
                <Name>{name}</Name>
              </span>
              <span class="muted">{reason}</span>
            </li>
          ))}
        </ul>
      )}
      {failed + skipped > items.length && (
        <p class="muted small">{t.showing(items.length, failed + skipped)}</p>
      )}
    </Card>
  );
}
