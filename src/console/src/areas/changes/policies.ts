import { api } from "@/lib/api";
import type { Policy } from "@/lib/messages";
import { matchesPattern } from "@/lib/pattern";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { useMe } from "@/lib/session";

export const POLICY_PATH = "console/cs/policy";

export const listPolicies = (namespaceId: string, signal?: AbortSignal) =>
  api.get<Policy[]>(`${POLICY_PATH}/list`, { namespaceId }, { signal });

/**
 * Returns a test for whether the user needs a change to write a configuration. Until the policies
 * of a protected namespace are loaded, it is true for all.
 */
export function useNeedsApproval(namespace: string) {
  const me = useMe();
  const isProtected = me.isProtected(namespace);
  const { data, loading } = useQuery(
    async (signal) => (isProtected ? listPolicies(namespace, signal) : []),
    [namespace, isProtected],
  );
  return ({ group, name }: ResourceKey): boolean => {
    if (loading || !data) return isProtected;
    return data.some(
      ({ groupName, dataId, exemptUsers }) =>
        matchesPattern(groupName, group) &&
        matchesPattern(dataId, name) &&
        !exemptUsers.includes(me.username ?? ""),
    );
  };
}
