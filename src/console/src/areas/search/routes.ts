import type { Route } from "@/lib/router";
import { lazy } from "@/ui";

const SearchPage = lazy(async () => (await import("./SearchPage")).SearchPage);

export const routes: Route[] = [{ path: "find", page: SearchPage, section: "search" }];
