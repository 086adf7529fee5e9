import { useRef } from "preact/hooks";
import Boxes from "~icons/boxes";
import FileCog from "~icons/file-cog";
import Layers from "~icons/layers";
import Server from "~icons/server";
import { api } from "@/lib/api";
import type { ClusterHealth, HealthFinding } from "@/lib/messages";
import { type Query, useQuery } from "@/lib/query";
import { type PageProps, listUrl, namespaceFilter } from "@/lib/router";
import { useMe } from "@/lib/session";
import { useStore } from "@/lib/store";
import { Alert, Async, Page, Stat, Stats } from "@/ui";
import { FindingText } from "../reasons/onDemand";
import { WaitingChanges } from "../changes/WaitingChanges";
import { ConnectNamespace } from "../connect";
import { ProblemsPreview } from "../diagnosis/Problems";
import { EditsInScope } from "../edits";
import { EndedOutages, OverviewEvents } from "../timeline";
import { timelineEnabled } from "../timeline/outages/store";
import { Attention } from "./Attention";
import { Expiries, ExpiryWarning, needsRenewal } from "./Expiries";
import { type Overview, loadOverview } from "./data";
import { LatestVersions } from "./LatestVersions";
import { useProblemsIn } from "./problems";
import { t } from "./texts";
import { Warnings, isWarning } from "./Warnings";
import "./overview.css";

function Summary({ data, namespace }: { data: Overview; namespace: string }) {
  const me = useMe();
  const { services, configs, troubles, nodes } = data;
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
          hint={troubled > 0 && t.troubledServices(troubled)}
        />
      )}
      {configs !== null && (
        <Stat
          label={t.configs}
          icon={FileCog}
          value={configs}
          href={listUrl(namespace, "configs")}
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

export function OverviewPage({ scope, namespace }: PageProps) {
  const me = useMe();
  const namespaceId = namespaceFilter(scope);
  const hasTimeline = useStore(timelineEnabled);
  const query = useQuery((signal) => loadOverview(scope, me, signal), [me.onCall], { live: true });
  const { problems, isComplete } = useProblemsIn(namespaceId);
  const health = useQuery(
    (signal) => api.get("console/nacre/verdict/details", {}, { signal }),
    [],
    { live: true },
  );

  // The snippets stay when the first client arrives, to report it.
  const wasEmpty = useRef(false);
  const { services = null, configs = null } = query.data ?? {};
  wasEmpty.current ||= (services ?? configs) === 0 && !configs && !me.mirrorOf(namespace);

  function summarizeRest() {
    const { verdict, findings = [], expiry = [] } = health.data ?? {};
    const hasWarnings = findings.some(isWarning) || expiry.some(needsRenewal);
    if (health.loading || problems.loading) return "loading";
    if (verdict === "no" || hasWarnings || problems.data?.total) return "problems";
    return verdict === "yes" && !health.error && isComplete ? "clear" : "unknown";
  }
  return (
    <Page
      title={t.title}
      subtitle={namespaceId ? t.subtitle(me.namespaceTitle(scope)) : t.allNamespaces}
    >
      <div class="overview-lists">
        <Attention query={query} scope={scope} rest={summarizeRest()} />
        {me.isEnabled("configs") && <WaitingChanges scope={scope} />}
      </div>
      <Findings query={health} />
      <EditsInScope scope={scope} />
      <ProblemsPreview query={problems} href="#/problems" />
      {wasEmpty.current && <ConnectNamespace namespace={namespace} />}
      {hasTimeline ? (
        <OverviewEvents namespaceId={namespaceId} />
      ) : (
        me.isEnabled("configs") &&
        me.canReadIn(namespace, "configs") && <LatestVersions namespace={namespace} />
      )}
      <EndedOutages namespaceId={namespaceId} />
      <Async query={query}>{(data) => <Summary data={data} namespace={namespace} />}</Async>
      {health.data && <Expiries {...health.data} />}
    </Page>
  );
}
