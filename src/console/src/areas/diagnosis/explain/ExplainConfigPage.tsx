import type { ConfigClient, ConfigExplanation, ConfigVersion, GrayRule } from "@/lib/messages";
import type { PageProps } from "@/lib/router";
import { common } from "@/lib/texts";
import { Badge, Card, Table } from "@/ui";
import { changeUrl } from "../../changes/api";
import { t as clientTexts } from "../../clients/texts";
import { t as configTexts } from "../../configs/texts";
import { useSourceName } from "../../sharing/parts";
import { explainConfig } from "../api";
import { ExplanationPage, Watchers, isDirect } from "./Explanation";
import { t } from "./texts";

const ruleName = ({ type, name, change }: GrayRule) =>
  type === "rollout" ? t.rollout(change) : configTexts.grayRelease(name);

function Version({ version, namespace }: { version: ConfigVersion | null; namespace: string }) {
  const nameOf = useSourceName();
  if (!version) return <p>{t.noContent}</p>;
  const { source, link, gray, md5 } = version;
  const sentences = [
    source ? t.linkedContent(nameOf(source), link ?? "") : t.ownContent,
    gray?.type === "rollout" && t.inRollout,
    gray && gray.type !== "rollout" && t.inGray(gray.name, gray.expression),
  ];
  return (
    <div>
      <p>
        {t.join(sentences)}{" "}
        {gray?.change && (
          <a href={changeUrl({ namespaceId: source?.namespaceId ?? namespace, id: gray.change })}>
            {ruleName(gray)}
          </a>
        )}
      </p>
      <p class="muted mono">MD5 {md5}</p>
    </div>
  );
}

function summary(explanation: ConfigExplanation, client: string | null) {
  const { receives, grayRules, clients, namespaceId } = explanation;
  // A connection has labels, which the address alone does not show.
  const own = client ? clients.filter((each) => isDirect(each, explanation)) : [];
  const all = own.length > 0 ? own.map((each) => each.receives) : [receives];
  const versions = new Map(all.map((version) => [JSON.stringify(version), version]));
  return (
    <>
      {[...versions].map(([key, version]) => (
        <Version key={key} version={version} namespace={namespaceId} />
      ))}
      {grayRules.length > 0 && !all.some((version) => version?.gray) && (
        <p>{own.length > 0 ? t.noRuleMatches : t.rulesMayMatch}</p>
      )}
      {own.some(({ current }) => !current) && <p>{t.notFetchedYet}</p>}
    </>
  );
}

function Received({ receives }: ConfigClient) {
  const nameOf = useSourceName();
  if (!receives) return <>—</>;
  const { source, gray } = receives;
  return (
    <>
      {[gray ? ruleName(gray) : t.regularContent, source && nameOf(source)]
        .filter(Boolean)
        .join(" · ")}
    </>
  );
}

function Status({ receives, current }: ConfigClient) {
  if (!receives) return <Badge dot>{clientTexts.missing}</Badge>;
  return (
    <Badge dot tone={current ? "success" : "warning"}>
      {current ? clientTexts.upToDate : clientTexts.outdated}
    </Badge>
  );
}

const details = ({ grayRules, clients, hasMoreClients }: ConfigExplanation) => (
  <>
    {grayRules.length > 0 && (
      <Card flush title={t.grayRules} actions={<span class="muted small">{t.firstMatchWins}</span>}>
        <Table
          label={t.grayRules}
          rows={grayRules}
          rowKey={(rule) => String(grayRules.indexOf(rule))}
          columns={[
            { header: common.name, kind: "name", cell: ruleName },
            {
              header: t.selects,
              cell: ({ type, expression }) => (
                <>
                  {type === "rollout" ? t.stageClients : configTexts.audiences[type]}{" "}
                  <code class="name">{expression}</code>
                </>
              ),
            },
          ]}
        />
      </Card>
    )}
    <Watchers
      title={t.listeners}
      rows={clients}
      hasMore={hasMoreClients}
      columns={[
        { header: t.receives, cell: (client) => <Received {...client} /> },
        { header: common.status, cell: (client) => <Status {...client} /> },
      ]}
    />
  </>
);

export const ExplainConfigPage = (props: PageProps) => (
  <ExplanationPage
    {...props}
    type="config"
    load={explainConfig}
    summary={summary}
    details={details}
  />
);
