import type { Route } from "@/lib/router";
import { DependenciesPage } from "./graph";
import { ServicePage } from "./ServicePage";
import { ServicesPage } from "./ServicesPage";
import "./naming.css";

export const routes: Route[] = [
  { path: "ns/:namespace/services", page: ServicesPage, section: "services" },
  {
    path: "ns/:namespace/services/:group/:name",
    page: ServicePage,
    section: "services",
    isDetail: true,
  },
  { path: "ns/:namespace/dependencies", page: DependenciesPage, section: "dependencies" },
];
