import { api } from "@/lib/api";
import type { OperatorEdit, OperatorEdits } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { configUrl, namespaceFilter, serviceUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Button, Card, type Column, Name, Time } from "@/ui";
import { Rows } from "../applications/parts";
import { t as namingTexts } from "../naming/texts";
import { t } from "./texts";
import { addressLabel, describe, keysOf, mayUndo, undo } from "./undo";

const REFRESH = { live: 10_000 };

function Target({ edit }: { edit: OperatorEdit }) {
  const me = useMe();
  const [key, ...others] = keysOf(edit);
  const isConfig = edit.kind === "gray-release";
  const namespace = edit.namespaceId ? me.namespaceName(edit.namespaceId) : "";
  return (
    <>
      {key && (
        <a href={isConfig ? configUrl(key) : serviceUrl(key)}>
          <Name>{key.name}</Name>
        </a>
      )}{" "}
      {others.length > 0 && <span class="muted">{namingTexts.andMore(others.length)} </span>}
      {!isConfig && <span class="mono">{addressLabel(edit)}</span>}
      <div class="muted small">{[namespace, key?.group].filter(Boolean).join(" · ")}</div>
    </>
  );
}

function Action({ edit }: { edit: OperatorEdit }) {
  const me = useMe();
  const [key] = keysOf(edit);
  if (edit.kind === "gray-release" && key)
    return (
      <Button small label={`${t.open} ${key.name}`} href={configUrl(key)}>
        {t.open}
      </Button>
    );
  return mayUndo(me, edit) ? (
    <Button
      small
      label={`${t.undo}: ${describe(edit)} · ${addressLabel(edit)}`}
      onClick={() => undo(edit)}
    >
      {t.undo}
    </Button>
  ) : null;
}

const columns: Column<OperatorEdit>[] = [
  { header: t.target, kind: "name", cell: (edit) => <Target edit={edit} /> },
  { header: t.edit, cell: (edit) => <Name>{describe(edit)}</Name> },
  { header: t.user, cell: ({ user }) => user || "—" },
  { header: t.since, cell: ({ since }) => (since === null ? "—" : <Time value={since} />) },
  { header: common.actions, kind: "actions", cell: (edit) => <Action edit={edit} /> },
];

/** Renders nothing if it is known that there are no edits. */
export function Edits({ rows, incomplete }: OperatorEdits) {
  if (rows.length === 0 && !incomplete) return null;
  return (
    <Card flush title={t.title}>
      {incomplete && <Alert tone="warning">{t.incomplete}</Alert>}
      <Rows label={t.title} columns={columns} rows={rows} />
    </Card>
  );
}

export function EditsInScope({ scope }: { scope: string }) {
  const values = { namespaceId: namespaceFilter(scope) };
  const { data, error } = useQuery(
    (signal) => api.get("console/nacre/edits", values, { signal }),
    [scope],
    REFRESH,
  );
  if (!data) return error ? <Alert tone="warning">{t.unknown}</Alert> : null;
  return <Edits {...data} />;
}
