import type { Route } from "@/lib/router";
import { lazy } from "@/ui";

const ClientPage = lazy(() => import("./ClientPage").then((module) => module.ClientPage));
const ClientsPage = lazy(() => import("./ClientsPage").then((module) => module.ClientsPage));

export const routes: Route[] = [
  { path: "clients", page: ClientsPage, section: "clients" },
  { path: "clients/:id*", page: ClientPage, section: "clients", isDetail: true },
];
