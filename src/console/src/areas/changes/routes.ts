import type { Route } from "@/lib/router";
import { lazy } from "@/ui";
import { ChangePage } from "./ChangePage";
import { ChangesPage } from "./ChangesPage";
import "./changes.css";

const PoliciesPage = lazy(async () => (await import("./PoliciesPage")).PoliciesPage);

export const routes: Route[] = [
  { path: "ns/:namespace/changes", page: ChangesPage, section: "changes" },
  { path: "ns/:namespace/changes/:id", page: ChangePage, section: "changes", isDetail: true },
  { path: "ns/:namespace/policies", page: PoliciesPage, section: "policies" },
];
