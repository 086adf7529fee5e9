// Derives a service's neighbours from what a sample of its clients registers and subscribes to.
//
// A caller is a client that subscribes to the service, named by the services that it registers. A
// dependency is a service that one of the service's providers subscribes to.

import { ApiError } from "@/lib/api";
import type { ResourceKey } from "@/lib/router";
import { type Client, getClient, type ServiceRef } from "../../clients/api";
import { getDelivery, listInstances, type Subscriber } from "../api";

/** Clients to inspect. Each costs one request, which the server forwards to all nodes. */
export const SAMPLES = {
  small: { subscribers: 20, providers: 5 },
  large: { subscribers: 100, providers: 25 },
};

const CONCURRENT_REQUESTS = 3;
const INSTANCES_READ = 500;

export interface Neighbour {
  id: string;
  label: string;
  /** Absent for a caller that registers no service. */
  service?: ResourceKey;
  /** The inspected clients that have this subscription. */
  clientIds: string[];
}

export interface Coverage {
  inspected: number;
  total: number;
}

export interface Graph {
  callers: Neighbour[];
  dependencies: Neighbour[];
  subscribers: Coverage;
  instances: Coverage;
  /** The large sample would inspect more clients. */
  canInspectMore: boolean;
  unreachableNodes: string[];
  loadedAt: number;
}

type Identity = Omit<Neighbour, "clientIds">;

function identify({ namespaceId, groupName, serviceName }: ServiceRef): Identity {
  const service = { namespace: namespaceId, group: groupName, name: serviceName };
  return { id: JSON.stringify(service), label: serviceName, service };
}

/** SDKs send "unknown" or "-" unless the application name is configured. */
const applicationOf = ({ appName }: { appName?: string }) =>
  appName && !["unknown", "-"].includes(appName) ? appName : undefined;

/** A Dubbo application registers each of its interfaces, so these name it only as a last resort. */
function identifyCaller(client: Client): Identity[] {
  const provided = client.publishes.filter(
    ({ serviceName }) => !serviceName.startsWith("consumers:"),
  );
  const applications = provided.filter(({ serviceName }) => !serviceName.startsWith("providers:"));
  if (applications.length > 0) return applications.map(identify);
  const application = applicationOf(client);
  if (provided.length === 1 || (provided.length > 1 && !application)) return provided.map(identify);
  const label = application ?? client.ip;
  return [{ id: `client ${label}`, label }];
}

function group(clients: Client[], identitiesOf: (client: Client) => Identity[]): Neighbour[] {
  const found = new Map<string, Neighbour>();
  for (const client of clients) {
    for (const identity of identitiesOf(client)) {
      const neighbour = found.get(identity.id) ?? { ...identity, clientIds: [] };
      if (!neighbour.clientIds.includes(client.clientId)) neighbour.clientIds.push(client.clientId);
      found.set(identity.id, neighbour);
    }
  }
  return [...found.values()].sort(
    (one, other) =>
      other.clientIds.length - one.clientIds.length || one.label.localeCompare(other.label),
  );
}

/** Orders clients so that a prefix covers as many applications as possible. */
function spread(subscribers: Subscriber[]): string[] {
  const seen = new Map<string, number>();
  const ranked = subscribers.map((subscriber) => {
    const application = applicationOf(subscriber) ?? subscriber.ip;
    const rank = seen.get(application) ?? 0;
    seen.set(application, rank + 1);
    return { rank, id: subscriber.clientId };
  });
  return ranked.sort((one, other) => one.rank - other.rank).map(({ id }) => id);
}

/** Clients that have disconnected meanwhile are left out. */
async function inspect(ids: string[], signal: AbortSignal): Promise<Map<string, Client>> {
  const queue = [...new Set(ids)];
  const clients = new Map<string, Client>();
  async function work() {
    for (let id = queue.pop(); id !== undefined; id = queue.pop()) {
      try {
        clients.set(id, await getClient(id, signal));
      } catch (error) {
        if (!(error instanceof ApiError && (error.isNotFound || error.isForbidden))) throw error;
      }
    }
  }
  await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, work));
  return clients;
}

export async function loadGraph(
  service: ResourceKey,
  sample: typeof SAMPLES.small,
  signal: AbortSignal,
): Promise<Graph> {
  const [delivery, instances] = await Promise.all([
    getDelivery(service, signal),
    listInstances(service, { pageSize: INSTANCES_READ }, signal).catch((error: unknown) => {
      // A service that is down has been cleaned up, but still has callers.
      if (!(error instanceof ApiError && error.isNotFound)) throw error;
      return { rows: [], counts: { all: 0 }, silent: [] };
    }),
  ]);
  // Only a connection ties registrations to subscriptions.
  const providerOf = instances.rows.flatMap(({ livesBy, clientId }) =>
    livesBy === "connection" && clientId ? [clientId] : [],
  );
  const allProviders = [...new Set(providerOf)];
  const providerIds = allProviders.slice(0, sample.providers);
  const subscriberIds = spread(delivery.rows).slice(0, sample.subscribers);
  const clients = await inspect([...providerIds, ...subscriberIds], signal);
  const found = (ids: string[]) => ids.flatMap((id) => clients.get(id) ?? []);
  const isSelf = (other: ServiceRef) =>
    other.namespaceId === service.namespace &&
    other.groupName === service.group &&
    other.serviceName === service.name;
  return {
    // Spring Cloud applications subscribe to their own service, which is not a call.
    callers: group(found(subscriberIds), (client) =>
      client.publishes.some(isSelf) ? [] : identifyCaller(client),
    ),
    dependencies: group(found(providerIds), (client) =>
      client.subscribes.filter((other) => !isSelf(other)).map(identify),
    ),
    subscribers: { inspected: found(subscriberIds).length, total: delivery.total },
    instances: {
      inspected: providerOf.filter((id) => providerIds.includes(id) && clients.has(id)).length,
      total: instances.counts.all,
    },
    canInspectMore:
      sample === SAMPLES.small &&
      (delivery.rows.length > sample.subscribers || allProviders.length > sample.providers),
    unreachableNodes: [...delivery.silent, ...instances.silent],
    loadedAt: Date.now(),
  };
}
