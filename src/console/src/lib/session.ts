// The current user and their permissions. They only decide what is displayed: the server
// authorizes every request.

import { ApiError, api, orIfForbidden, send } from "./api";
import type * as messages from "./messages";
import { matchesPattern } from "./pattern";
import { setNamespaceNames } from "./resources";
import { ALL_NAMESPACES, type ResourceKey } from "./router";
import { Store, useStore } from "./store";
import { common } from "./texts";

export const MODULES = ["services", "configs", "ai"] as const;

export type Module = (typeof MODULES)[number];

export const DEFAULT_GROUP = "DEFAULT_GROUP";

export type NamespaceAccess = messages.NamespaceAccess;
type MeResponse = messages.UserSession;

export const RESOURCE_KINDS = { services: "naming", configs: "config", ai: "ai", locks: "lock" };

export type ResourceKind = keyof typeof RESOURCE_KINDS;

/** The patterns for the group and for `kind/name`, if a permission has all three parts. */
const partsOf = (resource: string) => /^[^:]*:([^:]*):(.*)$/.exec(resource)?.slice(1) ?? [];

function covers(resource: string, { namespace, group, name }: ResourceKey, kind: Module) {
  const [groups, names] = partsOf(resource);
  const path = `${RESOURCE_KINDS[kind]}/${name}`;
  return groups === undefined || names === undefined
    ? matchesPattern(resource.replace(/^:/, "public:"), `${namespace}:${group}:${path}`)
    : matchesPattern(groups, group) && matchesPattern(names, path);
}

function mayCoverKind(resource: string, kind: ResourceKind) {
  const [groups = "*", names = "*"] = partsOf(resource);
  const isUngrouped = kind === "ai" || kind === "locks";
  if (isUngrouped && !matchesPattern(groups, DEFAULT_GROUP)) return false;

  const prefix = names.split(/[*/]/)[0] ?? "";
  return RESOURCE_KINDS[kind].startsWith(prefix);
}

/** A row of the namespace list. `mirrorOf` is the origin of a mirror, as `site/namespace`. */
interface ListedNamespace {
  namespace: string;
  mirrorOf?: string;
}

