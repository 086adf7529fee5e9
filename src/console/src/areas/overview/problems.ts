import type { ClientProblem } from "@/lib/messages";
import { useMe } from "@/lib/session";
import { useProblems } from "../diagnosis/api";
import { useWithoutOutages } from "../timeline/outages/store";

/**
 * The client problems that concern a namespace, or all. Those of a client that uses the wrong
 * namespace are included, so the server's filter is of no use.
 */
export function useProblemsIn(namespaceId: string | undefined) {
  const me = useMe();
  const all = useWithoutOutages(useProblems());
  const { data, error } = all;
  if (!data) return { problems: all, isComplete: data === null && !error };

  const concerns = ({ resource, matches }: ClientProblem) =>
    !namespaceId ||
    !resource ||
    me.isMissingNamespace(resource.namespaceId) ||
    [resource, ...matches].some((it) => it.namespaceId === namespaceId);
  const rows = data.rows.filter(concerns);
  const unlisted = data.total - data.rows.length;
  const total = rows.length === 0 ? 0 : rows.length + unlisted;
  return {
    problems: { ...all, data: { ...data, rows, total } },
    isComplete: !error && unlisted === 0 && data.silent.length === 0,
  };
}
