//! Reports the transitions of config changes to the audit log and the webhook.
//!
//! A command does not show all its effects: a publish can end a rollout, and a completion writes
//! the stored items. So the proposing node reads the transitions from the applied state.

use crate::audit::{Request, Submission};
use crate::hooks::webhook::Queue;
use crate::hooks::webhook::event::Write;
use nacre_shards::config::change::EventKind;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::durable::changes::contents;
use nacre_shards::durable::command::Command;
use nacre_shards::message::waiter::Purpose;

pub(super) fn report(tables: &Tables, webhook: Option<&Queue>, command: &[u8], revision: u64) {
    let changes = tables.changes();
    if !changes.may_have_transitions(revision) {
        return;
    }
    let Some((namespace, at_ms)) = namespace_and_time(command) else { return };
    // A command without effect returns the revision of an earlier one, but has another time.
    let transitions = changes.transitions(namespace, revision).filter(|it| it.1.at_ms == at_ms);
    let reply = CommandReply::Done { revision };
    for (stored, event) in transitions {
        let request = Request::record_transition(&stored.change, event);
        if event.kind == EventKind::Completed {
            let command = &contents::completion(stored, at_ms);
            if let Some(submission) = Submission::new(Some(request), command) {
                submission.finish(Ok(&reply));
            }
            let write = Write { command, purpose: Purpose::Http, outcome: Ok(&reply) };
            webhook.inspect(|webhook| webhook.record(&write));
        }
        webhook.inspect(|it| it.record_transition(&changes.review(&stored.change), event));
    }
}

fn namespace_and_time(command: &[u8]) -> Option<(&str, u64)> {
    match Command::decode(command).ok()? {
        Command::Change(change) => Some((change.namespace(), change.request().at_ms)),
        write => write.flatten().last()?.config_write().map(|it| (it.0.namespace, it.1)),
    }
}
