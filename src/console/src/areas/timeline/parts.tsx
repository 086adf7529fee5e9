import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { ClockOffset } from "@/lib/messages";
import { Alert, Card, Empty } from "@/ui";
import { t } from "./texts";

/** Renders its content only while it is open, so that a closed one loads nothing. */
export function Disclosure({ label, children }: { label: string; children: ComponentChildren }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="timeline-disclosure" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{label}</summary>
      {isOpen && children}
    </details>
  );
}

export function MissingNodes({ nodes }: { nodes: string[] }) {
  if (nodes.length === 0) return null;
  return <Alert tone="warning">{t.missingNodes([...new Set(nodes)].join(", "))}</Alert>;
}

export function ClockWarning({ offsets = [] }: { offsets?: ClockOffset[] }) {
  if (offsets.length === 0) return null;
  const nodes = offsets.map(({ node, offsetMs }) => `${node} (${(offsetMs / 1000).toFixed(1)} s)`);
  return <Alert tone="warning">{t.clocksDiffer(nodes.join(", "))}</Alert>;
}

/** For a part of a page whose list of events has the full warning. */
export function MissingNodesNote({ nodes }: { nodes: string[] }) {
  if (nodes.length === 0) return null;
  return <p class="muted small">{t.without([...new Set(nodes)].join(", "))}</p>;
}

export const TimelineDisabled = () => (
  <Card flush>
    <Empty title={t.disabled}>{t.disabledHint}</Empty>
  </Card>
);
