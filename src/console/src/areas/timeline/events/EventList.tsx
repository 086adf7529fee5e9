import type { TimelineEvent } from "@/lib/messages";
import { formatSpan } from "../clock";
import { findFlapping } from "./describe";
import { EventText, EventTime, KindBadge } from "./EventText";
import { t } from "./texts";

interface EventListProps {
  events: TimelineEvent[];
  namespace?: string;
  /** Earlier events state how long before this time they happened. */
  origin?: number;
}

/** A few events inside a card or a row. */
export function EventList({ events, namespace, origin = 0 }: EventListProps) {
  const flapping = findFlapping(events);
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
          <EventText event={event} namespace={namespace} isFlapping={flapping.has(event.id)} />
        </li>
      ))}
    </ol>
  );
}
