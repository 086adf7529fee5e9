import Boxes from "~icons/boxes";
import FileCog from "~icons/file-cog";
import Layers from "~icons/layers";
import Server from "~icons/server";
import { api } from "@/lib/api";
import type { ClusterHealth, HealthFinding } from "@/lib/messages";
import { type Query, useQuery } from "@/lib/query";
import { type PageProps, listUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Alert, Async, Page, Stat, Stats, Time } from "@/ui";
import { FindingText } from "../reasons/onDemand";
import { WaitingChanges } from "../changes/WaitingChanges";
import { useProblems } from "../diagnosis/api";
import { ProblemsPreview } from "../diagnosis/Problems";
import { EndedOutages } from "../timeline";
import { useOutages, useWithoutOutages } from "../timeline/outages/store";
import { Attention } from "./Attention";
import { Charts } from "./Charts";
import { Expiries, ExpiryWarning, needsRenewal } from "./Expiries";
import { type Overview, loadOverview } from "./data";
import { GettingStarted } from "./GettingStarted";
import { RecentChanges } from "./RecentChanges";
import { t } from "./texts";
import { Warnings, isWarning } from "./Warnings";
import "./overview.css";

function Summary({ data, namespace }: { data: Overview; namespace: string }) {
  const me = useMe();
  const { services, configs, troubles, changes, nodes } = data;
  const down = nodes?.filter((node) => !node.isUp).length ?? 0;
  const troubled = troubles?.count ?? 0;
  return (
    <Stats>
      {services !== null && (
        <Stat
          label={t.services}
          icon={Boxes}
          value={services}
          href={listUrl(namespace, "services")}
          tone={troubled > 0 ? "danger" : undefined}
          hint={troubled > 0 ? t.troubledServices(troubled) : t.noneUnhealthy}
        />
      )}
      {configs !== null && (
        <Stat
          label={t.configs}
          icon={FileCog}
          value={configs}
          href={listUrl(namespace, "configs")}
          hint={
            changes?.[0] ? (
              <>
                {t.lastChange} <Time value={changes[0].modifyTime} />
              </>
            ) : (
              t.noChanges
            )
          }
        />
      )}
      <Stat
        label={t.namespaces}
        icon={Layers}
        value={me.namespaces.length}
        href="#/namespaces"
        hint={t.readable}
      />
      {nodes && (
        <Stat
          label={t.nodes}
          icon={Server}
          value={`${nodes.length - down} / ${nodes.length}`}
          href="#/node"
          tone={down > 0 ? "danger" : undefined}
          hint={down > 0 ? t.nodesDown(down) : nodes.length > 1 ? t.allUp : t.standalone}
        />
      )}
    </Stats>
  );
}

/** Shows the server's findings, also if the rest of the page fails to load. */
function Findings({ query }: { query: Query<ClusterHealth> }) {
  if (query.error) return <Alert tone="warning" title={t.healthUnknown} />;
  const findings = query.data?.findings.filter(({ verdict }) => verdict !== "yes") ?? [];
  const titleOf = ({ verdict, check }: HealthFinding) =>
    verdict === "no" ? t.alert(check) : t.healthUnknown;
  return (
    <>
      {[...new Set(findings.map(titleOf))].map((title) => (
        <Alert key={title} tone="warning" title={title}>
          {findings
            .filter((finding) => titleOf(finding) === title)
            .map((finding, index) => (
              <div key={index}>
                <FindingText {...finding} />
              </div>
            ))}
        </Alert>
      ))}
      <Warnings findings={query.data?.findings ?? []} />
      <ExpiryWarning entries={query.data?.expiry ?? []} />
    </>
  );
}

export function OverviewPage({ namespace }: PageProps) {
  const me = useMe();
  const query = useQuery((signal) => loadOverview(namespace, me, signal), [me.onCall], {
    live: true,
  });
  // Of all namespaces: a client that uses the wrong one is not in the selected one.
  const problems = useWithoutOutages(useProblems());
  const hasOutages = useOutages().rows.length > 0;
  const health = useQuery(
    (signal) => api.get<ClusterHealth>("console/nacre/verdict/details", {}, { signal }),
    [],
    { live: true },
  );
  const { findings = [], expiry = [] } = health.data ?? {};
  const hasWarnings = findings.some(isWarning) || expiry.some(needsRenewal);
  const attention = (
    <Attention
      data={query.data}
      namespace={namespace}
      isHealthy={!health.error && health.data?.verdict === "yes"}
      hasProblems={Boolean(problems.data?.total) || hasWarnings}
    />
  );
  return (
    <Page title={t.title} subtitle={t.subtitle(me.namespaceTitle(namespace))}>
      {hasOutages && attention}
      <Findings query={health} />
      <ProblemsPreview query={problems} href="#/problems" />
      <Async query={query}>
        {(data) => (
          <>
            <Summary data={data} namespace={namespace} />
            {!hasOutages && data.services === 0 && data.configs === 0 && (
              <GettingStarted namespace={namespace} />
            )}
            {me.isEnabled("configs") && <WaitingChanges />}
            <Charts />
            <div class="overview-lists">
              {!hasOutages && (data.troubles || data.nodes) && attention}
              {data.changes && <RecentChanges changes={data.changes} namespace={namespace} />}
            </div>
            <EndedOutages />
          </>
        )}
      </Async>
      {health.data && <Expiries {...health.data} />}
    </Page>
  );
}
