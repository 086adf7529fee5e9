// What other areas show of the timeline. It loads on demand, as one file.

import { lazy } from "@/ui";

const views = () => import("./views");

export const TimelinePage = lazy(() => views().then((module) => module.TimelinePage));
export const ServiceTimeline = lazy(() => views().then((module) => module.ServiceTimeline));
export const ConfigEvents = lazy(() => views().then((module) => module.ConfigEvents));
export const AddressEvents = lazy(() => views().then((module) => module.AddressEvents));
export const OverviewEvents = lazy(() => views().then((module) => module.OverviewEvents));
export const EndedOutages = lazy(() => views().then((module) => module.EndedOutages));
