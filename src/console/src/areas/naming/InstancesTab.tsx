import { useState } from "preact/hooks";
import ChartGantt from "~icons/chart-no-axes-gantt";
import Plug from "~icons/plug";
import Scale from "~icons/scale";
import Server from "~icons/server";
import Tags from "~icons/tags";
import Unplug from "~icons/unplug";
import { clientUrl, navigate, type ResourceKey, setQuery, usePaging } from "@/lib/router";
import { common } from "@/lib/texts";
import {
  Button,
  Card,
  type Column,
  Empty,
  Menu,
  NoResults,
  Pagination,
  SearchField,
  SelectField,
  Table,
  Toolbar,
} from "@/ui";
import { drain, undrain, useDrains } from "../drains/api";
import { timelineUrl } from "../timeline/urls";
import { addressOf, type Instance, instanceKey, type InstancePage } from "./api";
import {
  disable,
  editMetadata,
  enable,
  setWeight,
  showMetadata,
  type Target,
} from "./instanceActions";
import { useLastEdits } from "./editors";
import { MetadataSummary } from "./metadata";
import { InstanceHealth } from "./status";
import { t } from "./texts";

const STATES = {
  healthy: { healthy: true },
  unhealthy: { healthy: false },
  enabled: { enabled: true },
  disabled: { enabled: false },
};

const STATE_NAMES = Object.keys(STATES) as (keyof typeof STATES)[];

const stateOf = (query: URLSearchParams) => STATE_NAMES.find((name) => name === query.get("state"));

/** The request parameters for the filter and page in the URL. */
export function useInstanceFilter(query: URLSearchParams) {
  const { page, pageSize } = usePaging(query);
  const state = stateOf(query);
  return {
    text: query.get("text"),
    clusterName: query.get("cluster"),
    ...(state && STATES[state]),
    pageNo: page,
    pageSize,
  };
}

interface Props {
  service: ResourceKey;
  clusters: string[];
  page: InstancePage;
  subscribers: number;
  sources: Target["sources"];
  query: URLSearchParams;
  canWrite: boolean;
}

function RowActions({
  instance,
  target,
  canWrite,
  isDrained,
}: {
  isDrained: boolean;
  instance: Instance;
  target: Target;
  canWrite: boolean;
}) {
  const { enabled, clientId } = instance;
  const toggle = enabled ? t.disable : isDrained ? t.undrain : t.enable;
  return (
    <>
      {canWrite && (
        <span class="naming-toggle">
          <Button
            small
            label={`${toggle} ${addressOf(instance)}`}
            onClick={() =>
              enabled ? disable(target) : isDrained ? undrain(instance) : enable(target)
            }
          >
            {toggle}
          </Button>
        </span>
      )}
      <Menu
        label={t.actionsFor(addressOf(instance))}
        items={[
          canWrite && { label: t.setWeight, icon: Scale, onSelect: () => setWeight(target) },
          canWrite && { label: t.editMetadata, icon: Tags, onSelect: () => editMetadata(target) },
          canWrite && { label: t.drain, icon: Unplug, onSelect: () => drain([instance]) },
          clientId
            ? { label: t.viewClient, icon: Plug, onSelect: () => navigate(clientUrl(clientId)) }
            : null,
          {
            label: t.hostEvents,
            icon: ChartGantt,
            onSelect: () => navigate(timelineUrl({ address: instance.ip })),
          },
        ]}
      />
    </>
  );
}

/** Always displayed, so that selecting a row does not move the table. */
function BulkActions({ target }: { target: Target }) {
  const count = target.instances.length;
  const none = count === 0;
  return (
    <div class="naming-bulk">
      <span class="muted grow">{none ? t.noneSelected : t.selected(count)}</span>
      <Button small disabled={none} label={t.enableSelected} onClick={() => enable(target)}>
        {t.enable}
      </Button>
      <Button small disabled={none} label={t.disableSelected} onClick={() => disable(target)}>
        {t.disable}
      </Button>
      <Button small disabled={none} label={t.weightOfSelected} onClick={() => setWeight(target)}>
        {t.weight}
      </Button>
      <Button
        small
        disabled={none}
        label={t.metadataOfSelected}
        onClick={() => editMetadata(target)}
      >
        {t.metadata}
      </Button>
    </div>
  );
}

