// Loads the neighbours of a service: its callers, and the services that its providers call.

import { api, ApiError } from "@/lib/api";
import type { ProcessCoverage } from "@/lib/messages";
import type { ResourceKey } from "@/lib/router";
import { listInstances } from "../api";

export interface Neighbour {
  namespace: string;
  label: string;
  /** Absent for a caller that registers no service under its name. */
  service?: ResourceKey;
  processes: number;
}

export interface Graph {
  callers: Neighbour[];
  dependencies: Neighbour[];
  instances: number;
  coverage: ProcessCoverage;
  loadedAt: number;
}

function toNeighbour(
  name: string,
  row: { namespaceId: string; groupName: string | null; processes: number },
): Neighbour {
  const { namespaceId: namespace, groupName: group, processes } = row;
  return {
    namespace,
    label: name,
    processes,
    service: group ? { namespace, group, name } : undefined,
  };
}

const largestFirst = (one: Neighbour, other: Neighbour) => other.processes - one.processes;

export async function loadGraph(service: ResourceKey, signal: AbortSignal): Promise<Graph> {
  const params = {
    namespaceId: service.namespace,
    groupName: service.group,
    serviceName: service.name,
  };
  const [{ callers, calls, coverage }, instances] = await Promise.all([
    api.get("console/nacre/dependencies", params, { signal }),
    listInstances(service, { pageSize: 1 }, signal).catch((error: unknown) => {
      // A service that is down has been cleaned up, but still has callers.
      if (!(error instanceof ApiError && error.isNotFound)) throw error;
      return { counts: { all: 0 } };
    }),
  ]);
  return {
    callers: callers.map((row) => toNeighbour(row.name, row)).sort(largestFirst),
    dependencies: calls.map((row) => toNeighbour(row.serviceName, row)).sort(largestFirst),
    instances: instances.counts.all,
    coverage,
    loadedAt: Date.now(),
  };
}
