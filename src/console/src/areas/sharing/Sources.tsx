// The sources of one configuration or service.

import type { ConfigSource, ConfigSources, ServiceSource, Source } from "@/lib/messages";
import { type ResourceKey, configUrl, serviceUrl, usePaging } from "@/lib/router";
import { common } from "@/lib/texts";
import { Badge, Card, type Column, Empty, Pagination, Table } from "@/ui";
import { t as configTexts } from "../configs/texts";
import { addressOf, instanceKey } from "../naming/api";
import { InstanceHealth } from "../naming/status";
import { t as namingTexts } from "../naming/texts";
import type { ServiceSourcesWithInstances } from "./api";
import { ActiveBadge, SourceLink, useSourceName } from "./parts";
import { t } from "./texts";

interface CardProps<T> {
  name: string;
  sources: { link: string | null; sources: T[] };
  urlOf: (key: ResourceKey) => string;
  rule: string;
  detail: Column<T>;
}

const keyOf = (source: Source | null) => `${source?.namespaceId}/${source?.groupName}`;

function SourcesCard<T extends ConfigSource | ServiceSource>({
  name,
  sources: { link, sources },
  urlOf,
  rule,
  detail,
}: CardProps<T>) {
  return (
    <Card
      flush
      title={t.sources}
      actions={
        <span class="muted small name">
          {t.link} {link} · {rule}
        </span>
      }
    >
      <Table
        label={t.sources}
        rows={sources}
        rowKey={keyOf}
        empty={<Empty title={t.noSource} />}
        columns={[
          {
            header: t.source,
            kind: "name",
            cell: (source) => <SourceLink source={source} name={name} urlOf={urlOf} />,
          },
          {
            header: common.status,
            cell: (source) => (
              <span class="row">
                <ActiveBadge active={source.active} />
                {"stale" in source && source.stale && (
                  <Badge tone="warning" title={t.staleHint}>
                    {t.stale}
                  </Badge>
                )}
              </span>
            ),
          },
          detail,
        ]}
      />
    </Card>
  );
}

export const ConfigSourcesCard = (props: { name: string; sources: ConfigSources }) => (
  <SourcesCard<ConfigSource>
    {...props}
    urlOf={configUrl}
    rule={t.configRule}
    detail={{
      header: "MD5",
      cell: ({ md5 }) => (md5 ? <span class="mono small">{md5}</span> : configTexts.notFound),
    }}
  />
);

export function ServiceSourcesTab({
  name,
  sources,
  query,
}: {
  name: string;
  sources: ServiceSourcesWithInstances;
  query: URLSearchParams;
}) {
  const { mode, minAvailable, instances, instanceCount } = sources;
  const nameOf = useSourceName();
  const { page, pageSize } = usePaging(query);
  const limit = instanceCount > instances.length && (
    <span class="muted small">{configTexts.showing(instances.length, instanceCount)}</span>
  );
  return (
    <>
      <SourcesCard<ServiceSource>
        name={name}
        sources={sources}
        urlOf={serviceUrl}
        rule={mode === "merge" ? t.modes.merge : t.fallbackRule(minAvailable ?? 1)}
        detail={{
          header: namingTexts.availableInstances,
          kind: "number",
          cell: (row) => `${row.availableCount} / ${row.instanceCount}`,
        }}
      />
      <Card flush title={t.servedInstances} actions={limit}>
        <Table
          label={t.servedInstances}
          rows={instances.slice((page - 1) * pageSize, page * pageSize)}
          rowKey={(row) => `${instanceKey(row)} ${keyOf(row.source)}`}
          empty={<Empty title={namingTexts.noInstances} />}
          columns={[
            {
              header: namingTexts.address,
              kind: "name",
              cell: (row) => <span class="mono">{addressOf(row)}</span>,
            },
            {
              header: t.source,
              cell: ({ source }) =>
                source ? (
                  <span class="name">{nameOf(source)}</span>
                ) : (
                  <Badge>{t.thisNamespace}</Badge>
                ),
            },
            { header: common.status, cell: (row) => <InstanceHealth instance={row} /> },
            { header: namingTexts.weight, kind: "number", cell: (row) => row.weight },
          ]}
        />
        <Pagination total={instances.length} query={query} />
      </Card>
    </>
  );
}
