// The pages that the search palette finds.

import { replaceUrl } from "@/areas/keys/api";
import type { Destination } from "@/areas/search/Palette";
import type { Section } from "@/lib/router";
import type { Me } from "@/lib/session";
import { listedEntries, sectionUrl } from "./sections";
import { t } from "./texts";

/** Names that earlier releases and Nacos use. They are matched, but never displayed. */
const OTHER_NAMES: Partial<Record<Section, string[]>> = {
  services: ["Service discovery", "Service list", "服务列表", "服务管理"],
  configs: ["Configuration", "Configurations", "配置列表", "配置管理"],
  problems: ["Client problems", "客户端问题"],
  deleted: ["Recently deleted", "最近删除"],
  timeline: ["Recent events", "Recent changes", "最近事件", "最近变更"],
  users: ["Access", "用户列表", "访问控制"],
  roles: ["Permissions", "角色与权限", "权限管理"],
  cluster: ["Cluster", "Charts", "集群", "集群管理"],
};

export const destinations = (me: Me, scope: string): Destination[] =>
  listedEntries(me).flatMap(({ title: entry, icon, tabs }) => {
    const pages = tabs.map((tab) => ({
      name: t.sections[tab],
      url: sectionUrl(tab, scope),
      otherNames: OTHER_NAMES[tab] ?? [],
    }));
    if (tabs.includes("keys") && me.namespaceIds.some((id) => me.canWriteIn(id, "configs")))
      pages.push({ name: t.replaceValue, url: replaceUrl(scope), otherNames: ["Replace", "替换"] });
    return pages.map((page) => ({ ...page, entry, icon }));
  });
