// Whom a gray release reaches: in its row, before its publish, and before its promotion.

import type { ListenerGroup } from "@/lib/messages";
import type { ResourceKey } from "@/lib/router";
import { Alert, Badge, Loading } from "@/ui";
import type { Rule } from "../gray";
import { t as configTexts } from "../texts";
import { type Audience, addressesOf, isComplete, receiversOf, useAudience } from "./api";
import { t } from "./texts";

const ADDRESSES_SHOWN = 3;

function Addresses({ group }: { group: ListenerGroup }) {
  const labels = addressesOf(group).map(({ label }) => label);
  return (
    <div class="small">
      {labels.slice(0, ADDRESSES_SHOWN).join(", ")}
      {labels.length > ADDRESSES_SHOWN && (
        <details>
          <summary>{t.showAll}</summary>
          {labels.slice(ADDRESSES_SHOWN).join(", ")} {group.truncated && t.moreAddresses}
        </details>
      )}
    </div>
  );
}

export const SilentNodes = ({ nodes }: { nodes?: string[] }) =>
  nodes?.length ? <Alert tone="warning">{configTexts.silentNodes(nodes.join(", "))}</Alert> : null;

export function Receivers({ audience, grayName }: { audience: Audience; grayName: string }) {
  if (audience === undefined) return <>…</>;

  const group = receiversOf(audience, grayName);
  if (!audience || !group)
    return <Badge tone="warning">{isComplete(audience) ? t.nobody : t.unknown}</Badge>;

  const outdated = group.count - group.current;
  return (
    <>
      <Badge dot tone={outdated > 0 ? "warning" : "success"}>
        {t.share(group.count, audience.all.count)}
      </Badge>{" "}
      {outdated > 0 && <span class="small">{t.notYet(outdated)}</span>}
      <Addresses group={group} />
    </>
  );
}

export function RuleMatches({ config, rule }: { config: ResourceKey; rule: Rule }) {
  const audience = useAudience(config, { rule });
  if (audience === undefined) return <Loading rows={1} />;

  return (
    <>
      {audience?.matching.count ? (
        <Alert>
          {t.matches(t.share(audience.matching.count, audience.all.count))}
          <Addresses group={audience.matching} />
        </Alert>
      ) : (
        <Alert tone="warning">{isComplete(audience) ? t.matchesNobody : t.matchesUnknown}</Alert>
      )}
      <SilentNodes nodes={audience?.silent} />
    </>
  );
}

export function PromotionEvidence({
  audience,
  grayName,
}: {
  audience: Audience;
  grayName: string;
}) {
  if (audience === undefined) return <Loading rows={1} />;

  const group = receiversOf(audience, grayName);
  if (!audience || !group?.current)
    return <Alert tone="danger">{isComplete(audience) ? t.untested : t.testUnknown}</Alert>;

  return (
    <Alert>
      {t.tested(t.share(group.current, audience.all.count))}
      <Addresses group={group} />
      {group.current < group.count && t.notYet(group.count - group.current)}
    </Alert>
  );
}
