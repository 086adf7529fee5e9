//! Applies the commands that old releases have left in a log, exactly as those releases did.
//!
//! A node that was killed has commands after its last checkpoint, and their effect depended on the
//! cluster version. Below [`version::OLDEST`], the state passes every command through this module.
//! No other module knows the old versions, and none writes their encodings.

pub(super) mod encoding;

use crate::config::rules::Limits;
use crate::config::sharing::record::{Edit, EditRequest, Export, decode};
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, Publish, Remove};
use crate::durable::history::Order;
use crate::durable::state::ReplicatedState;
use crate::durable::version;
use nacre_proto::code::Code;

/// The first cluster version in which a write can skip the history.
const NO_HISTORY: u16 = 4;

/// The first cluster version in which a consumer of an export can be a pattern or a role.
const CONSUMER_PATTERNS: u16 = 7;

/// The first cluster version in which deleting a namespace also deletes its dependent records.
const NAMESPACE_CLEANUP: u16 = 8;

/// The first cluster version in which the history's limits take from whoever holds the most.
const FAIR_HISTORY: u16 = 10;

pub(super) fn is_needed(state: &ReplicatedState) -> bool {
    state.cluster_version() < version::OLDEST
}

pub(super) fn apply(state: &mut ReplicatedState, command: Command<'_>) -> CommandReply {
    let version = state.cluster_version();
    let order = if version < FAIR_HISTORY { Order::OldestFirst } else { Order::Largest };
    state.kinds.configs.history.set_order(order);

    match command {
        Command::Publish(publish) if version < NO_HISTORY => {
            let limits = with_history(publish.limits);
            state.apply_decoded(&Command::Publish(Publish { limits, ..publish }))
        }
        Command::Remove(remove) if version < NO_HISTORY => {
            let limits = with_history(remove.limits);
            state.apply_decoded(&Command::Remove(Remove { limits, ..remove }))
        }
        Command::Sharing { request } if version < CONSUMER_PATTERNS && has_pattern(request) => {
            CommandReply::rejected(Code::NamespaceNotExist, "a consumer is not a namespace")
        }
        Command::DeleteNamespace { .. } if version < NAMESPACE_CLEANUP => {
            match state.check_sharing(&command) {
                Ok(()) => state.kinds.apply(&command, &mut state.cx),
                Err(rejection) => rejection,
            }
        }
        _ => state.apply_decoded(&command),
    }
}

/// A write that asked for no history kept one row.
fn with_history(limits: Limits) -> Limits {
    Limits { history_entries_max: limits.history_entries_max.max(1), ..limits }
}

fn has_pattern(request: &[u8]) -> bool {
    let is_new = |export: &Export| export.consumer_patterns().chain(export.roles()).count() > 0;
    matches!(decode(request), Ok(EditRequest { edit: Edit::PutExport { export }, .. })
        if is_new(&export))
}
