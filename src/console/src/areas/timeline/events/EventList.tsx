import type { TimelineEvent } from "@/lib/messages";
import { configUrl } from "@/lib/router";
import { formatSpan } from "../clock";
import { keyOf } from "../outages/store";
import { findFlapping } from "./describe";
import { EventText, EventTime, KindBadge } from "./EventText";
import { t } from "./texts";

interface EventListProps {
  events: TimelineEvent[];
  namespace?: string;
  /** Earlier events state how long before this time they happened. */
  origin?: number;
  /** For events that are newest first: a config's latest one can be rolled back. */
  offersRollback?: boolean;
}

const configsOf = ({ kind, detail, namespaceId, configs }: TimelineEvent) =>
  kind.startsWith("config-") && !detail
    ? configs.map((it) => configUrl(keyOf(namespaceId, it)))
    : [];

/** A few events inside a card or a row. */
export function EventList({ events, namespace, origin = 0, offersRollback }: EventListProps) {
  const flapping = findFlapping(events);
  const isLatest = (event: TimelineEvent) =>
    events.find((other) => configsOf(other).includes(configsOf(event)[0] ?? "")) === event;
  return (
    <ol class="timeline-list">
      {events.map((event) => (
        <li key={event.id}>
          <div>
            <EventTime time={event.time} />
            {event.time < origin && (
              <div class="muted small">{t.before(formatSpan(origin - event.time))}</div>
            )}
          </div>
          <KindBadge event={event} />
          <EventText
            event={event}
            namespace={namespace}
            isFlapping={flapping.has(event.id)}
            offersRollback={offersRollback && isLatest(event)}
          />
        </li>
      ))}
    </ol>
  );
}
