//! Describes an operator's action in a sentence.

use super::{list, prefixed};
use nacre_messages::timeline::{TimelineAction, TimelineEvent};

/// `subject` is the row's services, configs or object. Returns `None` for an unknown operation, and
/// if an earlier release has not provided the values.
pub fn describe(row: &TimelineEvent, subject: &str) -> Option<String> {
    let action = row.action.as_ref()?;
    let predicate = match action.operation.split_once('.')? {
        ("instance" | "host", _) => on_instances(action, subject),
        ("service" | "cluster" | "config" | "backup", _) => on_subject(action, subject),
        _ => on_name(action),
    }?;

    let user = match row.user.as_str() {
        "" if row.by_application => "a client",
        "" => "an operator",
        user => user,
    };
    Some(format!("{user} {predicate}"))
}

/// Returns the words that name the change of a config's row.
pub fn describe_change(action: &TimelineAction) -> String {
    let id = &action.name;
    match action.operation.as_str() {
        "change.revert" => format!(", rolling back change {id}"),
        "change.bypass" => format!(", in change {id} without approval"),
        _ => format!(", in change {id}"),
    }
}

fn on_instances(action: &TimelineAction, services: &str) -> Option<String> {
    let addresses = list(action.addresses.iter().cloned(), action.address_count);
    let addresses = non_empty(&addresses)?;
    let instances = format!("{addresses} of {services}");

    Some(match (action.operation.as_str(), action.enabled, action.weight) {
        ("instance.register", ..) => format!("registered {instances}"),
        ("instance.deregister", ..) => format!("deregistered {instances}"),
        ("instance.set_health", ..) if action.healthy? => format!("marked {instances} as healthy"),
        ("instance.set_health", ..) => format!("marked {instances} as unhealthy"),
        ("instance.update", Some(is_enabled), weight) => {
            let verb = if is_enabled { "enabled" } else { "disabled" };
            let weight = weight.map(|it| format!(", with weight {it}")).unwrap_or_default();
            format!("{verb} {instances}{weight}")
        }
        ("instance.update", None, Some(weight)) => {
            format!("set the weight of {instances} to {weight}")
        }
        ("instance.update", None, None) => format!("edited {instances}"),
        ("instance.reset", ..) => format!("reset the edits of {instances}"),
        ("instance.drain", ..) => format!("drained {instances}"),
        ("instance.undrain", ..) => format!("ended the drain of {instances}"),
        ("host.drain", ..) => format!("drained the host {addresses} for maintenance"),
        ("host.undrain", ..) => format!("ended the maintenance of the host {addresses}"),
        _ => return None,
    })
}

fn on_subject(action: &TimelineAction, subject: &str) -> Option<String> {
    let value = non_empty(&action.value);
    Some(match action.operation.as_str() {
        "service.create" => format!("created the service {subject}"),
        "service.update" => format!("edited the service {subject}"),
        "service.delete" => format!("deleted the service {subject}"),
        "service.retire" => format!("dismissed the outage of {subject}"),
        "cluster.update" => format!("edited the cluster {} of {subject}", value?),
        "config.publish" => format!("published {subject}{}", prefixed(" as ", &action.value)),
        "config.gray.publish" => {
            format!("published a gray release of {subject}{}", prefixed(" as ", &action.value))
        }
        "config.delete" => format!("deleted {subject}"),
        "config.gray.delete" => format!("stopped a gray release of {subject}"),
        "backup.restore" => format!("restored the backup of {subject}"),
        _ => return None,
    })
}

fn on_name(action: &TimelineAction) -> Option<String> {
    let value = non_empty(&action.value);
    let access = match action.access.as_str() {
        "r" => "read",
        "w" => "write",
        _ => "read and write",
    };

    let words = match action.operation.as_str() {
        "locks.unblock" => return Some("unblocked the locks".to_owned()),
        "histograms.reset" => return Some("reset the histograms".to_owned()),
        "raft.command" => return Some("ran a Raft command".to_owned()),
        "role.grant" => format!("gave {} the role", value?),
        "role.revoke" if value? == "*" => "deleted the role".to_owned(),
        "role.revoke" => format!("removed {} from the role", value?),
        "permission.grant" => format!("granted {access} access to {} to the role", value?),
        "permission.revoke" => format!("revoked {access} access to {} from the role", value?),
        "log.set_level" => format!("set the level {} for the log", value?),
        "member.add" if value.is_some() => format!("replaced the member {} with", value?),
        operation => words_before_name(operation)?.to_owned(),
    };
    Some(format!("{words} {}", non_empty(&action.name)?))
}

fn words_before_name(operation: &str) -> Option<&'static str> {
    Some(match operation {
        "change.create" => "proposed change",
        "change.edit" => "edited change",
        "change.approve" => "approved change",
        "change.reject" => "rejected change",
        "change.withdraw" => "withdrew change",
        "change.publish" => "published change",
        "change.bypass" => "bypassed the approval of change",
        "change.retry" => "retried change",
        "change.revert" => "requested a rollback of change",
        "change.delete" => "deleted change",
        "policy.set" => "saved the approval policy",
        "policy.delete" => "deleted the approval policy",
        "namespace.create" => "created the namespace",
        "namespace.update" => "edited the namespace",
        "namespace.delete" => "deleted the namespace",
        "namespace.networks" => "set the allowed networks of the namespace",
        "auth.enforce" => "enforced permissions in the namespace",
        "auth.observe" => "stopped enforcing permissions in the namespace",
        "capacity.set" => "set the quota of",
        "export.set" => "saved the export",
        "export.change_consumers" => "changed the consumers of the export",
        "export.delete" => "deleted the export",
        "link.set" => "saved the link",
        "link.delete" => "deleted the link",
        "site.set" => "saved the site",
        "site.delete" => "deleted the site",
        "mirror.set" => "saved the mirror",
        "mirror.delete" => "deleted the mirror",
        "user.create" => "created the user",
        "user.create_admin" => "created the administrator",
        "user.set_password" => "set the password of",
        "user.delete" => "deleted the user",
        "token.create" => "created the API token",
        "token.revoke" => "revoked the API token",
        "member.add" => "added the member",
        "member.remove" => "removed the member",
        "member.transfer_leader" => "transferred the leadership to",
        "switch.set" => "set the switch",
        "webhook.test" => "tested the webhook",
        _ => return None,
    })
}

fn non_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}
