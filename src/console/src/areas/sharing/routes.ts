import type { Route } from "@/lib/router";
import { lazy } from "@/ui";
import { LinkedConfigsPage, LinkedServicesPage } from "./LinkedPage";
import "./sharing.css";

const SharingPage = lazy(async () => (await import("./SharingPage")).SharingPage);

export const routes: Route[] = [
  { path: "ns/:namespace/sharing", page: SharingPage, section: "sharing" },
  {
    path: "ns/:namespace/linked/configs",
    page: LinkedConfigsPage,
    section: "configs",
    isDetail: true,
  },
  {
    path: "ns/:namespace/linked/services",
    page: LinkedServicesPage,
    section: "services",
    isDetail: true,
  },
];
