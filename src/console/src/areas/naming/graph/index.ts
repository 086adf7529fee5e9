import { lazy } from "@/ui";

export const Dependencies = lazy(() =>
  import("./Dependencies").then((module) => module.Dependencies),
);

export const DependenciesPage = lazy(() =>
  import("./DependenciesPage").then((module) => module.DependenciesPage),
);
