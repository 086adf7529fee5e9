import { useState } from "preact/hooks";
import type { FailoverCheck, Mirror, ServiceFailover, Verdict } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Async, Badge, Card, type Column, Name, SelectField, Table, type Tone } from "@/ui";
import { ReasonList, ReasonText } from "../reasons/ReasonText";
import { t as configTexts } from "../configs/texts";
import { checkFailover, namespaceOfLink } from "./api";
import { t } from "./texts";

const ROWS_MAX = 100;
const REFRESH_MS = 10_000;

const TONES: Record<Verdict, Tone> = { yes: "success", unknown: "warning", no: "danger" };

const COLUMNS: Column<ServiceFailover>[] = [
  { header: t.service, kind: "name", cell: ({ name }) => <Name>{name}</Name> },
  {
    header: common.group,
    width: "170px",
    secondary: true,
    cell: ({ groupName }) => <Name>{groupName}</Name>,
  },
  { header: t.localCount, kind: "number", cell: ({ localCount }) => localCount },
  { header: t.remoteCount, kind: "number", cell: ({ remoteCount }) => remoteCount },
  {
    header: common.status,
    cell: ({ verdict, cause, message, codedMessage }) => (
      <>
        <Badge dot tone={TONES[verdict]}>
          {t.causes[cause] ?? cause}
        </Badge>
        <div class="muted small name">
          <ReasonText reason={codedMessage} text={message} />
        </div>
      </>
    ),
  },
];

function Result({ verdict, problems, codedProblems, services, unusedCount }: FailoverCheck) {
  return (
    <>
      <div class="card-body stack">
        <Alert tone={TONES[verdict]} title={t.verdicts[verdict]}>
          <ReasonList reasons={codedProblems} texts={problems} />
        </Alert>
        <p class="muted small">
          {t.networkUnchecked} {unusedCount > 0 && t.unusedServices(unusedCount)}
        </p>
      </div>
      {services.length > 0 && (
        <Table
          label={t.failover}
          rows={services.slice(0, ROWS_MAX)}
          rowKey={({ groupName, name }) => `${groupName}/${name}`}
          columns={COLUMNS}
        />
      )}
      {services.length > ROWS_MAX && (
        <p class="pagination muted">{configTexts.showing(ROWS_MAX, services.length)}</p>
      )}
    </>
  );
}

/** The result of `nacre site check`, by default for the first namespace that uses a mirror. */
export function FailoverCard({ mirrors }: { mirrors: Mirror[] }) {
  const me = useMe();
  const [selected, setSelected] = useState<string>();
  const ids = me.namespaceIds.filter((id) => !mirrors.some((it) => it.namespaceId === id));
  const using = mirrors.flatMap(({ links, consumers }) => [
    ...links.map(namespaceOfLink),
    ...consumers,
  ]);
  const namespace = selected ?? using.find((id) => ids.includes(id)) ?? "public";
  const query = useQuery((signal) => checkFailover(namespace, signal), [namespace], {
    live: REFRESH_MS,
  });

  const select = (
    <SelectField
      inline
      label={t.checkedNamespace}
      options={ids.map((value) => ({ value, label: me.namespaceName(value) }))}
      value={namespace}
      onChange={setSelected}
    />
  );
  return (
    <Card flush title={t.failover} actions={select}>
      <Async query={query}>{(check) => <Result {...check} />}</Async>
    </Card>
  );
}
