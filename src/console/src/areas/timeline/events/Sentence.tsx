// An event that a user has caused, as a sentence with links.

import { type ComponentChildren, Fragment } from "preact";
import type { TimelineEvent } from "@/lib/messages";
import { describeResource } from "@/lib/resources";
import { ALL_NAMESPACES } from "@/lib/router";
import { type Me, useMe } from "@/lib/session";
import { Name } from "@/ui";
import { ON_CALL } from "../../access/model";
import { changeUrl } from "../../changes/api";
import { Addresses, Subjects, UserLink } from "./links";
import { SENTENCES } from "./sentences";
import { t } from "./texts";

function configKey({ kind, detail, action }: TimelineEvent): string {
  const verb = kind === "config-published" ? "published" : "deleted";
  if (action) return action.operation === "change.revert" ? "rolled-back" : `${verb}.change`;
  return detail ? `${verb}.gray` : verb;
}

/** Names an edit of instances by its effect, or else by what it has requested. */
function editKey({ kind, action }: TimelineEvent): string | undefined {
  if (kind !== "operator-action") return kind;
  if (action?.healthy != null) return action.healthy ? "instance-healthy" : "instance-unhealthy";
  if (action?.enabled != null) return action.enabled ? "instance-enabled" : "instance-disabled";
  return action?.weight == null ? undefined : "instance-weight";
}

/** The key of an event's sentence, if it has one. */
export function sentenceKey(event: TimelineEvent): string | undefined {
  const { kind, action } = event;
  if (kind.startsWith("config-")) return configKey(event);
  if (kind !== "operator-action" && !(action && kind.startsWith("instance-"))) return undefined;

  const operation = action?.operation ?? event.operation;
  if (operation === "instance.update" || operation === "instance.set_health")
    return editKey(event) ?? operation;
  if (operation === "member.add" && action?.value) return "member.replace";
  return Object.hasOwn(SENTENCES, operation) ? operation : "unknown";
}

function Actor({ event }: { event: TimelineEvent }) {
  const { action, byApplication, kind, time } = event;
  const name = action?.user ?? event.user;
  const link = name && <UserLink user={name} time={time} />;
  if (byApplication) return link ? <>{[t.client, " (", link, ")"]}</> : <>{t.client}</>;
  return link || <>{kind.startsWith("config-") ? t.someone : t.operator}</>;
}

/** A record of an earlier release lacks most values, so each word has a substitute. */
function wordsOf(event: TimelineEvent, me: Me): Record<string, ComponentChildren> {
  const { action, kind, namespaceId, time, object, detail } = event;
  const { name = "", value = "", access = "", addresses = [], addressCount = 0 } = action ?? {};
  const requested = addresses.length > 0 && (
    <Addresses addresses={addresses} total={addressCount} time={time} />
  );
  const affected = event.addresses.length > 0 && (
    <Addresses addresses={event.addresses} total={event.addressCount} time={time} />
  );
  const id = event.changeId ?? name;
  const resource =
    value === ON_CALL ? t.onCall : value && t.access(access, describeResource(value));
  return {
    user: <Actor event={event} />,
    subject: <Subjects event={event} />,
    instances: affected || requested || t.someInstances,
    host: requested || t.someHost,
    weight: kind === "instance-weight" ? detail : action?.weight,
    gray: <Name>{detail}</Name>,
    change: id ? <a href={changeUrl({ namespaceId, id })}>{t.theChange(id)}</a> : t.someChange,
    name: <Name>{name || object}</Name>,
    namespace: (
      <Name>
        {name === ALL_NAMESPACES ? t.allNamespaces : me.namespaceName(name || namespaceId)}
      </Name>
    ),
    member: value === "*" ? t.allUsers : value ? <Name>{value}</Name> : t.someUser,
    permission: resource || t.somePermission,
    value: value ? <Name>{value}</Name> : t.notRecorded,
    object: object && <code>{object}</code>,
    operation: <code>{event.operation}</code>,
  };
}

export function Sentence({ event, template }: { event: TimelineEvent; template: string }) {
  const words = wordsOf(event, useMe());
  const parts = template.split(/\{(\w+)\}/);
  return (
    <>
      {parts.map((part, index) => (
        <Fragment key={index}>{index % 2 === 0 ? part : words[part]}</Fragment>
      ))}
    </>
  );
}
