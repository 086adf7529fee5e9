import { formatTime } from "@/lib/format";
import type { ResourceKey } from "@/lib/router";
import { formatSpan, useNow } from "../clock";
import { useOutages } from "./store";
import { t } from "./texts";

function DownSince({ since }: { since: number }) {
  return (
    <span class="badge badge-dot outage-badge" title={t.since(formatTime(since))}>
      {t.downFor(formatSpan(useNow() - since))}
    </span>
  );
}

/** Renders nothing unless the service is down. */
export function DownBadge({ service }: { service: ResourceKey }) {
  const outage = useOutages().of(service);
  return outage ? <DownSince since={outage.since} /> : null;
}
