// Lists of all namespaces. The API lists one namespace per request, so these combine several.

import type { Paged } from "./api";
import { ALL_NAMESPACES } from "./router";
import type { Me, Module } from "./session";

/** A list of all namespaces covers this many, so that one update is a bounded number of requests. */
const NAMESPACES_MAX = 30;

/** Such a list costs a request per namespace, so it is updated less often. */
export const ALL_POLL_MS = 15_000;

export type InNamespace<T> = T & { namespace: string };

export interface Coverage {
  isAll: boolean;
  namespaces: string[];
  /** The number of readable namespaces beyond `namespaces`. */
  omitted: number;
}

/** The namespaces that a list of `modules` shows. */
export function coverageOf(scope: string, me: Me, ...modules: Module[]): Coverage {
  if (scope !== ALL_NAMESPACES) return { isAll: false, namespaces: [scope], omitted: 0 };

  const readable = me.namespaceIds.filter((id) => modules.some((it) => me.canReadIn(id, it)));
  const namespaces = readable.slice(0, NAMESPACES_MAX);
  return { isAll: true, namespaces, omitted: readable.length - namespaces.length };
}

/** The requests run one after another, because the server limits concurrent searches. */
export async function listEach<T>(
  { namespaces }: Coverage,
  list: (namespace: string) => Promise<T[]>,
): Promise<InNamespace<T>[]> {
  const parts = [];
  for (const namespace of namespaces)
    parts.push((await list(namespace)).map((row) => ({ ...row, namespace })));
  return parts.flat();
}

/** One page of the namespaces' lists, taken as one list in the order of the namespaces. */
export async function pageOfEach<T>(
  coverage: Coverage,
  { page, pageSize }: { page: number; pageSize: number },
  list: (namespace: string, pageNo: number, pageSize: number) => Promise<Paged<T>>,
) {
  const start = (page - 1) * pageSize;
  let totalCount = 0;
  const pageItems = await listEach(coverage, async (namespace) => {
    // The wanted rows, as positions in this namespace's list.
    const from = Math.max(0, start - totalCount);
    const to = start + pageSize - totalCount;
    const pageNo = Math.floor(from / pageSize) + 1;
    const first = await list(namespace, pageNo, to > 0 ? pageSize : 1);
    totalCount += first.totalCount;
    if (to <= 0 || from >= first.totalCount) return [];

    const continues = Math.min(to, first.totalCount) > pageNo * pageSize;
    const rest = continues ? (await list(namespace, pageNo + 1, pageSize)).pageItems : [];
    const offset = from % pageSize;
    return [...first.pageItems, ...rest].slice(offset, offset + to - from);
  });
  return { totalCount, pageItems };
}
