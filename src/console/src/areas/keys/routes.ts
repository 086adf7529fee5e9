import type { PageProps, Route } from "@/lib/router";
import { lazy } from "@/ui";

const page = (name: "SearchPage" | "ReplacePage" | "ComparePage" | "PairPage") =>
  lazy<PageProps>(() => import("./onDemand").then((module) => module[name]));

export const routes: Route[] = [
  { path: "keys", page: page("SearchPage"), section: "keys" },
  { path: "keys/replace", page: page("ReplacePage"), section: "keys" },
  { path: "ns/:namespace/compare/:other?", page: page("ComparePage"), section: "compare" },
  {
    path: "ns/:namespace/configs/:group/:name/compare",
    page: page("PairPage"),
    section: "compare",
    isDetail: true,
  },
];
