import type { Route } from "@/lib/router";
import { SearchPage } from "./SearchPage";

export const routes: Route[] = [{ path: "find", page: SearchPage, section: "search" }];
