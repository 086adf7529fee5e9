//! Applies the commands that old releases have left in a log, exactly as those releases did.
//!
//! A node that was killed has commands after its last checkpoint, and their effect depended on the
//! cluster version. Below [`version::OLDEST`], the state passes every command through this module.
//! No other module knows the old versions, and none writes their encodings.

use crate::config::rules::Limits;
use crate::config::sharing::record::{Edit, EditRequest, Export, decode};
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, Publish, Remove};
use crate::durable::history::{HistoryTrim, Order};
use crate::durable::state::ReplicatedState;
use crate::durable::version;
use crate::key::ConfigName;
use nacre_proto::code::Code;

/// The first cluster version in which a write can skip the history.
const NO_HISTORY: u16 = 4;

/// The first cluster version in which a consumer of an export can be a pattern or a role.
const CONSUMER_PATTERNS: u16 = 7;

/// The first cluster version in which deleting a namespace also deletes its dependent records.
const NAMESPACE_CLEANUP: u16 = 8;

/// The first cluster version in which the history's limits take from whoever holds the most.
const FAIR_HISTORY: u16 = 10;

/// Standalone nodes up to 0.7.0 added this to the history's size limit, to ask for the order of
/// [`FAIR_HISTORY`] in any cluster version.
const FAIR_FLAG: u64 = 1 << 62;

pub(super) fn is_needed(state: &ReplicatedState) -> bool {
    state.cluster_version() < version::OLDEST
}

pub(super) fn apply(state: &mut ReplicatedState, command: Command<'_>) -> CommandReply {
    let version = state.cluster_version();
    let order = if version < FAIR_HISTORY { Order::OldestFirst } else { Order::Largest };
    state.kinds.configs.history.set_order(order);

    let reply = match command {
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
    };

    if !is_needed(state) {
        state.kinds.configs.history.set_order(Order::default());
    }
    reply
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

/// Returns the history's size limit in a stored command, and whether it asks for fair eviction.
pub(super) fn decode_size_limit(limits: &Limits) -> (u64, bool) {
    match limits.history_bytes_max {
        bytes if bytes / FAIR_FLAG == 1 => (bytes - FAIR_FLAG, true),
        bytes => (bytes, false),
    }
}

/// The highest size limit that asks for fair eviction.
pub(super) const FAIR_SIZE_LIMIT_MAX: u64 = 2 * FAIR_FLAG - 1;

/// Below cluster version 11, a trim of the history was the deletion of a config without a name.
pub(super) fn decode_removal(remove: Remove<'_>) -> Command<'_> {
    let Remove { at_ms, limits, name, gray, source_user, source_ip } = remove;
    let (bytes_max, is_fair) = decode_size_limit(&limits);

    let is_trim = is_fair
        && limits.quotas.is_none()
        && name == ConfigName { data_id: "", group: "", namespace: "" }
        && [gray, source_user, source_ip] == [""; 3];
    if !is_trim {
        return Command::Remove(remove);
    }

    let truncated_until_ms =
        u64::from(limits.history_entries_max) << 32 | u64::from(limits.grays_max);
    Command::TrimHistory(HistoryTrim { bytes_max, rows_max: at_ms, truncated_until_ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletion_keeps_its_flag_for_fair_eviction() {
        let bytes =
            b"\x01\x02\x07\x01\xe8\x07\x80\x80\x80\x80\x84\x80\x80\x80\x40\0\x01a\x01g\x01n\0\0\0";

        let Ok(Command::Remove(remove)) = Command::decode(bytes) else { panic!("not a deletion") };

        assert_eq!(decode_size_limit(&remove.limits), (1 << 30, true));
        assert_eq!(Command::Remove(remove).encode(), &bytes[..]);
    }

    #[test]
    fn deletion_without_a_name_is_a_trim() {
        let bytes = b"\x01\x02\x03\x09\x02\x85\x80\x80\x80\x80\x80\x80\x80\x40\0\0\0\0\0\0\0";
        let trim = HistoryTrim { bytes_max: 5, rows_max: 3, truncated_until_ms: 2 << 32 | 9 };

        assert_eq!(Command::decode(bytes), Ok(Command::TrimHistory(trim)));
    }
}
