import { type Paged, api, orIfForbidden } from "@/lib/api";
import type * as messages from "@/lib/messages";
import { ALL_NAMESPACES } from "@/lib/router";
import type { Me } from "@/lib/session";
import { loadNodes } from "../cluster/data";
import { listServices } from "../naming/api";

const VERSIONS = 8;

/** With all namespaces selected, the troubled services of further ones are only counted. */
const NAMESPACES_MAX = 8;

export type Trouble = messages.TroubledService;
export type Troubles = messages.TroubledServices;

export interface Change {
  id: string;
  dataId: string;
  groupName: string;
  /** "I", "U" or "D", padded with spaces. */
  opType: string;
  publishType?: string;
  srcUser?: string;
  srcIp?: string;
  modifyTime: number;
}

export const loadVersions = (namespaceId: string, signal: AbortSignal) =>
  api.get("console/cs/history/recent", { namespaceId, pageSize: VERSIONS }, { signal }) as Promise<
    Change[]
  >;

/** The troubled services of a scope. `elsewhere` counts those of other namespaces. */
async function loadTroubles(scope: string, signal: AbortSignal): Promise<Troubles> {
  const load = (namespaceId: string) =>
    api.get("console/nacre/troubles", { namespaceId }, { signal });
  if (scope !== ALL_NAMESPACES) return load(scope);

  const first = await load("public");
  const others = Object.entries(first.elsewhere);
  const rest = await Promise.all(others.slice(0, NAMESPACES_MAX).map(([id]) => load(id)));
  return {
    ...first,
    count: rest.reduce((sum, { count }) => sum + count, first.count),
    rows: [first, ...rest].flatMap(({ rows }) => rows).sort((one, other) => one.rank - other.rank),
    elsewhere: Object.fromEntries(others.slice(NAMESPACES_MAX)),
  };
}

function countConfigs(namespaceId: string, me: Me, signal: AbortSignal) {
  const path = me.readsPartly(namespaceId, "configs") ? "nacre/configs" : "cs/config/list";
  const query = { namespaceId, pageNo: 1, pageSize: 1 };
  return api.get(`console/${path}`, query, { signal }) as Promise<Paged<unknown>>;
}

/** Parts that the user may not read, that are disabled, or that need one namespace are `null`. */
export async function loadOverview(scope: string, me: Me, signal: AbortSignal) {
  const loadIf = <T>(isWanted: boolean, load: () => Promise<T>) =>
    isWanted ? load().catch(orIfForbidden(null)) : null;
  const isOne = scope !== ALL_NAMESPACES;
  const hasServices = me.isEnabled("services");
  const [services, troubles, configs, nodes] = await Promise.all([
    loadIf(isOne && hasServices, () => listServices(scope, { pageNo: 1, pageSize: 1 }, signal)),
    loadIf(hasServices, () => loadTroubles(scope, signal)),
    loadIf(isOne && me.isEnabled("configs"), () => countConfigs(scope, me, signal)),
    loadIf(me.onCall, () => loadNodes(signal)),
  ]);
  return {
    services: services?.totalCount ?? null,
    configs: configs?.totalCount ?? null,
    troubles,
    nodes,
  };
}

export type Overview = Awaited<ReturnType<typeof loadOverview>>;
