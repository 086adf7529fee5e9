import type { Route } from "@/lib/router";
import { lazy } from "@/ui";

const NamespacesPage = lazy(() =>
  import("./NamespacesPage").then((module) => module.NamespacesPage),
);

export const routes: Route[] = [
  { path: "namespaces", page: NamespacesPage, section: "namespaces" },
];
