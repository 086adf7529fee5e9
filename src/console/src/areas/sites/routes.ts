import type { PageProps, Route } from "@/lib/router";
import { lazy } from "@/ui";

// Loaded on demand, to keep the first load within its budget.
const SitesPage = lazy<PageProps>(() => import("./SitesPage").then((module) => module.SitesPage));

export const routes: Route[] = [{ path: "sites", page: SitesPage, section: "sites" }];