export function InstancesTab({
  service,
  clusters,
  page,
  subscribers,
  sources,
  query,
  canWrite,
}: Props) {
  // A selection ends with its filter and page, so that no action reaches a row that is not displayed.
  const view = query.toString();
  const [selection, setSelection] = useState({ view, keys: new Set<string>() });
  const selected = selection.view === view ? selection.keys : new Set<string>();
  const targetOf = (instances: Instance[]): Target => ({
    service,
    instances,
    counts: page.counts,
    subscribers,
    sources,
  });
  const filter = (changes: Parameters<typeof setQuery>[0]) =>
    setQuery({ ...changes, page: null }, { replace: true });
  const cluster = query.get("cluster") ?? "";
  const clusterNames = [...new Set([...clusters, cluster])].filter(Boolean);
  const hasClusters = clusterNames.some((name) => name !== "DEFAULT");
  const drains = useDrains(service.namespace).data?.instances ?? [];
  const drained = new Map(
    drains
      .filter((it) => it.groupName === service.group && it.serviceName === service.name)
      .map((it) => [addressOf(it), it.drain]),
  );
  const lastEditOf = useLastEdits(service, page.rows);
  const columns: (Column<Instance> | false)[] = [
    {
      header: t.address,
      kind: "name",
      width: "160px",
      cell: (instance) => <span class="mono">{addressOf(instance)}</span>,
    },
    {
      header: common.status,
      width: "212px",
      cell: (instance) => (
        <InstanceHealth
          instance={instance}
          isDrained={drained.has(addressOf(instance))}
          edit={lastEditOf(instance, drained.get(addressOf(instance)))}
        />
      ),
    },
    hasClusters && {
      header: t.cluster,
      kind: "nowrap",
      width: "1%",
      cell: (instance) => instance.clusterName,
    },
    { header: t.weight, kind: "number", width: "72px", cell: (instance) => instance.weight },
    {
      header: t.metadata,
      cell: (instance) => (
        <MetadataSummary
          metadata={instance.metadata}
          owner={addressOf(instance)}
          onOpen={() => showMetadata(instance, canWrite && targetOf([instance]))}
        />
      ),
    },
    {
      header: "",
      kind: "actions",
      cell: (instance) => (
        <RowActions
          isDrained={drained.has(addressOf(instance))}
          instance={instance}
          target={targetOf([instance])}
          canWrite={canWrite}
        />
      ),
    },
  ];
  const empty =
    page.counts.all > 0 ? (
      <NoResults onClear={() => filter({ text: null, state: null, cluster: null })} />
    ) : (
      <Empty icon={Server} title={t.noInstances}>
        {t.noInstancesHint}
      </Empty>
    );
  return (
    <Card flush>
      <Toolbar>
        <SearchField
          label={t.instanceFilter}
          value={query.get("text") ?? ""}
          onChange={(text) => filter({ text })}
        />
        <SelectField
          inline
          label={common.status}
          value={stateOf(query) ?? ""}
          options={[
            { value: "", label: t.anyStatus },
            ...STATE_NAMES.map((value) => ({ value, label: t[value] })),
          ]}
          onChange={(state) => filter({ state })}
        />
        {hasClusters && (
          <SelectField
            inline
            label={t.cluster}
            value={cluster}
            options={[
              { value: "", label: t.allClusters },
              ...clusterNames.map((value) => ({ value, label: value })),
            ]}
            onChange={(cluster) => filter({ cluster })}
          />
        )}
      </Toolbar>
      {canWrite && page.counts.all > 0 && (
        <BulkActions target={targetOf(page.rows.filter((row) => selected.has(instanceKey(row))))} />
      )}
      <Table
        label={t.instances}
        columns={columns}
        rows={page.rows}
        rowKey={instanceKey}
        empty={empty}
        selection={
          canWrite
            ? { selected, onChange: (keys) => setSelection({ view, keys }), label: addressOf }
            : undefined
        }
      />
      <Pagination total={page.totalCount} query={query} />
    </Card>
  );
}
