import type { Route } from "@/lib/router";
import { TimelinePage } from ".";

export const routes: Route[] = [{ path: "timeline", page: TimelinePage, section: "timeline" }];
