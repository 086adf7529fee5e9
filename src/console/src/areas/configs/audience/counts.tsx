// The listeners in the list of configurations. They load separately, so that a node that does not
// respond cannot delay the rows.

import { ApiError, api } from "@/lib/api";
import { formatNumber } from "@/lib/format";
import { useQuery } from "@/lib/query";
import type { Column } from "@/ui";
import { nameOf } from "../../changes/api";
import type { ConfigRow } from "../api";
import { t as configTexts } from "../texts";
import { t } from "./texts";

const PATH = "console/nacre/configs/listeners";

/** Counting visits the listened names of every node. */
export const COUNTS_REFRESH_MS = 10_000;

/** Why the filter for configurations without listeners has no result, if a node is missing. */
export const missingNodeOf = (error: Error | undefined) =>
  error instanceof ApiError && error.reason?.code === "node-unreadable" ? error.reason : undefined;

export function useListenerColumn(namespaceId: string, rows: ConfigRow[] = []) {
  const configs = rows.map(nameOf).join(",");
  const { data, error, loading } = useQuery(
    async (signal) => (configs ? api.post(PATH, { namespaceId, configs }, { signal }) : null),
    [namespaceId, configs],
    { live: COUNTS_REFRESH_MS },
  );
  const silent = data?.silent ?? [];

  function cell(row: ConfigRow) {
    const count = error ? null : data?.counts[nameOf(row)];
    if (count === undefined && loading) return "…";
    if (count == null)
      return (
        <span class="muted nowrap" title={error?.message}>
          {t.unknown}
        </span>
      );
    return `${silent.length > 0 ? "≥ " : ""}${formatNumber(count)}`;
  }

  const column: Column<ConfigRow> = { header: configTexts.listeners, kind: "number", cell };
  return { column, silent };
}
