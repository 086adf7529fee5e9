// Loaded on demand, to keep the first load within its budget.

import type { PageProps, ResourceKey } from "@/lib/router";
import { lazy } from "@/ui";

export const ExplainConfigPage = lazy<PageProps>(() =>
  import("./ExplainConfigPage").then((module) => module.ExplainConfigPage),
);

export const ExplainServicePage = lazy<PageProps>(() =>
  import("./ExplainServicePage").then((module) => module.ExplainServicePage),
);

export const LinkedSubscribers = lazy<{ service: ResourceKey }>(() =>
  import("./ExplainServicePage").then((module) => module.LinkedSubscribers),
);
