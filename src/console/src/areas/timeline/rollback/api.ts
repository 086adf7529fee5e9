// The routes of a rollback to an earlier time: docs/config-history.md.

import { api } from "@/lib/api";
import type { RollbackItem, RollbackPlan, RollbackRequest } from "@/lib/messages";

const PATH = "console/cs/change/rollback";

export interface Scope {
  namespaceId: string;
  since: number;
  groupName: string;
  user: string;
}

/** Loads all pages of the plan. */
export async function loadPlan(scope: Scope): Promise<RollbackPlan> {
  const plan = await api.get(PATH, { ...scope });
  while (plan.next) {
    const page = await api.get(PATH, { ...scope, from: plan.next });
    plan.items.push(...page.items);
    plan.grayReleases.push(...page.grayReleases);
    plan.editors.push(...page.editors);
    plan.deletionsUnknownBefore = page.deletionsUnknownBefore ?? plan.deletionsUnknownBefore;
    plan.next = page.next;
  }
  return { ...plan, editors: [...new Set(plan.editors)] };
}

/** Submits as many of the first items as fit into one change. */
export function submitItems(scope: Scope, items: RollbackItem[], comment: string) {
  const { namespaceId, since, user } = scope;
  const body: RollbackRequest = {
    items: items.map(({ groupName, dataId, baseMd5 }) => ({ groupName, dataId, baseMd5 })),
    comment,
  };
  return api.json("POST", PATH, { namespaceId, since, user }, body);
}
