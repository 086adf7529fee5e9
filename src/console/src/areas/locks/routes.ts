import type { PageProps, Route } from "@/lib/router";
import { lazy } from "@/ui";

const LocksPage = lazy<PageProps>(() => import("./LocksPage").then((module) => module.LocksPage));

export const routes: Route[] = [{ path: "locks", page: LocksPage, section: "locks" }];
