//! Encodes webhook events, in a few microseconds each, on the core that applies the write.

use super::{Format, Settings};
use nacre_proto::code::Code;
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::change::ChangeEvent;
use nacre_shards::config::change::policy::Review;
use nacre_shards::config::class::is_internal_group;
use nacre_shards::config::details::Details;
use nacre_shards::config::entry::url_encode;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::CommandReply as Decision;
use nacre_shards::durable::command::Command;
use nacre_shards::key::{ConfigName, ServiceKey};
use nacre_shards::message::waiter::Purpose;
use nacre_transport::http1::date::{iso_date, plain_date};
use serde_json::{Value, json};

/// Length of a timestamp without milliseconds, such as `2026-11-21 12:44:16`.
const DATE_CHARS: usize = 19;

/// The most services that an event lists. Its `count` includes the others.
const LISTED_SERVICES_MAX: usize = 100;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The event ID, which stays the same across retries.
    pub id: String,
    /// The event as one line of JSON.
    pub body: String,
}

impl Event {
    /// Removes a config's content. The body may be from a run with another format or receiver.
    pub(super) fn remove_content(&mut self) {
        let Ok(mut body) = serde_json::from_str::<Value>(&self.body) else { return };
        let payload = if body["data"]["rs"].is_boolean() { &mut body["data"] } else { &mut body };

        // A chat message may also have a field `content`.
        if payload["rs"].is_boolean() && payload["content"].is_string() {
            payload["content"] = Value::Null;
            self.body = body.to_string();
        }
    }
}

#[derive(Debug)]
pub struct WriteResult<'a> {
    pub command: &'a [u8],
    pub purpose: Purpose,
    /// The store's decision, or the reason why the outcome is unknown.
    pub outcome: Result<&'a Decision, &'a str>,
}

/// A change in the availability of a service.
#[derive(Debug)]
pub struct ServiceAlert {
    /// The name, such as `service.down`.
    pub event: &'static str,
    pub service: ServiceKey,
    pub available: u32,
    /// The number of available instances before the outage.
    pub expected: u32,
    pub subscribers: u64,
}

#[derive(Default)]
struct ConfigChange<'a> {
    name: Option<ConfigName<'a>>,
    at_ms: u64,
    content: Option<&'a str>,
    tag: &'a str,
    details: Details<'a>,
    source: [&'a str; 2],
}

/// Whether a command changes an internal config, or one of a private AI resource.
pub fn is_internal_or_private(command: &[u8], tables: &Tables) -> bool {
    let name = Command::decode(command).ok().and_then(|command| config_change(&command)?.name);
    name.is_some_and(|it| {
        let (namespace, group, name) = (it.namespace, it.group, it.data_id);
        let config = Resource::Item { namespace, group, kind: ResourceKind::Config, name };
        is_internal_group(group) || tables.identities().load().is_private_ai_resource(&config)
    })
}

pub fn from_write(write: &WriteResult<'_>, settings: &Settings) -> Vec<Event> {
    let commands = Command::decode(write.command).map(Command::unbatch).unwrap_or_default();
    let later = (0..commands.len() as u64).rev();
    commands.into_iter().zip(later).filter_map(|it| from_command(it, write, settings)).collect()
}

