import type { Route } from "@/lib/router";
import { lazy } from "@/ui";
import { DetailPage } from "./DetailPage";
import { HistoryPage } from "./HistoryPage";
import { ListPage } from "./ListPage";
import "./configs.css";
import { EditPage } from "./edit/EditPage";

const DeletedPage = lazy(async () => (await import("./DeletedPage")).DeletedPage);

export const routes: Route[] = [
  { path: "ns/:namespace/configs", page: ListPage, section: "configs" },
  { path: "ns/:namespace/configs/new", page: EditPage, section: "configs", isDetail: true },
  {
    path: "ns/:namespace/configs/:group/:name",
    page: DetailPage,
    section: "configs",
    isDetail: true,
  },
  {
    path: "ns/:namespace/configs/:group/:name/edit",
    page: EditPage,
    section: "configs",
    isDetail: true,
  },
  {
    path: "ns/:namespace/configs/:group/:name/versions",
    page: HistoryPage,
    section: "configs",
    isDetail: true,
  },
  { path: "ns/:namespace/deleted", page: DeletedPage, section: "deleted" },
];
