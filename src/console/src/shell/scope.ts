// What the namespace selector shows. The URL decides; the browser tab remembers the selection
// for the pages whose URL has none.

import { useLayoutEffect } from "preact/hooks";
import { ALL_NAMESPACES, type Route, navigate, setQuery, urlInNamespace } from "@/lib/router";
import type { Me } from "@/lib/session";
import { SECTIONS, scopeParam, sectionUrl } from "./sections";

const NAMESPACE_KEY = "nacre.namespace";
const SCOPE_KEY = "nacre.scope";

export interface Match {
  route: Route;
  params: Record<string, string | undefined>;
}

function scopeOfUrl({ route, params }: Match, query: URLSearchParams): string | undefined {
  const { param } = SECTIONS[route.section];
  if (!param || route.isDetail) return params.namespace;
  return query.get(param) || (route.section === "overview" ? undefined : ALL_NAMESPACES);
}

/** The namespace selected last, if it is still readable. */
function lastNamespace({ namespaces }: Me): string {
  const last = sessionStorage.getItem(NAMESPACE_KEY) ?? "public";
  const isReadable = namespaces.some(({ namespace }) => namespace === last);
  return isReadable ? last : (namespaces[0]?.namespace ?? last);
}

export function useScope(match: Match | null, query: URLSearchParams, me: Me) {
  const inUrl = match ? scopeOfUrl(match, query) : undefined;
  const wasAll = sessionStorage.getItem(SCOPE_KEY) === ALL_NAMESPACES;
  const scope = inUrl ?? (wasAll ? ALL_NAMESPACES : lastNamespace(me));
  const namespace = scope === ALL_NAMESPACES ? lastNamespace(me) : scope;
  useLayoutEffect(() => {
    sessionStorage.setItem(SCOPE_KEY, scope);
    sessionStorage.setItem(NAMESPACE_KEY, namespace);
  }, [scope, namespace]);

  return {
    scope,
    namespace,
    /** The one namespace that the URL names, if any. */
    named: inUrl === ALL_NAMESPACES ? undefined : inUrl,
    isClusterWide: match !== null && !inUrl && match.route.section !== "overview",
  };
}

/** A list keeps its filters. The page of one thing gives way to its list. */
export function selectScope({ section, isDetail }: Route, scope: string): void {
  const { param } = SECTIONS[section];
  if (param) setQuery({ [param]: scopeParam(section, scope), page: null, from: null });
  else if (isDetail || section === "dependencies") navigate(sectionUrl(section, scope));
  else navigate(urlInNamespace(scope));
}
