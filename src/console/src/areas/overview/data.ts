import { type Paged, api, orIfForbidden } from "@/lib/api";
import type * as messages from "@/lib/messages";
import type { Me } from "@/lib/session";
import { loadNodes } from "../cluster/data";
import { listServices } from "../naming/api";

const CHANGES = 8;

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

/** Parts that the user may not read, or that are disabled, are `null`. */
export async function loadOverview(namespaceId: string, me: Me, signal: AbortSignal) {
  const get = <T>(isEnabled: boolean, path: string, query = {}) =>
    isEnabled
      ? api
          .get<T>(`console/${path}`, { namespaceId, pageNo: 1, pageSize: 1, ...query }, { signal })
          .catch(orIfForbidden(null))
      : null;
  const configsPath = me.readsPartly(namespaceId, "configs") ? "nacre/configs" : "cs/config/list";
  const [hasServices, hasConfigs] = [me.isEnabled("services"), me.isEnabled("configs")];
  const [services, troubles, configs, changes, nodes] = await Promise.all([
    hasServices
      ? listServices(namespaceId, { pageNo: 1, pageSize: 1 }, signal).catch(orIfForbidden(null))
      : null,
    get<Troubles>(hasServices, "nacre/troubles", { pageNo: null, pageSize: null }),
    get<Paged<unknown>>(hasConfigs, configsPath, {
      search: "blur",
      dataId: "",
      groupName: "",
    }),
    get<Change[]>(hasConfigs, "cs/history/recent", { pageSize: CHANGES }),
    me.onCall ? loadNodes(signal).catch(orIfForbidden(null)) : null,
  ]);
  return {
    services: services?.totalCount ?? null,
    configs: configs?.totalCount ?? null,
    troubles,
    changes,
    nodes,
  };
}

export type Overview = Awaited<ReturnType<typeof loadOverview>>;
