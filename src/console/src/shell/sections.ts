// The navigation: the entries of the sidebar, their tabs, and where each URL keeps its namespace.

import AppWindow from "~icons/app-window";
import Bot from "~icons/bot";
import Boxes from "~icons/boxes";
import ChartGantt from "~icons/chart-no-axes-gantt";
import FileCog from "~icons/file-cog";
import GitPullRequest from "~icons/git-pull-request";
import Layers from "~icons/layers";
import LayoutDashboard from "~icons/layout-dashboard";
import Server from "~icons/server";
import Users from "~icons/users";
import { ALL_NAMESPACES, type Section, listUrl, urlWith } from "@/lib/router";
import type { Me, Module } from "@/lib/session";
import type { Icon } from "@/ui";
import { t } from "./texts";

interface SectionInfo {
  id: Section;
  /** Without it, the section is at `#/ns/NAMESPACE/ID`. */
  url?: string;
  /** The parameter of `url` that names a namespace. Without one, the page is cluster-wide. */
  param?: "namespace" | "namespaceId";
  /** The page cannot show all namespaces, so the shell asks for one. */
  needsNamespace?: boolean;
  module?: Module;
  isListed?: (me: Me) => boolean;
}

interface Entry {
  title: string;
  icon: Icon;
  /** A gap precedes the entry. */
  startsGroup?: boolean;
  tabs: SectionInfo[];
}

const isAdministrator = (me: Me) => me.administrator;
const isOnCall = (me: Me) => me.onCall;

const ENTRIES: Entry[] = [
  {
    title: t.sections.applications,
    icon: AppWindow,
    tabs: [
      { id: "applications" },
      { id: "clients", url: "#/clients", param: "namespaceId" },
      { id: "problems", url: "#/problems", param: "namespaceId" },
      { id: "dependencies", module: "services", needsNamespace: true },
      { id: "locks", url: "#/locks", isListed: (me) => me.canReadIn("public", "locks") },
    ],
  },
  {
    title: t.sections.services,
    icon: Boxes,
    tabs: [
      { id: "services", module: "services" },
      { id: "drains", module: "services", url: "#/drains", param: "namespaceId" },
    ],
  },
  {
    title: t.sections.configs,
    icon: FileCog,
    tabs: [
      { id: "configs", module: "configs" },
      { id: "keys", module: "configs", url: "#/keys", param: "namespace" },
      { id: "compare", module: "configs", needsNamespace: true },
      { id: "deleted", module: "configs" },
    ],
  },
  {
    title: t.sections.overview,
    icon: LayoutDashboard,
    startsGroup: true,
    tabs: [{ id: "overview", url: "#/", param: "namespaceId" }],
  },
  {
    title: t.sections.changes,
    icon: GitPullRequest,
    tabs: [
      { id: "changes", module: "configs" },
      { id: "policies", module: "configs", needsNamespace: true },
    ],
  },
  {
    title: t.sections.timeline,
    icon: ChartGantt,
    tabs: [{ id: "timeline", url: "#/timeline", param: "namespaceId" }],
  },
  {
    title: t.sections.ai,
    icon: Bot,
    tabs: [
      {
        id: "ai",
        module: "ai",
        needsNamespace: true,
        isListed: (me) => me.namespaces.some(({ namespace }) => me.canReadIn(namespace, "ai")),
      },
    ],
  },
  {
    title: t.sections.namespaces,
    icon: Layers,
    startsGroup: true,
    tabs: [
      { id: "namespaces", url: "#/namespaces" },
      { id: "sharing", needsNamespace: true, isListed: isAdministrator },
      { id: "sites", url: "#/sites", isListed: isOnCall },
    ],
  },
  {
    title: t.access,
    icon: Users,
    tabs: [
      { id: "users", url: "#/people", isListed: isAdministrator },
      { id: "roles", url: "#/roles", isListed: isAdministrator },
      { id: "tokens", url: "#/tokens", isListed: isAdministrator },
      {
        id: "enforcement",
        url: "#/enforcement",
        isListed: (me) => me.administrator && me.observeMode === true,
      },
    ],
  },
  {
    title: t.cluster,
    icon: Server,
    tabs: [
      { id: "cluster", url: "#/node", isListed: isOnCall },
      { id: "limits", url: "#/limits", isListed: isOnCall },
    ],
  },
];

/** The top bar opens it, so it is in no entry. */
const SEARCH: SectionInfo = { id: "search", url: "#/find", param: "namespaceId" };

export const SECTIONS = Object.fromEntries(
  [...ENTRIES.flatMap(({ tabs }) => tabs), SEARCH].map((section) => [section.id, section]),
) as Record<Section, SectionInfo>;

export function isEnabled(section: Section, me: Me): boolean {
  const { module } = SECTIONS[section];
  return !module || me.isEnabled(module);
}

/** The entries with the tabs that the user may see. `first` is the one that an entry opens. */
export const listedEntries = (me: Me) =>
  ENTRIES.flatMap((entry) => {
    const tabs = entry.tabs
      .filter(({ id, isListed }) => isEnabled(id, me) && (isListed?.(me) ?? true))
      .map(({ id }) => id);
    return tabs[0] ? [{ ...entry, tabs, first: tabs[0] }] : [];
  });

export function sectionUrl(section: Section, scope: string): string {
  const { url, param } = SECTIONS[section];
  if (!url) return listUrl(scope, section);
  return param ? urlWith(url, { [param]: scopeParam(section, scope) }) : url;
}

/** No parameter means all namespaces, except on the home page, where it keeps the selection. */
export const scopeParam = (section: Section, scope: string) =>
  scope === ALL_NAMESPACES && section !== "overview" ? undefined : scope;
