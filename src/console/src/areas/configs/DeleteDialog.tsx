import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import { refreshAll, useQuery } from "@/lib/query";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Async, Badge, Button, FormDialog, Name, TextField, openDialog, toast } from "@/ui";
import { propose } from "../changes/ProposeDialog";
import { useNeedsApproval } from "../changes/policies";
import { EndsRollout } from "../changes/status";
import { t as changeTexts } from "../changes/texts";
import { getConfigSources } from "../sharing/api";
import { ConfigImpact } from "../sharing/parts";
import { applicationsOf } from "./Listeners";
import { type ConfigRow, getConfig, getDelivery, keyOfRow, listenerCount, paramsOf } from "./api";
import { t as audienceTexts } from "./audience/texts";
import { stopGray } from "./gray";
import { t } from "./texts";

/** Leaves some of the browser's six connections to the page. */
const CONCURRENCY = 4;

async function loadImpact(namespace: string, rows: ConfigRow[], signal: AbortSignal) {
  const inspect = async (row: ConfigRow) => {
    const key = keyOfRow(namespace, row);
    const config = await getConfig(key, signal);
    return {
      row,
      key,
      rollingOut: config?.rollout ? config : null,
      grayNames: config?.grayNames ?? [],
      delivery: await getDelivery(key, signal),
      sources: await getConfigSources(key, signal),
    };
  };
  const items = [];
  for (let from = 0; from < rows.length; from += CONCURRENCY) {
    items.push(...(await Promise.all(rows.slice(from, from + CONCURRENCY).map(inspect))));
  }
  return items.sort((a, b) => listenerCount(b.delivery) - listenerCount(a.delivery));
}

function DeleteDialog({
  namespace,
  rows,
  close,
}: {
  namespace: string;
  rows: ConfigRow[];
  close: () => void;
}) {
  const namespaceName = useMe().namespaceName(namespace);
  const needsApproval = rows
    .map((row) => keyOfRow(namespace, row))
    .some(useNeedsApproval(namespace));
  const proposeDeletion = () => propose(namespace, rows, () => null);
  const [typed, setTyped] = useState("");
  const query = useQuery((signal) => loadImpact(namespace, rows, signal), []);
  const items = query.data ?? [];
  const deliveries = items.map((item) => item.delivery);
  const listeners = deliveries.reduce((sum, delivery) => sum + listenerCount(delivery), 0);
  const silent = [...new Set(deliveries.flatMap((delivery) => delivery.silent))];
  const grayCount = items.flatMap((item) => item.grayNames).length;
  const single = rows.length === 1 ? rows[0] : undefined;
  const isInUse =
    listeners > 0 || silent.length > 0 || items.some(({ sources }) => sources?.dependentCount);
  const expected = single ? (isInUse ? single.dataId : "") : namespaceName;

  async function remove() {
    try {
      // Releases outlive their configuration and would still be served.
      for (const { key, grayNames } of items)
        for (const name of grayNames) await stopGray(key, name);
      const ids = rows.map((row) => row.id).join(",");
      // A batch is authorized by the name in its parameters, and then for each configuration.
      const first = items[0] && paramsOf(items[0].key);
      if (single && first) await api.delete("console/cs/config", first);
      else await api.delete("console/cs/config/batchDelete", { ...first, ids });
      toast.success(t.deletedCount(rows.length));
    } finally {
      refreshAll();
    }
  }

  return (
    <FormDialog
      danger={!needsApproval}
      namespaces={[namespace]}
      title={
        single
          ? t.deleteTitle(single.dataId, namespaceName)
          : t.deleteManyTitle(rows.length, namespaceName)
      }
      submitLabel={needsApproval ? changeTexts.propose : common.delete}
      submitDisabled={!query.data || (!needsApproval && typed !== expected)}
      footer={
        !needsApproval && (
          <Button onClick={() => proposeDeletion().then(close)}>{changeTexts.propose}</Button>
        )
      }
      onSubmit={needsApproval ? proposeDeletion : remove}
      onClose={close}
    >
      {needsApproval && (
        <p>
          {changeTexts.policyApplies} {changeTexts.oncePublished}
        </p>
      )}
      <Async query={query}>
        {() => (
          <>
            <Alert tone={isInUse || grayCount > 0 ? "warning" : "neutral"}>
              {listeners === 0 && silent.length > 0
                ? audienceTexts.listenersUnknown
                : t.deleteReach(listeners, applicationsOf(deliveries))}{" "}
              {grayCount > 0 && !needsApproval && t.deleteStopsGrays(grayCount)}{" "}
              {silent.length > 0 && t.silentNodes(silent.join(", "))}
            </Alert>
            {items.map(({ row, sources }) => (
              <ConfigImpact key={row.id} deletes name={row.dataId} sources={sources} />
            ))}
            {!single && (
              <ul class="config-list" tabIndex={0} aria-label={t.configs}>
                {items.map(({ row, delivery }) => (
                  <li key={row.id}>
                    <span class="grow">
                      <Name>{row.dataId}</Name> <span class="muted small">{row.groupName}</span>
                    </span>
                    {listenerCount(delivery) > 0 && (
                      <Badge tone="warning">{t.listenerCount(listenerCount(delivery))}</Badge>
                    )}
                  </li>
                ))}
              </ul>
            )}
            {!needsApproval &&
              items.map(({ row, rollingOut }) => <EndsRollout key={row.id} config={rollingOut} />)}
            <p class="muted">{t.deleteNote}</p>
            {expected && !needsApproval && (
              <TextField label={common.typeToConfirm(expected)} value={typed} onChange={setTyped} />
            )}
          </>
        )}
      </Async>
    </FormDialog>
  );
}

export const confirmDelete = (namespace: string, rows: ConfigRow[]) =>
  void openDialog((close) => <DeleteDialog namespace={namespace} rows={rows} close={close} />);
