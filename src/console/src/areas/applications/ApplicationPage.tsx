import { ApiError } from "@/lib/api";
import type {
  Application,
  ApplicationConfig,
  ApplicationProcess,
  CallingApplication,
  UsedService,
} from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { configUrl, listUrl, type PageProps, serviceUrl } from "@/lib/router";
import { useStore } from "@/lib/store";
import { common } from "@/lib/texts";
import {
  Alert,
  Async,
  Button,
  Card,
  type Column,
  Empty,
  Name,
  NamespaceName,
  Page,
  Time,
} from "@/ui";
import { ProblemTable } from "../diagnosis/Problems";
import { EventList } from "../timeline/events/EventList";
import { DownBadge } from "../timeline/outages/DownBadge";
import { timelineEnabled } from "../timeline/outages/store";
import { timelineUrl } from "../timeline/urls";
import { getApplication, REFRESH } from "./api";
import { ApplicationLink, Gaps, Rows, type RowsProps, StartBadge, StartBadges } from "./parts";
import { t } from "./texts";
import "../timeline/timeline.css";

const processColumns: Column<ApplicationProcess>[] = [
  {
    header: t.address,
    kind: "name",
    cell: ({ address, sourceAddress, count }) => (
      <>
        <a class="mono" href={`#/clients?${new URLSearchParams({ text: address })}`}>
          {address}
        </a>
        {sourceAddress && <span class="muted small"> {t.via(sourceAddress)}</span>}
        {count > 1 && <div class="muted small">{t.merged(count)}</div>}
      </>
    ),
  },
  { header: "SDK", cell: ({ sdk }) => sdk },
  {
    header: t.instances,
    cell: ({ instances }) => <span class="mono">{instances.join(", ")}</span>,
  },
  { header: t.connected, cell: ({ connectedTime }) => <Time value={connectedTime ?? 0} /> },
  { header: t.sinceLastChange, cell: ({ start }) => start && <StartBadge status={start} /> },
];

const serviceColumns: Column<UsedService>[] = [
  {
    header: t.service,
    kind: "name",
    cell({ namespaceId, groupName, serviceName }) {
      const key = { namespace: namespaceId, group: groupName, name: serviceName };
      return (
        <>
          <a href={serviceUrl(key)}>
            <Name>{serviceName}</Name>
          </a>{" "}
          <DownBadge service={key} />
        </>
      );
    },
  },
  { header: common.group, cell: ({ groupName }) => groupName },
  { header: t.processes, kind: "number", cell: ({ processes }) => processes },
];

const callerColumns: Column<CallingApplication>[] = [
  {
    header: t.application,
    kind: "name",
    cell: ({ namespaceId, name }) => <ApplicationLink namespace={namespaceId} name={name} />,
  },
  { header: common.namespace, cell: ({ namespaceId }) => <NamespaceName id={namespaceId} /> },
  { header: t.processes, kind: "number", cell: ({ processes }) => processes },
];

const configColumns = (namespace: string): Column<ApplicationConfig>[] => [
  {
    header: "Data ID",
    kind: "name",
    cell: ({ groupName, dataId }) => (
      <a href={configUrl({ namespace, group: groupName, name: dataId })}>
        <Name>{dataId}</Name>
      </a>
    ),
  },
  { header: common.group, cell: ({ groupName }) => groupName },
  {
    header: t.changed,
    cell: ({ modifyTime }) => (modifyTime === null ? t.missing : <Time value={modifyTime} />),
  },
  { header: t.sinceChange, cell: ({ starts }) => <StartBadges counts={starts} /> },
];

function Section<T>(props: RowsProps<T>) {
  return (
    <Card flush title={props.label}>
      <Rows {...props} />
    </Card>
  );
}

function Details({ application }: { application: Application }) {
  const { namespaceId, processes, configs, services, calls, callers, problems, events } =
    application;
  const { problemCount, silentTimelines } = application;
  return (
    <>
      <Gaps {...application} />
      {problems.length > 0 && (
        <Card flush title={t.problems}>
          <ProblemTable rows={problems} />
          {problemCount > problems.length && (
            <p class="pagination muted">{t.moreProblems(problemCount - problems.length)}</p>
          )}
        </Card>
      )}
      <Section label={t.processes} columns={processColumns} rows={processes} />
      <Section label={t.configs} columns={configColumns(namespaceId)} rows={configs} />
      <Section label={t.registers} columns={serviceColumns} rows={services} />
      <Section label={t.calls} columns={serviceColumns} rows={calls} />
      <Section label={t.callers} columns={callerColumns} rows={callers} />
      <Card title={t.events}>
        {silentTimelines.length > 0 && (
          <Alert tone="warning">{t.missingEvents(silentTimelines.join(", "))}</Alert>
        )}
        {events?.length ? (
          <EventList events={events} namespace={namespaceId} />
        ) : (
          <p class="muted">{events ? t.none : t.noTimeline}</p>
        )}
      </Card>
    </>
  );
}

export function ApplicationPage({ namespace, params }: PageProps) {
  const name = params.name ?? "";
  const query = useQuery(
    (signal) => getApplication(namespace, name, signal),
    [namespace, name],
    REFRESH,
  );
  const hasTimeline = useStore(timelineEnabled);
  const eventsUrl = timelineUrl({
    namespaceId: namespace,
    serviceName: name,
    dataId: name,
    since: "7d",
  });
  return (
    <Page
      title={name}
      subtitle={query.data && t.nameSources[query.data.nameSource]}
      crumbs={[{ label: t.applications, href: listUrl(namespace, "applications") }]}
    >
      {query.error instanceof ApiError && query.error.isNotFound ? (
        <Card flush>
          <Empty
            title={t.notRunning}
            action={hasTimeline && <Button href={eventsUrl}>{t.openTimeline}</Button>}
          >
            {t.noApplicationsHint}
          </Empty>
        </Card>
      ) : (
        <Async query={query}>{(application) => <Details application={application} />}</Async>
      )}
    </Page>
  );
}
