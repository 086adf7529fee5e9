//! Converts operators' actions and the steps of rollouts to records.

use super::state::Timeline;
use nacre_node::audit::observer::{Action, Observer};
use nacre_runtime::clock::Epoch;
use nacre_shards::config::change::{Change, ChangeEvent, EventKind};
use nacre_shards::config::sharing::record::Kind as Module;
use nacre_shards::config::sharing::rules::is_ai_registry_name;
use nacre_timeline::record::{Kind, Record, Scope, TEXT_BYTES_MAX};
use std::sync::Arc;

pub struct ActionRecorder {
    pub timeline: Arc<Timeline>,
    pub epoch: Epoch,
    pub has_database: bool,
}

impl ActionRecorder {
    /// Whether the action changes nothing, or another event already names its user.
    fn is_redundant(&self, operation: &str) -> bool {
        match operation.split_once('.') {
            // A database does not tell who has deleted a config.
            Some(("config", "delete" | "gray.delete")) => !self.has_database,
            Some(("config" | "admin", _)) => true,
            Some((
                "change",
                "transition" | "comment" | "pause" | "resume" | "advance" | "rollback",
            )) => true,
            _ => operation == "instance.register",
        }
    }
}

impl Observer for ActionRecorder {
    fn on_action(&self, action: Action<'_>) {
        let claimed_author = claimed_author(action);
        if self.is_redundant(action.operation) && claimed_author.is_none() {
            return;
        }
        let Some((scope, name)) = classify(action) else { return };
        let cut = |text: &str| text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();

        let mut record = Record::new(self.epoch.unix_ms(), Kind::OperatorAction, scope, name);
        record.user = cut(action.user);
        record.source = cut(action.from);
        record.details.operation = action.operation.to_owned();
        record.details.object = match scope {
            Scope::Service | Scope::Config => String::new(),
            _ if action.operation == "write" => cut(action.route),
            _ => cut(action.object),
        };

        // The details of other actions have comments or values, which might be secret.
        let subject = action.operation.split('.').next().unwrap_or_default();
        if ["instance", "host", "cluster", "role", "permission", "member", "log"].contains(&subject)
        {
            record.details.text = cut(action.detail);
        } else if let Some(author) = claimed_author {
            record.details.text = format!("author={}", cut(author));
        }
        self.timeline.publish(record);
    }

    fn on_transition(&self, change: &Change, event: &ChangeEvent) {
        use EventKind::{
            AdvanceRequested, Completed, Paused, Resumed, RolledBack, StageStarted, Started,
        };
        let steps =
            [Started, StageStarted, Paused, Resumed, AdvanceRequested, Completed, RolledBack];
        if change.stages().is_empty() || !steps.contains(&event.kind) {
            return;
        }

        for config in change.configs() {
            let name = [config.namespace, config.group, config.data_id];
            let mut record = Record::new(event.at_ms, Kind::RolloutStep, Scope::Config, name);
            record.user = event.user.clone();
            record.details.operation = event.kind.name().to_owned();
            record.details.cause = event.reason.name().to_owned();
            record.details.change_id = Some(change.id);
            record.details.stage = Some(event.stage.into());
            self.timeline.publish(record);
        }
    }
}

/// The author that a publish names, if that is not the logged-in user.
fn claimed_author(action: Action<'_>) -> Option<&str> {
    let (_, author) = action.detail.split_once(" author=")?;
    let is_publish = matches!(action.operation, "config.publish" | "config.gray.publish");
    (is_publish && !action.user.is_empty() && author != action.user).then_some(author)
}

/// Returns who may read an action, and what it is about. `None` if it is not recorded.
fn classify(action: Action<'_>) -> Option<(Scope, [&str; 3])> {
    match action.operation.split('.').next()? {
        "instance" | "host" | "service" | "cluster" => {
            classify_item(action.object, Module::Service)
        }
        "config" => classify_item(action.object, Module::Config),
        "namespace" | "auth" | "change" | "policy" | "export" | "link" | "mirror" => {
            Some(namespace_scope(action.object.split('/').nth(1)?))
        }
        // Configs, services and drains change only by commands, and this request had none.
        "write" if action.object.contains(':') || action.object.ends_with("/ns/drain") => None,
        "member" | "raft" | "switch" | "log" | "locks" | "site" | "write" => {
            Some((Scope::OnCall, [""; 3]))
        }
        _ => Some((Scope::Administrator, [""; 3])),
    }
}

/// Parses `namespace:group:kind/name`.
fn classify_item(object: &str, module: Module) -> Option<(Scope, [&str; 3])> {
    let (scope, separator) = match module {
        Module::Service => (Scope::Service, ":naming/"),
        Module::Config => (Scope::Config, ":config/"),
    };
    let (namespace, rest) = object.split_once(':')?;

    match rest.split_once(separator)? {
        ("*", "*") => Some(namespace_scope(namespace)),
        (group, name) if is_ai_registry_name(module, group, name) => None,
        (group, name) => Some((scope, [namespace, group, name])),
    }
}

fn namespace_scope(namespace: &str) -> (Scope, [&str; 3]) {
    (Scope::Namespace, [if namespace == "*" { "" } else { namespace }, "", ""])
}
