import { api } from "@/lib/api";
import type { Policy } from "@/lib/messages";
import { matchesPattern } from "@/lib/pattern";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { currentUser, useMe } from "@/lib/session";

export const POLICY_PATH = "console/cs/policy";

export const listPolicies = (namespaceId: string, signal?: AbortSignal) =>
  api.get(`${POLICY_PATH}/list`, { namespaceId }, { signal });

const isCovered = (policies: Policy[], { group, name }: ResourceKey, username?: string | null) =>
  policies.some(
    ({ groupName, dataId, exemptUsers }) =>
      matchesPattern(groupName, group) &&
      matchesPattern(dataId, name) &&
      !exemptUsers.includes(username ?? ""),
  );

/** Like `useNeedsApproval`, for an action outside of a component. */
export async function loadNeedsApproval(namespace: string) {
  const me = currentUser.get();
  const policies = me?.isProtected(namespace) ? await listPolicies(namespace) : [];
  return (key: ResourceKey) => isCovered(policies, key, me?.username);
}

/**
 * Returns a test for whether the user needs a change to write a configuration. Until the policies
 * of a protected namespace are loaded, it returns `whileLoading`.
 */
export function useNeedsApproval(namespace: string, whileLoading = true) {
  const me = useMe();
  const isProtected = me.isProtected(namespace);
  const { data, loading } = useQuery(
    async (signal) => (isProtected ? listPolicies(namespace, signal) : []),
    [namespace, isProtected],
  );
  return (key: ResourceKey): boolean =>
    loading || !data ? isProtected && whileLoading : isCovered(data, key, me.username);
}
