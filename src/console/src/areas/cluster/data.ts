import { api } from "@/lib/api";
import type { ClientPage, ClientPageRow } from "@/lib/messages";

const MAX_STALLED = 20;

interface Member {
  address: string;
  ip: string;
  state: string;
  extendInfo?: {
    version?: string;
    raftPort?: string;
    raftVoter?: boolean;
    raftMetaData?: { metaDataMap?: Record<string, { leader?: string } | undefined> };
  };
}

export async function loadNodes(signal: AbortSignal) {
  const members = (await api.get("console/core/cluster/nodes", {}, { signal })) as Member[];
  const raft = members
    .map((member) => member.extendInfo?.raftMetaData?.metaDataMap?.naming_service_metadata)
    .find(Boolean);
  return members.map(({ address, ip, state, extendInfo }) => {
    const raftAddress = `${ip}:${extendInfo?.raftPort ?? ""}`;
    const isLeader = raft?.leader === raftAddress;
    const isVoter = extendInfo?.raftVoter !== false;
    return {
      address,
      state,
      isLeader,
      isVoter,
      isUp: state === "UP",
      version: extendInfo?.version ?? "",
    };
  });
}

export type Node = Awaited<ReturnType<typeof loadNodes>>[number];

/** Each response covers a part of the clients. */
export async function loadStalledClients(signal: AbortSignal): Promise<ClientPageRow[]> {
  const stalled: ClientPageRow[] = [];
  let from: string | null = null;
  do {
    const query = { doesNotRead: true, from, pageSize: MAX_STALLED };
    const part: ClientPage = await api.get("console/nacre/clients", query, { signal });
    stalled.push(...part.rows);
    from = part.next;
  } while (from && stalled.length < MAX_STALLED);
  return stalled;
}

/** The previous CPU sample of each process. A load balancer alternates between nodes. */
export type CpuSamples = Map<number, { uptime: number; busy: number[] }>;

export async function loadResources(samples: CpuSamples, signal: AbortSignal) {
  const text = (await api.get("console/nacre/metrics", {}, { signal })) as string;
  const lines = [...text.matchAll(/^(\w+)(?:\{\w+="([^"]*)"\})? ([\d.e+-]+)$/gm)];
  const series = (name: string) =>
    lines
      .filter((line) => line[1] === name)
      .map((line) => ({ label: line[2] ?? "", value: Number(line[3]) }));
  const sum = (name: string) => series(name).reduce((total, { value }) => total + value, 0);
  const [started, uptime] = [sum("process_start_time_seconds"), sum("process_uptime_seconds")];
  const busy = series("nacre_core_busy_seconds_total").map(({ value }) => value);
  const last = samples.get(started);
  const previous = last && last.uptime < uptime ? last : { uptime: 0, busy: [] };
  samples.set(started, { uptime, busy });
  const elapsed = Math.max(uptime - previous.uptime, 1);
  return {
    uptime,
    connections: sum("nacre_connections"),
    memory: sum("process_resident_memory_bytes"),
    freeDisk: sum("nacre_store_free_bytes"),
    cores: busy.map((seconds, core) =>
      Math.min(1, (seconds - (previous.busy[core] ?? 0)) / elapsed),
    ),
    limits: series("nacre_limit_used_ratio"),
    isReadOnly: sum("nacre_store_read_only") + sum("nacre_store_latched") > 0,
  };
}
