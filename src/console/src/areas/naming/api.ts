// Requests about services and instances, and the types of their responses.

import { api, ApiError, type Paged } from "@/lib/api";
import type * as messages from "@/lib/messages";
import { WATCH_TIMEOUT_MS } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import type { Filter, Only, Params } from "@/lib/routes";
import { currentUser } from "@/lib/session";
import { hasOutages } from "../timeline/outages/store";

export type Metadata = Record<string, string>;

export interface Counts {
  all: number;
  healthy: number;
  disabled: number;
  /** Healthy and enabled, with a weight above 0. */
  available: number;
  /** Healthy and enabled, with a weight of 0. The list of services does not report it. */
  drained?: number;
}

export type ServiceSummary = messages.ServiceSummary;

export interface Selector {
  type: "none" | "label";
  expression?: string;
}

export interface HealthChecker {
  type: "TCP" | "HTTP" | "MYSQL" | "NONE";
  path?: string;
  headers?: string;
  user?: string;
  /** `null` if it is hidden. Sending that back keeps the password. */
  pwd?: string | null;
  cmd?: string;
}

export interface Cluster {
  clusterName: string;
  healthChecker: HealthChecker;
  healthyCheckPort: number;
  useInstancePortForCheck: boolean;
  metadata: Metadata;
}

export interface Service {
  protectThreshold: number;
  metadata: Metadata;
  selector: Selector;
  ephemeral: boolean;
  clusterMap: Record<string, Cluster>;
}

/** The console always sends `withInstances=true`, which sets the optional fields. */
export type Instance = Required<messages.InstanceHealth>;

export type InstancePage = Omit<Required<messages.InstanceHealthPage>, "rows"> & {
  rows: Instance[];
};

export type Subscriber = messages.DeliveryRow;

export interface ListedSubscriber {
  ip: string;
  appName: string;
  agent: string;
}

export interface Delivery extends messages.DeliveryStatus {
  /** `clients` and 1.x clients, which subscribe without a connection. */
  total: number;
}

export const SERVICE_PATH = "console/ns/service";

export const serviceParams = ({ namespace, group, name }: ResourceKey) => ({
  namespaceId: namespace,
  groupName: group,
  serviceName: name,
});

export const countsOf = (service: ServiceSummary): Counts => ({
  all: service.ipCount,
  healthy: service.healthyInstanceCount,
  disabled: service.disabledInstanceCount,
  available: service.availableInstanceCount,
});

export const addressOf = ({ ip, port }: { ip: string; port: number }) =>
  ip.includes(":") && !ip.startsWith("[") ? `[${ip}]:${port}` : `${ip}:${port}`;

export const instanceKey = (instance: Instance) => `${addressOf(instance)} ${instance.clusterName}`;

type ServiceFilter = Filter<"console/nacre/services">;
type InstanceFilter = Filter<"console/nacre/health">;
type InstanceChanges = Partial<Params<"PUT", "console/nacre/instances">>;

/** Nacos' list is cheaper, but needs the whole namespace, and drops services that are down. */
export function listServices<V extends ServiceFilter>(
  namespace: string,
  query: Only<V, ServiceFilter>,
  signal: AbortSignal,
) {
  const values = { namespaceId: namespace, ignoreCase: true, ...(query as ServiceFilter) };
  const listed = () =>
    api.get(`${SERVICE_PATH}/list`, values, { signal }) as Promise<Paged<ServiceSummary>>;
  const readable = () => api.get("console/nacre/services", values, { signal });
  if (currentUser.get()?.readsPartly(namespace, "services")) return readable();
  if (!hasOutages(namespace)) return listed();

  // This counts as a search, and during an outage many people open the console at the same time.
  return readable().catch((error: unknown) => {
    if (error instanceof ApiError && error.status === 503) return listed();
    throw error;
  });
}

export const getService = (key: ResourceKey, signal?: AbortSignal) =>
  api.get(
    SERVICE_PATH,
    { ...serviceParams(key), withInstances: false },
    { signal },
  ) as Promise<Service>;

export const listInstances = <V extends InstanceFilter>(
  key: ResourceKey,
  query: Only<V, InstanceFilter>,
  signal?: AbortSignal,
) =>
  api.get(
    "console/nacre/health",
    { ...(query as InstanceFilter), ...serviceParams(key), withInstances: true },
    { signal },
  ) as Promise<InstancePage>;

export const listSubscribers = (
  key: ResourceKey,
  query: { pageNo?: number; pageSize: number },
  signal?: AbortSignal,
) =>
  api.get(
    `${SERVICE_PATH}/subscribers`,
    { ...serviceParams(key), ...query },
    { signal },
  ) as Promise<Paged<ListedSubscriber>>;

export async function getDelivery(key: ResourceKey, signal?: AbortSignal): Promise<Delivery> {
  const [delivery, listed] = await Promise.all([
    api.get(`${SERVICE_PATH}/delivery`, serviceParams(key), { signal }),
    // This counts as a search, and the page must work while the server is at its limit of those.
    listSubscribers(key, { pageSize: 1 }, signal).catch((error: unknown) => {
      if (error instanceof ApiError && error.status === 503) return null;
      throw error;
    }),
  ]);
  return { ...delivery, total: Math.max(delivery.clients, listed?.totalCount ?? 0) };
}

/** Resolves with the service's revision once it is higher than `since`, or after 25 s. */
export async function waitForChange(key: ResourceKey, since: number, signal: AbortSignal) {
  const query = { ...serviceParams(key), since };
  const options = { signal, timeoutMs: WATCH_TIMEOUT_MS };
  return (await api.get("console/nacre/changes", query, options)).since;
}

/** Changes only the given fields. */
export function patchInstances<V extends InstanceChanges>(
  key: ResourceKey,
  instances: Instance[],
  changes: Only<V, InstanceChanges>,
) {
  const addresses = instances.map(({ ip, port, clusterName }) => ({ ip, port, clusterName }));
  return api.put("console/nacre/instances", {
    ...(changes as InstanceChanges),
    ...serviceParams(key),
    instances: JSON.stringify(addresses),
  });
}
