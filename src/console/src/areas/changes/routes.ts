import type { Route } from "@/lib/router";
import { ChangePage } from "./ChangePage";
import { ChangesPage } from "./ChangesPage";
import { PoliciesPage } from "./PoliciesPage";
import "./changes.css";

export const routes: Route[] = [
  { path: "ns/:namespace/changes", page: ChangesPage, section: "changes" },
  { path: "ns/:namespace/changes/:id", page: ChangePage, section: "changes", isDetail: true },
  { path: "ns/:namespace/policies", page: PoliciesPage, section: "policies" },
];
