import AppWindow from "~icons/app-window";
import Trash from "~icons/trash";
import Bot from "~icons/bot";
import Boxes from "~icons/boxes";
import ChartGantt from "~icons/chart-no-axes-gantt";
import FileCog from "~icons/file-cog";
import Eye from "~icons/eye";
import Gauge from "~icons/gauge";
import GitCompare from "~icons/git-compare";
import GitPullRequest from "~icons/git-pull-request";
import Globe from "~icons/globe";
import KeyRound from "~icons/key-round";
import Layers from "~icons/layers";
import LayoutDashboard from "~icons/layout-dashboard";
import ListTree from "~icons/list-tree";
import Lock from "~icons/lock";
import Plug from "~icons/plug";
import Server from "~icons/server";
import Share from "~icons/share-2";
import ShieldCheck from "~icons/shield-check";
import Stamp from "~icons/stamp";
import Stethoscope from "~icons/stethoscope";
import Unplug from "~icons/unplug";
import Users from "~icons/users";
import Waypoints from "~icons/waypoints";
import { type Section, listUrl } from "@/lib/router";
import type { Me, Module } from "@/lib/session";
import type { Icon } from "@/ui";
import { t } from "./texts";

interface SectionInfo {
  icon: Icon;
  /** Without it the section is a list in the selected namespace. */
  url?: string;
  module?: Module;
  adminOnly?: boolean;
  onCallOnly?: boolean;
}

export const SECTIONS: Record<Section, SectionInfo> = {
  overview: { icon: LayoutDashboard, url: "#/" },
  timeline: { icon: ChartGantt, url: "#/timeline" },
  applications: { icon: AppWindow },
  services: { icon: Boxes, module: "services" },
  dependencies: { icon: Waypoints, module: "services" },
  drains: { icon: Unplug, url: "#/drains", module: "services" },
  ai: { icon: Bot, module: "ai" },
  clients: { icon: Plug, url: "#/clients" },
  problems: { icon: Stethoscope, url: "#/problems" },
  locks: { icon: Lock, url: "#/locks" },
  configs: { icon: FileCog, module: "configs" },
  keys: { icon: ListTree, url: "#/keys", module: "configs" },
  changes: { icon: GitPullRequest, module: "configs" },
  policies: { icon: Stamp, module: "configs" },
  deleted: { icon: Trash, module: "configs" },
  compare: { icon: GitCompare, module: "configs" },
  namespaces: { icon: Layers, url: "#/namespaces" },
  sharing: { icon: Share, adminOnly: true },
  sites: { icon: Globe, url: "#/sites", onCallOnly: true },
  cluster: { icon: Server, url: "#/node", onCallOnly: true },
  limits: { icon: Gauge, url: "#/limits", onCallOnly: true },
  users: { icon: Users, url: "#/people", adminOnly: true },
  roles: { icon: ShieldCheck, url: "#/roles", adminOnly: true },
  tokens: { icon: KeyRound, url: "#/tokens", adminOnly: true },
  enforcement: { icon: Eye, url: "#/enforcement", adminOnly: true },
};

export const GROUPS: { title: string; sections: Section[] }[] = [
  { title: "", sections: ["overview", "applications", "timeline", "clients", "problems"] },
  {
    title: t.configuration,
    sections: ["configs", "keys", "changes", "policies", "compare", "deleted"],
  },
  { title: t.discovery, sections: ["services", "dependencies", "drains", "ai"] },
  {
    title: t.administration,
    sections: [
      "namespaces",
      "sharing",
      "sites",
      "cluster",
      "limits",
      "locks",
      "users",
      "roles",
      "tokens",
      "enforcement",
    ],
  },
];

export const sectionUrl = (section: Section, namespace: string) =>
  SECTIONS[section].url ?? listUrl(namespace, section);

export function isEnabled(section: Section | undefined, me: Me): boolean {
  const module = section && SECTIONS[section].module;
  return !module || me.isEnabled(module);
}

export const isListed = (section: Section, me: Me) =>
  isEnabled(section, me) &&
  (me.administrator || !SECTIONS[section].adminOnly) &&
  (me.onCall || !SECTIONS[section].onCallOnly) &&
  (section !== "ai" || me.namespaces.some(({ namespace }) => me.canReadIn(namespace, "ai"))) &&
  (section !== "locks" || me.canReadIn("public", "locks")) &&
  (section !== "enforcement" || me.observeMode === true);
