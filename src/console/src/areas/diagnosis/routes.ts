import type { Route } from "@/lib/router";
import { ExplainConfigPage, ExplainServicePage } from "./explain";
import { ProblemsPage } from "./ProblemsPage";
import "./diagnosis.css";

export const routes: Route[] = [
  { path: "problems", page: ProblemsPage, section: "problems" },
  {
    path: "ns/:namespace/configs/:group/:name/explain",
    page: ExplainConfigPage,
    section: "configs",
    isDetail: true,
  },
  {
    path: "ns/:namespace/services/:group/:name/explain",
    page: ExplainServicePage,
    section: "services",
    isDetail: true,
  },
];
