// What the pages of configurations and services show about sharing.

import type { Source } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Alert, Badge, ErrorAlert, Name } from "@/ui";
import { type Sources, activeSources, getConfigSources } from "./api";
import { t } from "./texts";

export function useSourceName() {
  const me = useMe();
  return ({ namespaceId, groupName }: Source) =>
    [me.namespaceName(namespaceId), groupName].filter(Boolean).join(" / ");
}

/** A link only if the user has access to the source: using it through a link needs none. */
export function SourceLink({
  source,
  name,
  urlOf,
}: {
  source: Source;
  name: string;
  urlOf: (key: ResourceKey) => string;
}) {
  const { namespaceId: namespace, groupName: group } = source;
  const label = <Name>{useSourceName()(source)}</Name>;
  const hasAccess = useMe().namespaces.some((each) => each.namespace === namespace);
  return hasAccess ? <a href={urlOf({ namespace, group, name })}>{label}</a> : label;
}

export const ActiveBadge = ({ active }: { active: boolean }) => (
  <Badge dot tone={active ? "info" : "neutral"}>
    {active ? t.active : t.standby}
  </Badge>
);

export function SharingBadges({ sources }: { sources: Sources | null | undefined }) {
  const me = useMe();
  const active = new Set(
    activeSources(sources).map(({ namespaceId }) => me.namespaceName(namespaceId)),
  );
  return (
    <>
      {active.size > 0 && (
        <span class="badge badge-wrap tone-info">{t.servedFrom([...active].join(", "))}</span>
      )}
      {sources && sources.dependentCount > 0 && (
        <Badge tone="info">{t.sharedWith(sources.dependentCount)}</Badge>
      )}
    </>
  );
}

interface ImpactProps {
  name: string;
  sources: Sources | null;
  deletes?: boolean;
}

/** What a write of a configuration does beyond its own namespace. */
export function ConfigImpact({ name, sources, deletes }: ImpactProps) {
  const nameOf = useSourceName();
  if (!sources) return null;
  const [active] = activeSources(sources);
  const effects = [
    deletes &&
      sources.activatedByDeletion &&
      t.deletionActivates(name, nameOf(sources.activatedByDeletion)),
    !deletes && active && t.overridesSource(name, nameOf(active)),
    sources.dependentCount > 0 && t.affectsDependents(name, sources.dependentCount),
  ].filter(Boolean);
  return effects.length > 0 ? <Alert tone="warning">{effects.join(" ")}</Alert> : null;
}

export function WriteImpact({ config, deletes }: { config: ResourceKey; deletes?: boolean }) {
  const { data = null, error } = useQuery((signal) => getConfigSources(config, signal), []);
  return error ? (
    <ErrorAlert error={error} />
  ) : (
    <ConfigImpact name={config.name} sources={data} deletes={deletes} />
  );
}
