import Undo from "~icons/undo-2";
import { useQuery } from "@/lib/query";
import { configUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Async, Badge, Button, Card, Empty, Name, Table, Time, type Tone } from "@/ui";
import { type Change, loadVersions } from "./data";
import { t } from "./texts";

const TONES: Record<string, Tone> = { I: "success", U: "info", D: "danger" };

const isGray = (change: Change) => change.publishType === "gray";

function Operation({ change }: { change: Change }) {
  const operation = change.opType.trim();
  if (isGray(change))
    return <Badge tone="warning">{operation === "D" ? t.grayStopped : t.gray}</Badge>;
  return <Badge tone={TONES[operation]}>{t.operations[operation] ?? operation}</Badge>;
}

/** Stands in for the timeline if that is turned off. */
export function LatestVersions({ namespace }: { namespace: string }) {
  const me = useMe();
  const query = useQuery((signal) => loadVersions(namespace, signal), [namespace], { live: true });
  const title = t.history(me.namespaceName(namespace));
  return (
    <Card flush title={title}>
      <Async query={query}>
        {(changes) => <VersionTable title={title} changes={changes} namespace={namespace} />}
      </Async>
    </Card>
  );
}

function VersionTable(props: { title: string; changes: Change[]; namespace: string }) {
  const { title, changes, namespace } = props;
  const me = useMe();
  const keyOf = (change: Change) => ({ namespace, group: change.groupName, name: change.dataId });
  const url = (change: Change) => configUrl(keyOf(change));
  // Only a configuration's latest change can be undone here; older versions are in its history.
  const canUndo = (change: Change) =>
    me.canWrite(keyOf(change), "configs") &&
    change.opType.trim() !== "I" &&
    changes.find((other) => !isGray(other) && url(other) === url(change))?.id === change.id;
  const name = (change: Change) => (
    <>
      <a href={`${url(change)}/versions?version=${change.id}`}>
        <Name>{change.dataId}</Name>
      </a>
      <div class="muted small">
        {[change.groupName, change.srcUser || change.srcIp].filter(Boolean).join(" · ")}
      </div>
    </>
  );
  return (
    <Table
      label={title}
      rows={changes}
      rowKey={(change) => String(change.id)}
      empty={<Empty title={t.noHistory} />}
      columns={[
        { header: t.config, kind: "name", cell: name },
        { header: t.operation, cell: (change) => <Operation change={change} /> },
        { header: t.time, cell: (change) => <Time value={change.modifyTime} /> },
        me.canWriteIn(namespace, "configs") && {
          header: common.actions,
          kind: "actions",
          cell: (change) =>
            canUndo(change) && (
              <Button
                small
                variant="ghost"
                icon={Undo}
                label={`${t.undo} ${change.dataId}`}
                href={`${url(change)}/versions?version=${change.id}&undo=true`}
              />
            ),
        },
      ]}
    />
  );
}
