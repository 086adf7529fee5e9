import "./timeline.css";

export { AddressEvents, ConfigEvents, EndedOutages } from "./RecentEvents";
export { ServiceTimeline } from "./ServiceTimeline";
export { TimelinePage } from "./TimelinePage";