function withHelpers(me: MeResponse, mirrors: ListedNamespace[]) {
  const mirrorOf = (id: string) => mirrors.find(({ namespace }) => namespace === id)?.mirrorOf;
  const find = (id: string) => me.namespaces.find(({ namespace }) => namespace === id);
  const otherNames = new Map(Object.entries({ ...me.otherNamespaces }));
  const namespaceName = (id: string) => find(id)?.name || otherNames.get(id) || id;
  // Other users cannot tell a missing namespace from one that they may not read.
  const isMissing = (id: string) => me.administrator && !find(id);
  const isEnabled = (kind: Module) =>
    kind === "ai" ? me.aiEnabled : me.functionMode !== (kind === "services" ? "config" : "naming");
  function writes(namespace: string, kind: Module, accepts: (resource: string) => boolean) {
    if (!isEnabled(kind) || mirrorOf(namespace)) return false;
    if (me.administrator) return true;
    const access = find(namespace);
    if (!access) return false;
    return (
      access[kind].includes("w") ||
      access.some.some(({ resource, action }) => action.includes("w") && accepts(resource))
    );
  }
  function readsAll(namespace: string, kind: ResourceKind) {
    // The server reports no summary for locks. A permission for all types covers them.
    const modules = kind === "locks" ? MODULES : [kind];
    return me.administrator || modules.every((each) => find(namespace)?.[each].includes("r"));
  }
  const readableParts = (namespace: string, kind: ResourceKind) =>
    (find(namespace)?.some ?? [])
      .filter(({ resource, action }) => action.includes("r") && mayCoverKind(resource, kind))
      .map(({ resource }) => resource);
  function groupPatterns(namespace: string, kind: Module, wanted: "r" | "w"): string[] {
    const access = find(namespace);
    if (me.administrator || access?.[kind].includes(wanted)) return ["*"];
    return (access?.some ?? [])
      .filter(({ resource, action }) => action.includes(wanted) && mayCoverKind(resource, kind))
      .map(({ resource }) => partsOf(resource)[0] ?? "*");
  }
  return {
    ...me,
    readsAll,
    /** The resources of the read permissions for parts of a namespace. */
    readableParts,
    /** Whether the user may read anything of this kind in the namespace. */
    canReadIn: (namespace: string, kind: ResourceKind) =>
      readsAll(namespace, kind) || readableParts(namespace, kind).length > 0,
    isEnabled,
    mirrorOf,
    namespaceName,
    /** For a user on call, these include the unreadable namespaces. */
    namespaceIds: [...me.namespaces.map(({ namespace }) => namespace), ...otherNames.keys()],
    /** The name with the ID, which is what clients must use. */
    namespaceTitle(id: string): string {
      if (id === ALL_NAMESPACES) return common.allNamespaces;
      if (isMissing(id)) return common.missingNamespace(id);
      const name = namespaceName(id);
      return name === id ? id : common.namespaceWithId(name, id);
    },
    isMissingNamespace: isMissing,
    /** Whether the user may read only some groups or names of a namespace. */
    readsPartly: (namespace: string, kind: Module) =>
      !readsAll(namespace, kind) && readableParts(namespace, kind).length > 0,
    /**
     * The group to suggest: the default one if the user may use it, or else `preferred`, or else
     * the first that a permission names. Write permissions count before read permissions.
     */
    suggestGroup(namespace: string, kind: Module, preferred = DEFAULT_GROUP): string {
      const writable = groupPatterns(namespace, kind, "w");
      const patterns = writable.length > 0 ? writable : groupPatterns(namespace, kind, "r");
      const named = patterns.filter((pattern) => !pattern.includes("*"));
      const isPermitted = (group: string) => patterns.some((it) => matchesPattern(it, group));
      return [DEFAULT_GROUP, preferred, ...named].find(isPermitted) ?? DEFAULT_GROUP;
    },
    isProtected: (namespace: string) => find(namespace)?.protected ?? false,
    canRead(key: ResourceKey, kind: Module): boolean {
      const access = find(key.namespace);
      if (me.administrator || !access) return me.administrator;
      return (
        access[kind].includes("r") ||
        access.some.some((it) => it.action.includes("r") && covers(it.resource, key, kind))
      );
    },
    /** Whether the user may write anything of this kind in the namespace. */
    canWriteIn: (namespace: string, kind: Module) =>
      writes(namespace, kind, (resource) => mayCoverKind(resource, kind)),
    /** A group or name of `*` stands for all. */
    canWrite: (key: ResourceKey, kind: Module) =>
      writes(key.namespace, kind, (resource) => covers(resource, key, kind)),
  };
}

export type Me = ReturnType<typeof withHelpers>;

/** `null` until the first response; no page is rendered before it. */
export const currentUser = new Store<Me | null>(null);

setNamespaceNames((id) => currentUser.get()?.namespaceName(id) ?? id);

/** The user whose view an administrator is previewing. */
export const viewingAs = new Store<string | null>(null);

let lastResponse = "";
let mirrors: ListedNamespace[] = [];

function setUser(me: MeResponse): void {
  const response = JSON.stringify([me, mirrors]);
  if (response !== lastResponse) currentUser.set(withHelpers(me, mirrors));
  lastResponse = response;
}

/** Loads the user without asking for a login. */
export async function probeMe(): Promise<void> {
  setUser(await send("GET", "console/nacre/me", {}));
}

export async function reloadMe(username = viewingAs.get()): Promise<void> {
  const before = viewingAs.get();
  const [me, listed] = await Promise.all([
    api.get("console/nacre/me", { username }).catch((error: unknown) => {
      // Only an administrator can go on viewing as someone else.
      if (error instanceof ApiError && error.isForbidden) viewingAs.set(null);
      throw error;
    }),
    (api.get("console/core/namespace/list", {}) as Promise<ListedNamespace[]>).catch(
      orIfForbidden([]),
    ),
  ]);
  if (viewingAs.get() !== before) return;
  mirrors = listed.filter(({ mirrorOf }) => mirrorOf);
  viewingAs.set(username);
  setUser(me);
}

export function useMe(): Me {
  const me = useStore(currentUser);
  if (!me) throw new Error("a page was rendered before the user was loaded");
  return me;
}

/** Users of a directory or an identity provider have their password there. */
export const hasLocalPassword = (username: string) => !/^(LDAP|OIDC)_/.test(username);
