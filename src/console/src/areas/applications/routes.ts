import type { Route } from "@/lib/router";
import { lazy } from "@/ui";

const ApplicationsPage = lazy(() =>
  import("./ApplicationsPage").then((module) => module.ApplicationsPage),
);
const ApplicationPage = lazy(() =>
  import("./ApplicationPage").then((module) => module.ApplicationPage),
);

export const routes: Route[] = [
  { path: "ns/:namespace/applications", page: ApplicationsPage, section: "applications" },
  {
    path: "ns/:namespace/applications/:name",
    page: ApplicationPage,
    section: "applications",
    isDetail: true,
  },
];
