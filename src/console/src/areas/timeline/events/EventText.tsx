// The three parts of an event's row: when, what, and the details with their links.

import { type ComponentChildren, Fragment } from "preact";
import { useState } from "preact/hooks";
import { formatClock, formatTime } from "@/lib/format";
import type { TimelineEvent, TimelineName } from "@/lib/messages";
import { configUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Badge, Name, toast } from "@/ui";
import { changeUrl } from "../../changes/api";
import { serverNow } from "../clock";
import { keyOf } from "../outages/store";
import { Disclosure } from "../parts";
import { around, formatDate, rangeIncluding } from "../range";
import { serviceTimelineUrl, timelineUrl } from "../urls";
import {
  type Classified,
  causeOf,
  factsOf,
  hintOf,
  isAboutNode,
  titleOf,
  toneOf,
} from "./describe";
import { t } from "./texts";
import { openVersion } from "./version";

const NAMES_SHOWN = 3;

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
  const title = event.byApplication ? t.clientAction : titleOf(event.kind);
  if (event.kind === "service-down") return <span class="badge outage-badge">{title}</span>;
  return <Badge tone={toneOf(event)}>{title}</Badge>;
}

function Joined({ items, by }: { items: ComponentChildren[]; by: string }) {
  return (
    <>
      {items.filter(Boolean).map((item, index) => (
        <Fragment key={index}>
          {index > 0 && by}
          {item}
        </Fragment>
      ))}
    </>
  );
}

/** The first items, and the others on request. The server lists only some of `total`. */
function Some({ items, total = items.length }: { items: ComponentChildren[]; total?: number }) {
  const [isOpen, setOpen] = useState(false);
  const shown = isOpen ? items : items.slice(0, NAMES_SHOWN);
  const more = t.more(total - shown.length);
  return (
    <>
      <Joined items={shown} by=", " />
      {shown.length === items.length && total > shown.length && ` ${more}`}{" "}
      {items.length > NAMES_SHOWN && (
        <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          {isOpen ? t.fewer : more}
        </button>
      )}
    </>
  );
}

/** Links to the events of the whole host. */
function Address({ address, time }: { address: string; time: number }) {
  const host = address.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
  return (
    <a href={timelineUrl({ address: host, ...rangeIncluding(time) })} title={t.eventsOf(host)}>
      {address}
    </a>
  );
}

function subjectsOf(event: TimelineEvent): ComponentChildren[] {
  const { namespaceId, services, configs, changeId, node, object, time } = event;
  const link = ({ groupName, name }: TimelineName, href: string) => (
    <a href={href}>
      <Name>{groupName === "DEFAULT_GROUP" ? name : `${groupName} / ${name}`}</Name>
    </a>
  );
  const range = rangeIncluding(time);
  const service = (it: TimelineName) => link(it, serviceTimelineUrl(keyOf(namespaceId, it), range));
  const config = (it: TimelineName) => link(it, configUrl(keyOf(namespaceId, it)));
  return [
    isAboutNode(event) && node && <a href={timelineUrl({ address: node, ...range })}>{node}</a>,
    changeId !== null && (
      <a href={changeUrl({ namespaceId, id: changeId })}>{t.change(changeId)}</a>
    ),
    services.length > 0 && <Some items={services.map(service)} total={event.serviceCount} />,
    configs.length > 0 && <Some items={configs.map(config)} total={event.configCount} />,
    object && <code>{object}</code>,
  ];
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

interface EventTextProps {
  event: TimelineEvent;
  /** The namespace that the page is about, which is not repeated. */
  namespace?: string;
  isFlapping?: boolean;
}

export function EventText({ event, namespace, isFlapping }: EventTextProps) {
  const me = useMe();
  const { kind, namespaceId, time, user, source, addresses, subscribers, configs } = event;
  const isAboutInstances = kind.startsWith("instance-") || kind === "deployment";
  const config = kind.startsWith("config-") && configs.length === 1 && configs[0];
  const granted = event.permissionNamespaceId;

  const headline = [
    ...subjectsOf(event),
    ...factsOf(event),
    user && (
      <>
        {t.by} <a href={timelineUrl({ user, ...rangeIncluding(time) })}>{user}</a>
      </>
    ),
    config && (
      <button
        type="button"
        onClick={() => void openVersion(keyOf(namespaceId, config), event).catch(toast.error)}
      >
        {t.viewDiff}
      </button>
    ),
  ];
  const details = [
    namespaceId && namespaceId !== namespace && me.namespaceName(namespaceId),
    granted && granted !== namespaceId && me.namespaceName(granted),
    addresses.length > 0 && kind !== "deployment" && (
      <Some
        items={addresses.map((address) => (
          <Address key={address} address={address} time={time} />
        ))}
        total={event.addressCount}
      />
    ),
    subscribers.length > 0 && t.affected(subscribers.join(", ")),
    source && !isAboutInstances && t.source(source),
    event.cause === "node-lost" && event.node && t.node(event.node),
    kind === "operator-action" && event.detail && <code>{event.detail}</code>,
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
      {event.steps.length > 0 && <Steps event={event} />}
    </div>
  );
}