/// Builds the event for one command. `later` is the number of later writes in its batch.
fn from_command(
    (command, later): (Command<'_>, u64),
    write: &WriteResult<'_>,
    settings: &Settings,
) -> Option<Event> {
    let is_removal = matches!(command, Command::Remove(_));
    let change = config_change(&command)?;
    let name = change.name?;
    let (succeeded, error, revision) = match write.outcome {
        Ok(Decision::Done { revision }) => (true, None, Some(revision.saturating_sub(later))),
        Ok(Decision::Rejected(rejection)) => {
            (false, Some(error_message(rejection.code, &rejection.text)), None)
        }
        Ok(Decision::Lock(_)) => return None,
        Err(error) => (false, Some(error.to_owned()), None),
    };
    let event = match (succeeded, is_removal) {
        (false, _) => "config.refused",
        (true, true) => "config.removed",
        (true, false) => "config.published",
    };
    if !settings.events.selects(event, name.namespace) {
        return None;
    }

    let content = change.content.filter(|_| settings.has_content);
    let content = content.map(|content| truncate_utf16(content, settings.content_units_max));
    let ConfigAttributes {
        config_type,
        encrypted_data_key: _,
        app_name,
        tags,
        description,
        usage,
        effect,
        schema: _,
    } = change.details.attributes();
    let [ip, user] = change.source;
    let action = action_name(is_removal, write.purpose);
    let payload = json!({
        "action": action,
        "rs": succeeded,
        "modifyTime": plain_date(change.at_ms).get(..DATE_CHARS),
        "errorMsg": error,
        "dataId": name.data_id,
        "group": name.group,
        "tenant": name.namespace,
        "content": content,
        "srcIp": ip,
        "srcUser": user,
        "use": usage,
        "appName": app_name,
        "effect": effect,
        "type": config_type,
        "desc": description,
        "tag": change.tag,
        "configTags": tags,
        "namespace": name.namespace,
    });
    let id = format!("{:032x}", rand::random::<u128>());
    let subject = format!("{}/{}/{}", name.namespace, name.group, name.data_id);
    Some(encode(Envelope { id, event, subject, at_ms: change.at_ms, revision }, payload, settings))
}

/// What describes an event, besides its payload.
struct Envelope<'a> {
    id: String,
    /// The name, such as `change.created`.
    event: &'a str,
    subject: String,
    at_ms: u64,
    revision: Option<u64>,
}

fn encode(envelope: Envelope<'_>, payload: Value, settings: &Settings) -> Event {
    let Envelope { id, event, subject, at_ms, revision } = envelope;
    let body = match (&settings.template, settings.format) {
        (Some(template), _) => template.render(event, &payload, settings.chat()),
        (None, Format::CloudEvents) => json!({
            "specversion": "1.0",
            "id": id,
            "source": format!("/nacre/{}s", event.split('.').next().unwrap_or_default()),
            "type": format!("nacre.{event}"),
            "subject": subject,
            "time": iso_date(at_ms),
            // Increases with every change in the cluster, whichever node sends the event.
            "sequence": revision.map(|revision| format!("{revision:020}")),
            "datacontenttype": "application/json",
            "data": payload,
        }),
        (None, _) => payload,
    };
    Event { id, body: body.to_string() }
}

/// Builds the webhook event for a step in a change's review. It includes no config contents.
pub fn from_transition(
    review: &Review<'_>,
    event: &ChangeEvent,
    settings: &Settings,
) -> Option<Event> {
    let (change, kind) = (review.change, event.kind.name());
    let name = &format!("change.{kind}");
    if !settings.events.selects(name, &change.namespace) {
        return None;
    }

    let configs = change.configs().map(|it| json!({ "group": it.group, "dataId": it.data_id }));
    let mut payload = json!({
        "action": name,
        "rs": true,
        "modifyTime": plain_date(event.at_ms).get(..DATE_CHARS),
        "namespace": change.namespace,
        "changeId": change.id,
        "state": review.state_name(),
        "digest": hex::encode(change.digest),
        "author": change.author,
        "comment": change.comment,
        "approvalsMissing": review.approvals_missing(),
        "configs": configs.collect::<Vec<_>>(),
        "srcUser": event.user,
        "stage": event.stage,
        "reason": event.reason.name(),
        "text": event.public_text(),
    });
    if let Some(evidence) = change.evidence_of(event) {
        let facts: Vec<_> = evidence.facts.iter().map(ToString::to_string).collect();
        payload["evidence"] = format!("stage {}: {}", evidence.stage, facts.join("; ")).into();
    }
    if let Some(console) = &settings.console_url {
        let namespace = url_encode(&change.namespace);
        payload["url"] = format!("{console}/#/ns/{namespace}/changes/{}", change.id).into();
    }

    let envelope = Envelope {
        id: format!("change-{}-{kind}-{}-{}", change.id, event.revision, event.at_ms),
        event: name,
        subject: format!("{}/{}", change.namespace, change.id),
        at_ms: event.at_ms,
        revision: Some(event.revision),
    };
    Some(encode(envelope, payload, settings))
}

