import "./timeline.css";

export { AddressEvents, ConfigEvents, EndedOutages, OverviewEvents } from "./RecentEvents";
export { ServiceTimeline } from "./ServiceTimeline";
export { TimelinePage } from "./TimelinePage";
