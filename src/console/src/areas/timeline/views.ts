import "./timeline.css";

export { AddressEvents, ConfigEvents } from "./RecentEvents";
export { ServiceTimeline } from "./ServiceTimeline";
export { TimelinePage } from "./TimelinePage";
