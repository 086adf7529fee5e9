// Tells users what their permissions hide, so that no list looks empty or complete when it is not.

import { readDenial } from "@/lib/errors";
import { describeResource } from "@/lib/resources";
import { ALL_NAMESPACES, type Section } from "@/lib/router";
import { type Me, type Module, RESOURCE_KINDS, useMe } from "@/lib/session";
import { SECTIONS } from "./sections";
import { t } from "./texts";

const SHOWN_RESOURCES = 5;

/** The error to show instead of a section in which the user may neither read nor write anything. */
export function sectionDenial(section: Section, scope: string, me: Me) {
  if (section === "locks")
    return me.canReadIn("public", "locks") ? null : readDenial("public:*:lock/*");

  const { url, module } = SECTIONS[section];
  if (!module || (section === "drains" && me.onCall)) return null;

  const canUse = (id: string) => me.canReadIn(id, module) || (!url && me.canWriteIn(id, module));
  const denial = readDenial(`${scope}:*:${RESOURCE_KINDS[module]}/*`);
  if (scope === ALL_NAMESPACES) return me.namespaceIds.some(canUse) ? null : denial;

  // A wildcard may cover a namespace that was never created, so there the server decides.
  const isKnown = scope === "public" || me.namespaceIds.includes(scope);
  return !isKnown || canUse(scope) ? null : denial;
}

function scopeText(section: Section, namespace: string, me: Me): string | null {
  const { url, module } = SECTIONS[section];
  if (section === "clients" || section === "problems") return me.onCall ? null : t.visibleClients;
  if (section === "drains" && me.onCall) return null;
  if (["drains", "keys", "timeline"].includes(section)) return t.visibleNames;
  if (namespace === ALL_NAMESPACES) return section === "overview" || !url ? t.visibleNames : null;
  // These pages have a notice of their own, or no list in a namespace.
  if (["configs", "compare", "policies"].includes(section)) return null;
  if (section !== "overview" && (url || !module)) return null;

  const modules: Module[] = module ? [module] : ["configs", "services"];
  if (modules.every((each) => !me.isEnabled(each) || me.readsAll(namespace, each))) return null;
  const parts = [...new Set(modules.flatMap((each) => me.readableParts(namespace, each)))];
  if (parts.length === 0) return module ? null : t.nothingVisible(me.namespaceName(namespace));

  const rest = parts.length > SHOWN_RESOURCES ? ["…"] : [];
  return t.visibleParts(
    [...parts.slice(0, SHOWN_RESOURCES).map(describeResource), ...rest].join("; "),
  );
}

export function ScopeNotice({ section, scope }: { section: Section; scope: string }) {
  const me = useMe();
  const text = !me.administrator && scopeText(section, scope, me);
  return text ? <p class="scope-notice muted small">{text}</p> : null;
}
