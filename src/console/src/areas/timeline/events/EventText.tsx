// The three parts of an event's row: when, what, and the details with their links.

import type { ComponentChildren } from "preact";
import { formatClock, formatTime } from "@/lib/format";
import type { TimelineEvent } from "@/lib/messages";
import { useMe } from "@/lib/session";
import { Badge, toast } from "@/ui";
import { changeUrl } from "../../changes/api";
import { serverNow } from "../clock";
import { keyOf } from "../outages/store";
import { Disclosure } from "../parts";
import { around, formatDate, rangeIncluding } from "../range";
import { timelineUrl } from "../urls";
import {
  type Classified,
  causeOf,
  factsOf,
  hintOf,
  isAboutNode,
  titleOf,
  toneOf,
} from "./describe";
import { Address, Addresses, Joined, Subjects, UserLink } from "./links";
import { sentenceOf } from "./Sentence";
import { t } from "./texts";
import { openVersion } from "./version";

/** Links to everything that happened at about the same time. */
export function EventTime({ time }: { time: number }) {
  const isToday = formatDate(time) === formatDate(serverNow());
  return (
    <a class="timeline-time" href={timelineUrl(around(time))} title={t.around(formatTime(time))}>
      <time dateTime={new Date(time).toISOString()}>
        {isToday ? formatClock(time) : formatTime(time).slice(5)}
      </time>
    </a>
  );
}

export function KindBadge({ event }: { event: Classified & { byApplication?: boolean } }) {
  const title =
    event.byApplication && event.kind === "operator-action" ? t.clientAction : titleOf(event.kind);
  if (event.kind === "service-down") return <span class="badge outage-badge">{title}</span>;
  return <Badge tone={toneOf(event)}>{title}</Badge>;
}

function Steps({ event: { steps, endTime } }: { event: TimelineEvent }) {
  return (
    <Disclosure label={t.steps(steps.length)}>
      <ol class="timeline-list">
        {steps.map((step, index) => (
          <li key={index}>
            <EventTime time={step.time} />
            <KindBadge event={step} />
            <p>
              <Joined items={[<Address key="address" {...step} />, causeOf(step)]} by=" · " />
            </p>
          </li>
        ))}
      </ol>
      {(steps.at(-1)?.time ?? 0) < endTime && <p class="muted">{t.laterStepsOmitted}</p>}
    </Disclosure>
  );
}

/** The headline of an event that has no sentence. */
function phrasesOf(event: TimelineEvent): ComponentChildren[] {
  const { namespaceId, changeId, node, user, time } = event;
  return [
    isAboutNode(event) && node && (
      <a href={timelineUrl({ address: node, ...rangeIncluding(time) })}>{node}</a>
    ),
    changeId !== null && (
      <a href={changeUrl({ namespaceId, id: changeId })}>{t.change(changeId)}</a>
    ),
    event.serviceCount + event.configCount > 0 && <Subjects event={event} />,
    ...factsOf(event),
    user && (
      <>
        {t.by} <UserLink user={user} time={time} />
      </>
    ),
  ];
}

interface EventTextProps {
  event: TimelineEvent;
  /** The namespace that the page is about, which is not repeated. */
  namespace?: string;
  isFlapping?: boolean;
  /** Adds a button that rolls the event's config back, if the user may write it. */
  offersRollback?: boolean;
}

export function EventText({ event, namespace, isFlapping, offersRollback }: EventTextProps) {
  const me = useMe();
  const { kind, action, namespaceId, time, source, addresses, subscribers, configs } = event;
  const sentence = sentenceOf(event, me);
  const isAboutInstances = kind.startsWith("instance-") || kind === "deployment";
  const [name, another] = kind.startsWith("config-") ? configs : [];
  const config = name && !another && keyOf(namespaceId, name);
  const undo = kind === "config-removed" ? t.restore : t.rollBack;
  // An earlier release has stored the values only as the audit log's text.
  const hasOnlyText =
    kind === "operator-action" && event.detail && !action?.value && !action?.addressCount;

  const headline = [
    ...(sentence ?? phrasesOf(event)),
    config && (
      <button type="button" onClick={() => void openVersion(config, event).catch(toast.error)}>
        {t.viewDiff}
      </button>
    ),
    config && offersRollback && !event.detail && me.canWrite(config, "configs") && (
      <button
        type="button"
        aria-label={`${undo} ${config.name}`}
        onClick={() => void openVersion(config, event, { undo: true }).catch(toast.error)}
      >
        {undo}
      </button>
    ),
  ];
  const details = [
    namespaceId &&
      namespaceId !== namespace &&
      !event.sentence?.phrase.words.namespace &&
      me.namespaceName(namespaceId),
    addresses.length > 0 && kind !== "deployment" && !sentence && (
      <Addresses addresses={addresses} total={event.addressCount} time={time} />
    ),
    subscribers.length > 0 && t.affected(subscribers.join(", ")),
    source && !isAboutInstances && t.source(source),
    event.cause === "node-lost" && event.node && t.node(event.node),
    hintOf(event),
  ];
  return (
    <div class="timeline-text">
      <p>
        <Joined items={headline} by=" · " />{" "}
        {isFlapping && <Badge tone="warning">{t.flapping}</Badge>}
      </p>
      <p class="muted small">
        <Joined items={details} by=" · " />
      </p>
      {hasOnlyText && (
        <Disclosure label={t.recordedValues}>
          <code>{event.detail}</code>
        </Disclosure>
      )}
      {event.steps.length > 0 && <Steps event={event} />}
    </div>
  );
}
