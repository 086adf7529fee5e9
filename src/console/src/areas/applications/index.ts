import { lazy } from "@/ui";

export const Restarts = lazy(() => import("./Restarts").then((module) => module.Restarts));
