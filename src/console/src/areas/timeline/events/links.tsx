// The names in an event's text, as links.

import { type ComponentChildren, Fragment } from "preact";
import { useState } from "preact/hooks";
import type { TimelineEvent, TimelineName } from "@/lib/messages";
import { configUrl } from "@/lib/router";
import { Name } from "@/ui";
import { keyOf } from "../outages/store";
import { rangeIncluding } from "../range";
import { serviceTimelineUrl, timelineUrl } from "../urls";
import { t } from "./texts";

const NAMES_SHOWN = 3;

export function Joined({ items, by }: { items: ComponentChildren[]; by: string }) {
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
      {shown.length === items.length && total > shown.length && ` ${more}`}
      {items.length > NAMES_SHOWN && " "}
      {items.length > NAMES_SHOWN && (
        <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          {isOpen ? t.fewer : more}
        </button>
      )}
    </>
  );
}

/** Links to the events of the whole host. */
export function Address({ address, time }: { address: string; time: number }) {
  const host = address.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
  return (
    <a href={timelineUrl({ address: host, ...rangeIncluding(time) })} title={t.eventsOf(host)}>
      {address}
    </a>
  );
}

export function Addresses(props: { addresses: string[]; total: number; time: number }) {
  const { addresses, total, time } = props;
  const links = addresses.map((address) => <Address key={address} address={address} time={time} />);
  return <Some items={links} total={total} />;
}

export const UserLink = ({ user, time }: { user: string; time: number }) => (
  <a href={timelineUrl({ user, ...rangeIncluding(time) })}>{user}</a>
);

/** An event's services or configs. */
export function Subjects({ event }: { event: TimelineEvent }) {
  const { namespaceId, services, configs, time } = event;
  const link = ({ groupName, name }: TimelineName, href: string) => (
    <a href={href}>
      <Name>{groupName === "DEFAULT_GROUP" ? name : `${groupName} / ${name}`}</Name>
    </a>
  );
  const range = rangeIncluding(time);
  const links = [
    ...services.map((it) => link(it, serviceTimelineUrl(keyOf(namespaceId, it), range))),
    ...configs.map((it) => link(it, configUrl(keyOf(namespaceId, it)))),
  ];
  return <Some items={links} total={event.serviceCount + event.configCount} />;
}
