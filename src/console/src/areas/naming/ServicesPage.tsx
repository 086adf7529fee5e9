import { useEffect } from "preact/hooks";
import Pencil from "~icons/pencil";
import Plus from "~icons/plus";
import Server from "~icons/server";
import Trash from "~icons/trash";
import Workflow from "~icons/workflow";
import { formatNumber } from "@/lib/format";
import { pausedSince, useQuery } from "@/lib/query";
import { navigate, type PageProps, serviceUrl, setQuery, usePaging } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Async,
  Button,
  Card,
  Checkbox,
  type Column,
  Empty,
  Menu,
  Name,
  NoResults,
  Page,
  Pagination,
  SearchField,
  Table,
  Toolbar,
} from "@/ui";
import { problemsUrl, useProblems } from "../diagnosis/api";
import { ProblemsPreview } from "../diagnosis/Problems";
import { LinkedPreview } from "../sharing/LinkedPage";
import { useOutages, useWithoutOutages } from "../timeline/outages/store";
import { countsOf, listServices, type ServiceSummary } from "./api";
import { createService, deleteService, editService } from "./serviceActions";
import { ServiceStatus } from "./status";
import { t } from "./texts";

function Availability({ service }: { service: ServiceSummary }) {
  const { all, disabled, available } = countsOf(service);
  const parts = [
    ["success", available],
    ["danger", all - disabled - available],
    ["warning", disabled],
  ] as const;
  return (
    <span class="naming-availability">
      <span class="naming-bar">
        {parts.map(
          ([tone, count]) =>
            count > 0 && <span key={tone} class={`tone-${tone}`} style={{ flexGrow: count }} />,
        )}
      </span>
      {`${formatNumber(available)} / ${formatNumber(all)}`}
    </span>
  );
}

/** A service that never had a provider needs attention too, but is not in the list. */
function NamespaceProblems(filter: { namespaceId: string }) {
  const problems = useWithoutOutages(useProblems(filter));
  return <ProblemsPreview query={problems} href={problemsUrl(filter)} />;
}

export function ServicesPage({ namespace, query }: PageProps) {
  const me = useMe();
  const outages = useOutages();
  const { page, pageSize } = usePaging(query);
  const [name, group] = [query.get("name") ?? "", query.get("group") ?? ""];
  const [unhealthy, hideEmpty] = [query.has("unhealthy"), query.has("hideEmpty")];
  const services = useQuery(
    (signal) =>
      listServices(
        namespace,
        {
          serviceNameParam: name.trim(),
          groupNameParam: group.trim(),
          hasUnhealthy: unhealthy,
          ignoreEmptyService: hideEmpty,
          pageNo: page,
          pageSize,
        },
        signal,
      ),
    [namespace, name, group, unhealthy, hideEmpty, page, pageSize],
    { live: true },
  );
  const { reload } = services;
  useEffect(() => {
    if (outages.rows.length > 0 && pausedSince.get() === null) reload();
  }, [outages, reload]);
  const filter = (changes: Parameters<typeof setQuery>[0]) =>
    setQuery({ ...changes, page: null }, { replace: true });
  const keyOf = (service: ServiceSummary) => ({
    namespace,
    group: service.groupName,
    name: service.name,
  });
  const canWrite = (service: ServiceSummary) => me.canWrite(keyOf(service), "services");
  const columns: Column<ServiceSummary>[] = [
    {
      header: t.service,
      kind: "name",
      cell: (service) => (
        <a href={serviceUrl(keyOf(service))}>
          <Name>{service.name}</Name>
        </a>
      ),
    },
    { header: common.group, width: "18%", cell: (service) => <Name>{service.groupName}</Name> },
    {
      header: common.status,
      width: "190px",
      cell: (service) => <ServiceStatus service={keyOf(service)} counts={countsOf(service)} />,
    },
    {
      header: t.availableInstances,
      kind: "nowrap",
      width: "170px",
      cell: (service) => <Availability service={service} />,
    },
    {
      header: t.clusters,
      kind: "number",
      width: "80px",
      secondary: true,
      cell: (service) => service.clusterCount,
    },
    {
      header: "",
      kind: "actions",
      cell: (service) => (
        <Menu
          label={t.actionsFor(service.name)}
          items={[
            {
              label: t.dependencies,
              icon: Workflow,
              onSelect: () => navigate(`${serviceUrl(keyOf(service))}?tab=dependencies`),
            },
            canWrite(service) && {
              label: common.edit,
              icon: Pencil,
              onSelect: () => editService(keyOf(service)),
            },
            canWrite(service) && {
              label: common.delete,
              icon: Trash,
              danger: true,
              onSelect: () => deleteService(keyOf(service)),
            },
          ]}
        />
      ),
    },
  ];
  const empty =
    name || group || unhealthy || hideEmpty ? (
      <NoResults
        onClear={() => filter({ name: null, group: null, unhealthy: null, hideEmpty: null })}
      />
    ) : (
      <Empty icon={Server} title={t.noServices}>
        {t.noServicesHint}
      </Empty>
    );
  const create = me.canWriteIn(namespace, "services") && (
    <Button variant="primary" icon={Plus} onClick={() => void createService(namespace)}>
      {t.createService}
    </Button>
  );
  return (
    <Page title={t.services} subtitle={t.servicesIn(me.namespaceTitle(namespace))} actions={create}>
      <Card flush>
        <Toolbar>
          <SearchField label={t.serviceName} value={name} onChange={(name) => filter({ name })} />
          <SearchField label={common.group} value={group} onChange={(group) => filter({ group })} />
          <Checkbox
            label={t.needsAttention}
            checked={unhealthy}
            onChange={(unhealthy) => filter({ unhealthy })}
          />
          <Checkbox
            label={t.hideEmpty}
            checked={hideEmpty}
            onChange={(hideEmpty) => filter({ hideEmpty })}
          />
        </Toolbar>
        <Async query={services}>
          {({ pageItems, totalCount }) => (
            <>
              <Table
                label={t.services}
                columns={columns}
                rows={pageItems}
                rowKey={(service) => `${service.groupName}@@${service.name}`}
                rowClass={(service) =>
                  service.availableInstanceCount === 0 && outages.of(keyOf(service)) && "outage-row"
                }
                empty={empty}
              />
              <Pagination total={totalCount} query={query} />
            </>
          )}
        </Async>
      </Card>
      {unhealthy && <NamespaceProblems namespaceId={namespace} />}
      {!services.error && <LinkedPreview kind="service" namespace={namespace} search={name} />}
    </Page>
  );
}
