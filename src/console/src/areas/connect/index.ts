// How to connect an application. It loads on demand, as one file.

import { lazy } from "@/ui";

const views = () => import("./Connect");

export const ConnectSnippets = lazy(() => views().then((module) => module.ConnectSnippets));
export const ConnectNamespace = lazy(() => views().then((module) => module.ConnectNamespace));
export const ConnectConfig = lazy(() => views().then((module) => module.ConnectConfig));
