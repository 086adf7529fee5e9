import type { PageProps, Route } from "@/lib/router";
import { lazy } from "@/ui";

const LimitsPage = lazy<PageProps>(() =>
  import("./LimitsPage").then((module) => module.LimitsPage),
);

export const routes: Route[] = [{ path: "limits", page: LimitsPage, section: "limits" }];
