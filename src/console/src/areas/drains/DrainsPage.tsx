import { useState } from "preact/hooks";
import Unplug from "~icons/unplug";
import { formatTime } from "@/lib/format";
import type { DrainDetails, DrainedInstance, MaintainedHost } from "@/lib/messages";
import { type PageProps, namespaceFilter, serviceUrl, usePaging } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Async,
  Button,
  Card,
  type Column,
  Empty,
  FormDialog,
  Name,
  NamespaceName,
  Page,
  Pagination,
  Table,
  TextField,
  Time,
  openDialog,
} from "@/ui";
import { addressOf } from "../naming/api";
import { t as namingTexts } from "../naming/texts";
import { drain, undrain, useDrains } from "./api";
import { t } from "./texts";

const keyOf = (row: DrainedInstance) => ({
  namespace: row.namespaceId,
  group: row.groupName,
  name: row.serviceName,
});

type Row = DrainedInstance | MaintainedHost;

const isInstance = (row: Row) => "serviceName" in row;
const labelOf = ({ ip, port }: Row) => (port === null ? t.allPorts(ip) : addressOf({ ip, port }));

function rowKey(row: Row) {
  const scope = isInstance(row) ? [serviceUrl(keyOf(row)), row.clusterName] : [row.namespaceId];
  return [labelOf(row), ...scope].join(" ");
}

function endOf({ maintenance, deadlineTime }: DrainDetails) {
  if (maintenance) return t.manually;
  return deadlineTime ? t.atRestartOr(formatTime(deadlineTime)) : t.atRestart;
}

function Service({ row }: { row: Row }) {
  if (!isInstance(row)) return <>{row.partial ? t.otherServices : t.allServices}</>;
  return (
    <a href={serviceUrl(keyOf(row))}>
      <Name>{row.serviceName}</Name>
    </a>
  );
}

function HostDialog({ close }: { close: () => void }) {
  const [host, setHost] = useState("");
  const ip = host.trim();
  return (
    <FormDialog
      title={t.drainHost}
      submitLabel={t.next}
      submitDisabled={!ip}
      onSubmit={() => drain([{ ip, port: null }])}
      onClose={close}
    >
      <TextField mono label={t.host} value={host} onChange={setHost} />
    </FormDialog>
  );
}

export function DrainsPage({ scope, query }: PageProps) {
  const me = useMe();
  const drains = useDrains(namespaceFilter(scope));
  const { page, pageSize } = usePaging(query);
  const columns: Column<Row>[] = [
    {
      header: namingTexts.address,
      kind: "nowrap",
      cell: (row) => <span class="mono">{labelOf(row)}</span>,
    },
    {
      header: t.service,
      kind: "name",
      cell: (row) => <Service row={row} />,
    },
    {
      header: common.namespace,
      cell: ({ namespaceId }) =>
        namespaceId === null ? t.allNamespaces : <NamespaceName id={namespaceId} />,
    },
    { header: t.ends, cell: ({ drain }) => endOf(drain) },
    { header: t.user, secondary: true, cell: ({ drain }) => drain.user || "—" },
    { header: t.since, secondary: true, cell: ({ drain }) => <Time value={drain.sinceTime} /> },
    {
      header: common.actions,
      kind: "actions",
      cell: (row) =>
        me.canWrite(
          isInstance(row)
            ? keyOf(row)
            : { namespace: row.namespaceId ?? "*", group: "*", name: "*" },
          "services",
        ) && (
          <Button
            small
            label={`${namingTexts.undrain} ${labelOf(row)}`}
            onClick={() => undrain(row)}
          >
            {namingTexts.undrain}
          </Button>
        ),
    },
  ];
  const canDrain = me.namespaces.some(({ namespace }) => me.canWriteIn(namespace, "services"));
  const start = canDrain && (
    <Button icon={Unplug} onClick={() => void openDialog((close) => <HostDialog close={close} />)}>
      {t.drainHost}
    </Button>
  );
  return (
    <Page title={t.title} subtitle={t.subtitle} actions={start}>
      <Card flush>
        <Async query={drains}>
          {({ hosts = [], instances }) => (
            <>
              <Table
                label={t.title}
                columns={columns}
                rows={[...hosts, ...instances].slice((page - 1) * pageSize, page * pageSize)}
                rowKey={rowKey}
                empty={
                  <Empty icon={Unplug} title={t.none}>
                    {t.noneHint}
                  </Empty>
                }
              />
              <Pagination total={hosts.length + instances.length} query={query} />
            </>
          )}
        </Async>
      </Card>
    </Page>
  );
}
