import { api } from "@/lib/api";
import type { ListenerGroup } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type ResourceKey, configUrl } from "@/lib/router";
import { paramsOf } from "../api";
import { type Rule, ruleParams } from "../gray";

const PATH = "console/nacre/configs/audience";

/** The listeners of a configuration. `null` means unknown, and `undefined` not loaded yet. */
export function useAudience(
  key: ResourceKey,
  { rule, enabled = true }: { rule?: Rule; enabled?: boolean } = {},
) {
  const load = (signal: AbortSignal) =>
    rule
      ? api.post(PATH, { ...paramsOf(key), ...ruleParams(rule) }, { signal })
      : api.get(PATH, paramsOf(key), { signal });
  const { data, error } = useQuery(
    async (signal) => (enabled ? load(signal) : undefined),
    [configUrl(key), rule?.type, rule?.expr, enabled],
    { live: enabled },
  );
  return error ? null : data;
}

export type Audience = ReturnType<typeof useAudience>;

/** Whether finding no listener means that there is none. */
export const isComplete = (audience: Audience) => audience?.silent.length === 0;

export const receiversOf = (audience: Audience, grayName: string): ListenerGroup | undefined =>
  audience && Object.hasOwn(audience.releases, grayName) ? audience.releases[grayName] : undefined;

/** The addresses in numeric order, each with a label that includes its application. */
export const addressesOf = ({ addresses }: ListenerGroup) =>
  Object.entries(addresses)
    .map(([ip, app]) => ({ ip, label: app ? `${ip} (${app})` : ip }))
    .sort((a, b) => compareAddresses(a.ip, b.ip));

export const compareAddresses = new Intl.Collator("en", { numeric: true }).compare;
