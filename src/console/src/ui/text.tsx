import type { ComponentChildren } from "preact";
import Layers from "~icons/layers";
import Shield from "~icons/shield";
import { formatDuration, formatTime } from "@/lib/format";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { classes } from "./classes";
import type { Tone } from "./types";

const NOW_MS = 5000;
const DAY_MS = 86_400_000;

export function Badge({
  tone = "neutral",
  dot,
  title,
  children,
}: {
  tone?: Tone;
  dot?: boolean;
  title?: string;
  children: ComponentChildren;
}) {
  return (
    <span class={classes("badge", `tone-${tone}`, dot && "badge-dot")} title={title}>
      {children}
    </span>
  );
}

export function NamespaceBadge({ namespace }: { namespace: string }) {
  const me = useMe();
  const isProtected = me.isProtected(namespace);
  return (
    <span
      class={`badge badge-wrap tone-${isProtected ? "warning" : "neutral"}`}
      title={common.namespace}
    >
      {isProtected ? <Shield size={13} /> : <Layers size={13} />}
      {me.namespaceName(namespace)}
      {isProtected && ` · ${common.protected}`}
    </span>
  );
}

/** For tables of what clients use, which may be a namespace that was never created. */
export function NamespaceName({ id }: { id: string }) {
  const me = useMe();
  if (!me.isMissingNamespace(id)) return <span title={id}>{me.namespaceName(id)}</span>;
  return <span class="badge badge-wrap tone-warning">{common.missingNamespace(id)}</span>;
}

/** A name that wraps after its separators if it is long, as Dubbo's are. */
export function Name({ children }: { children: string }) {
  const parts = children.length > 32 ? children.split(/(?<=[.:/@_])(?=\D)/) : [children];
  return (
    <span class="name">
      {parts.flatMap((part, index) => (index ? [<wbr key={index} />, part] : part))}
    </span>
  );
}

/** Relative within the last day, with the exact time as a tooltip. A future time means clock skew. */
export function Time({ value }: { value: number | string | null }) {
  const at = new Date(Number(value) || (value ?? 0));
  if (!value || Number.isNaN(at.getTime())) return <>—</>;
  const [age, exact] = [Date.now() - at.getTime(), formatTime(at.getTime())];
  const relative = age < NOW_MS ? common.justNow : common.ago(formatDuration(age));
  return (
    <time class="nowrap" dateTime={at.toISOString()} title={exact}>
      {age > -NOW_MS && age < DAY_MS ? relative : exact}
    </time>
  );
}
