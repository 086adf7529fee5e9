import type { Route } from "@/lib/router";
import { DeletedPage } from "./DeletedPage";
import { DetailPage } from "./DetailPage";
import { HistoryPage } from "./HistoryPage";
import { ListPage } from "./ListPage";
import "./configs.css";
import { EditPage } from "./edit/EditPage";

export const routes: Route[] = [
  { path: "ns/:namespace/configs", page: ListPage, section: "configs" },
  { path: "ns/:namespace/configs/new", page: EditPage, section: "configs" },
  { path: "ns/:namespace/configs/:group/:name", page: DetailPage, section: "configs" },
  { path: "ns/:namespace/configs/:group/:name/edit", page: EditPage, section: "configs" },
  { path: "ns/:namespace/configs/:group/:name/versions", page: HistoryPage, section: "configs" },
  { path: "ns/:namespace/deleted", page: DeletedPage, section: "deleted" },
];