/// Builds the event of `nacre webhook test`, to which no filter applies.
pub(super) fn for_test(at_ms: u64, settings: &Settings) -> Event {
    let event = "webhook.test";
    let subject = super::name(settings.number);
    let payload = json!({
        "action": event,
        "rs": true,
        "modifyTime": plain_date(at_ms).get(..DATE_CHARS),
        "text": format!("this is a test of {subject}"),
        "url": settings.console_url,
    });

    let id = format!("{:032x}", rand::random::<u128>());
    encode(Envelope { id, event, subject, at_ms, revision: None }, payload, settings)
}

pub(super) fn from_alerts(alerts: &[ServiceAlert], at_ms: u64, settings: &Settings) -> Vec<Event> {
    let selected =
        alerts.iter().filter(|it| settings.events.selects(it.event, it.service.namespace()));
    let (recovered, failed) = selected.partition(|it| it.event == "service.recovered");
    [failed, recovered].into_iter().filter_map(|it| summarize(it, at_ms, settings)).collect()
}

/// Builds one event, which is named after the most severe of `alerts`.
fn summarize(mut alerts: Vec<&ServiceAlert>, at_ms: u64, settings: &Settings) -> Option<Event> {
    alerts.sort_by_key(|it| (it.available > 0, std::cmp::Reverse(it.subscribers)));
    let ServiceAlert { event, service: first, .. } = alerts.first()?;
    let is_one_namespace = alerts.iter().all(|it| it.service.namespace() == first.namespace());

    let services = alerts.iter().take(LISTED_SERVICES_MAX).map(|it| {
        json!({
            "namespace": it.service.namespace(),
            "group": it.service.group(),
            "service": it.service.service(),
            "available": it.available,
            "expected": it.expected,
            "subscribers": it.subscribers,
        })
    });
    let mut payload = json!({
        "action": event,
        "rs": true,
        "modifyTime": plain_date(at_ms).get(..DATE_CHARS),
        "namespace": is_one_namespace.then(|| first.namespace()),
        "count": alerts.len(),
        "down": alerts.iter().filter(|it| it.available == 0).count(),
        "services": services.collect::<Vec<_>>(),
    });
    if let Some(console) = &settings.console_url {
        payload["url"] =
            format!("{console}/#/ns/{}/services", url_encode(first.namespace())).into();
    }

    let id = format!("{:032x}", rand::random::<u128>());
    let subject = format!("{}/{}/{}", first.namespace(), first.group(), first.service());
    Some(encode(Envelope { id, event, subject, at_ms, revision: None }, payload, settings))
}

fn config_change<'a>(command: &Command<'a>) -> Option<ConfigChange<'a>> {
    Some(match command {
        Command::Publish(publish) => ConfigChange {
            name: Some(publish.name),
            at_ms: publish.at_ms,
            content: Some(publish.content),
            tag: publish.gray.map_or("", |gray| gray.name),
            details: publish.details,
            source: [publish.details.source_ip, publish.details.source_user],
        },
        Command::Remove(remove) => ConfigChange {
            name: Some(remove.name),
            at_ms: remove.at_ms,
            tag: remove.gray,
            source: [remove.source_ip, remove.source_user],
            ..ConfigChange::default()
        },
        _ => return None,
    })
}

/// The value of the event's `action` field, using the names of Nacos' webhook plugin.
fn action_name(is_removal: bool, purpose: Purpose) -> &'static str {
    match (is_removal, purpose) {
        (false, Purpose::Http) => "publishOrUpdateByHttp",
        (true, Purpose::Http) => "removeSingleByHttp",
        (false, Purpose::HttpBulk) => "importFileByHttp",
        (true, Purpose::HttpBulk) => "removeBatchByHttp",
        (false, _) => "publishOrUpdateByRpc",
        (true, _) => "removeSingleByRpc",
    }
}

fn error_message(code: Code, text: &str) -> String {
    if text.is_empty() { code.text().to_owned() } else { text.to_owned() }
}

fn truncate_utf16(text: &str, units_max: usize) -> &str {
    if text.len() <= units_max {
        return text;
    }
    let mut units = 0;
    let end = text.char_indices().find(|(_, character)| {
        units += character.len_utf16();
        units > units_max
    });
    end.map_or(text, |(end, _)| &text[..end])
}

#[cfg(test)]
mod tests;
