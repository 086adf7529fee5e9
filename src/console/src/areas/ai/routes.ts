import type { PageProps, Route } from "@/lib/router";
import { lazy } from "@/ui";
import "./ai.css";

// Loaded on demand, to keep the first load within its budget.
const ListPage = lazy<PageProps>(() => import("./ListPage").then((it) => it.ListPage));
const DetailPage = lazy<PageProps>(() => import("./DetailPage").then((it) => it.DetailPage));

export const routes: Route[] = [
  { path: "ns/:namespace/ai/:kind?", page: ListPage, section: "ai" },
  { path: "ns/:namespace/ai/:kind/:name*", page: DetailPage, section: "ai", isDetail: true },
];
