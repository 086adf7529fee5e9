// Tells users what their permissions hide, so that no list looks empty or complete when it is not.

import { readDenial } from "@/lib/errors";
import type { Section } from "@/lib/router";
import { type Me, type Module, RESOURCE_KINDS, useMe } from "@/lib/session";
import { SECTIONS } from "./sections";
import { t } from "./texts";

const SHOWN_RESOURCES = 5;

/** The error to show instead of a section in which the user may neither read nor write anything. */
export function sectionDenial(section: Section | undefined, namespace: string, me: Me) {
  if (section === "locks")
    return me.canReadIn("public", "locks") ? null : readDenial("public:*:lock/*");

  const readsAny = (kind: Module) => me.namespaces.some((it) => me.canReadIn(it.namespace, kind));
  if (section === "drains" && !me.onCall && !readsAny("services"))
    return readDenial(`${namespace}:*:naming/*`);
  if (section === "keys" && !readsAny("configs")) return readDenial(`${namespace}:*:config/*`);

  const module = section && !SECTIONS[section].url && SECTIONS[section].module;
  // A wildcard may cover a namespace that was never created, so there the server decides.
  const isKnown = namespace === "public" || me.namespaceIds.includes(namespace);
  if (!module || !isKnown || me.canReadIn(namespace, module) || me.canWriteIn(namespace, module))
    return null;
  return readDenial(`${namespace}:*:${RESOURCE_KINDS[module]}/*`);
}

function scopeText(section: Section, namespace: string, me: Me): string | null {
  const { url, module } = SECTIONS[section];
  if (section === "clients" || section === "problems") return me.onCall ? null : t.visibleClients;
  if (section === "drains" && me.onCall) return null;
  if (["drains", "keys", "timeline"].includes(section)) return t.visibleNames;
  // These pages have a notice of their own, or no list in a namespace.
  if (["configs", "compare", "policies"].includes(section)) return null;
  if (section !== "overview" && (url || !module)) return null;

  const modules: Module[] = module ? [module] : ["configs", "services"];
  if (modules.every((each) => !me.isEnabled(each) || me.readsAll(namespace, each))) return null;
  const parts = [...new Set(modules.flatMap((each) => me.readableParts(namespace, each)))];
  if (parts.length === 0)
    return module ? null : t.nothingVisible(me.namespaceName(namespace), `${namespace}:*:*`);

  const rest = parts.length > SHOWN_RESOURCES ? ["…"] : [];
  return t.visibleParts([...parts.slice(0, SHOWN_RESOURCES), ...rest].join(", "));
}

export function ScopeNotice({ section, namespace }: { section: Section; namespace: string }) {
  const me = useMe();
  const text = !me.administrator && scopeText(section, namespace, me);
  return text ? <p class="scope-notice muted small">{text}</p> : null;
}
