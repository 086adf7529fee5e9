import { send } from "./api";
import type * as messages from "./messages";
import { Store } from "./store";

/** The problems of the node that serves the console. */
export type NodeAlerts = messages.NodeAlerts;

export const nodeAlerts = new Store<NodeAlerts>({ writesRejected: [], alerts: {} });

export async function loadAlerts(signal: AbortSignal): Promise<void> {
  const loaded = await send("GET", "console/nacre/alerts", {}, { signal });
  if (JSON.stringify(loaded) !== JSON.stringify(nodeAlerts.get())) nodeAlerts.set(loaded);
}
