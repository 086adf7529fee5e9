// Routes live in the URL's fragment, together with filters and page numbers.

import type { ComponentType } from "preact";
import { Store } from "./store";

export type Section =
  | "overview"
  | "timeline"
  | "applications"
  | "services"
  | "dependencies"
  | "drains"
  | "ai"
  | "clients"
  | "problems"
  | "locks"
  | "configs"
  | "changes"
  | "policies"
  | "deleted"
  | "compare"
  | "keys"
  | "namespaces"
  | "sharing"
  | "sites"
  | "cluster"
  | "limits"
  | "users"
  | "roles"
  | "enforcement"
  | "tokens"
  | "search";

/** The selection of all readable namespaces. No namespace can have this ID. */
export const ALL_NAMESPACES = "*";

export interface PageProps {
  /** What the top bar selects: a namespace's ID, or `ALL_NAMESPACES`. */
  scope: string;
  /** Always a real namespace: `scope`, or else the one selected last. */
  namespace: string;
  params: Record<string, string | undefined>;
  query: URLSearchParams;
}

export interface Route {
  /** Segments: `literal`, `:name`, `:optional?` or `:rest*`. */
  path: string;
  page: ComponentType<PageProps>;
  /** The tab that the page belongs to. */
  section: Section;
  /** The page of one thing. It has a breadcrumb instead of tabs, and needs one namespace. */
  isDetail?: boolean;
}

export interface ResourceKey {
  namespace: string;
  group: string;
  name: string;
}

export const currentHash = new Store(location.hash);
addEventListener("hashchange", () => currentHash.set(location.hash));

const encode = encodeURIComponent;

export const listUrl = (namespace: string, kind: string) => `#/ns/${encode(namespace)}/${kind}`;
/** A scope as a filter of the API, which omits the namespace to mean all. */
export const namespaceFilter = (scope: string) => (scope === ALL_NAMESPACES ? undefined : scope);
export const configUrl = ({ namespace, group, name }: ResourceKey) =>
  `${listUrl(namespace, "configs")}/${encode(group)}/${encode(name)}`;
export const serviceUrl = ({ namespace, group, name }: ResourceKey) =>
  `${listUrl(namespace, "services")}/${encode(group)}/${encode(name)}`;
export const clientUrl = (id: string) => `#/clients/${encode(id)}`;

export function parseHash(hash: string): { path: string; query: URLSearchParams } {
  const [path = "", ...rest] = hash.replace(/^#!?\/?/, "").split("?");
  return { path, query: new URLSearchParams(rest.join("?")) };
}

export function navigate(url: string, { replace = false } = {}): void {
  if (replace) location.replace(url);
  else location.hash = url;
  currentHash.set(location.hash);
}

/** Changes parameters of the current URL. Empty values remove them. */
export function setQuery(
  changes: Record<string, string | number | boolean | null | undefined>,
  options?: { replace?: boolean },
): void {
  const { path, query } = parseHash(location.hash);
  for (const [name, value] of Object.entries(changes)) {
    if (value) query.set(name, String(value));
    else query.delete(name);
  }
  navigate(withQuery(`#/${path}`, query), options);
}

const withQuery = (url: string, query: URLSearchParams) =>
  query.size > 0 ? `${url}?${query}` : url;

/** `url` with those parameters that have a value. */
export function urlWith(url: string, values: Record<string, string | undefined>): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(values)) if (value) query.set(name, value);
  return withQuery(url, query);
}

/** The current page, whose path names a namespace, in another one and with the same filters. */
export function urlInNamespace(namespace: string): string {
  const { path, query } = parseHash(location.hash);
  for (const name of ["page", "from"]) query.delete(name);
  return withQuery(listUrl(namespace, path.split("/").slice(2).join("/")), query);
}

export function urlInAllNamespaces(): string {
  const { path, query } = parseHash(location.hash);
  if (path.startsWith("ns/")) return urlInNamespace(ALL_NAMESPACES);

  for (const name of ["namespace", "namespaceId", "page", "from"]) query.delete(name);
  return withQuery(`#/${path}`, query);
}

export const PAGE_SIZES = [20, 50, 100, 500];

export function usePaging(query: URLSearchParams, defaultSize = 50) {
  const [page, size] = [Number(query.get("page")), Number(query.get("pageSize"))];
  return {
    page: Number.isSafeInteger(page) && page > 0 ? page : 1,
    pageSize: PAGE_SIZES.includes(size) ? size : defaultSize,
  };
}

/** A percent sign that was typed without encoding stays one. */
function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** The parameters of `path` if it matches `pattern`. */
export function matchPath(pattern: string, path: string): PageProps["params"] | null {
  const [parts, segments] = [pattern.split("/"), path.split("/")];
  const params: PageProps["params"] = {};
  for (const [index, part] of parts.entries()) {
    const segment = segments[index];
    if (!part.startsWith(":")) {
      if (part !== segment) return null;
    } else if (!segment) {
      if (!part.endsWith("?")) return null;
    } else if (part.endsWith("*")) {
      return { ...params, [part.slice(1, -1)]: decode(segments.slice(index).join("/")) };
    } else {
      params[part.replace(/^:|\?$/g, "")] = decode(segment);
    }
  }
  return segments.length > parts.length ? null : params;
}
