// What happened shortly before an outage, in order. It names no cause.

import type { RelatedChanges } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { Async } from "@/ui";
import { serviceParams } from "../../naming/api";
import { POLL_MS, getRelatedChanges, listEvents } from "../api";
import { MINUTE, formatSpan, serverNow } from "../clock";
import { Disclosure, MissingNodesNote } from "../parts";
import { t } from "../texts";
import { timelineUrl } from "../urls";
import { EventList } from "./EventList";

const LOOKBACK_MS = 15 * MINUTE;

/** An operator's action is recorded when its request ends, which can be after its effect. */
const LOOKAHEAD_MS = 1000;

const SERVICE_EVENTS_MAX = 8;

async function load(service: ResourceKey, start: number, signal: AbortSignal) {
  const since = start - LOOKBACK_MS;
  const until = start + LOOKAHEAD_MS;
  const filter = serviceParams(service);
  const [changes, own] = await Promise.all([
    getRelatedChanges(service, { since, until: start + 1 }, signal),
    listEvents({ ...filter, since, until, pageSize: SERVICE_EVENTS_MAX }, signal),
  ]);

  const events = [...changes.rows, ...own.rows.toReversed()];
  events.sort((one, other) => one.time - other.time);
  return {
    events,
    changes,
    hasMore: own.next !== null,
    silent: [...changes.silent, ...own.silent],
  };
}

function summarize({ rows, uncertain, truncated, silent }: RelatedChanges): string {
  const lookback = formatSpan(LOOKBACK_MS);
  if (rows.length > 0) return t.changesBefore(rows.length, lookback);

  const isComplete = !truncated && uncertain.length === 0 && silent.length === 0;
  return isComplete ? t.noChangesBefore(lookback) : t.changesUnknown;
}

/** States what a list of related changes may lack. */
export function ChangeCaveats({
  changes: { uncertain, truncated },
  namespace,
}: {
  changes: RelatedChanges;
  namespace: string;
}) {
  return (
    <>
      {uncertain.length > 0 && (
        <Disclosure label={t.uncertainChanges(uncertain.length)}>
          <p class="muted">{t.uncertainHint}</p>
          <EventList events={uncertain} namespace={namespace} />
        </Disclosure>
      )}
      {truncated && <p class="muted small">{t.changesTruncated}</p>}
    </>
  );
}

export function OutageSequence({ service, start }: { service: ResourceKey; start: number }) {
  // The nodes may still be storing the events of a new outage, and a missing node may return.
  const query = useQuery((signal) => load(service, start, signal), [start], {
    live: serverNow() - start < MINUTE ? POLL_MS : MINUTE,
  });
  const everything = timelineUrl({ since: start - LOOKBACK_MS, until: start + MINUTE });
  return (
    <div class="timeline-sequence">
      <Async query={query}>
        {({ events, changes, hasMore, silent }) => (
          <>
            <p>{summarize(changes)}</p>
            <EventList events={events} namespace={service.namespace} origin={start} />
            <ChangeCaveats changes={changes} namespace={service.namespace} />
            <MissingNodesNote nodes={silent} />
            <p class="muted small">
              {t.orderIsNoCause} {hasMore && t.onlyLatest} <a href={everything}>{t.everything}</a>
            </p>
          </>
        )}
      </Async>
    </div>
  );
}
