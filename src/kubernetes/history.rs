//! Checks planned writes to Kubernetes against the config history. A config may be absent or
//! different because nacre lost data, which the record of the last sync alone cannot reveal.

use super::importer::error_message;
use super::limits::HISTORY_ROWS_MAX;
use super::plan::{PlannedKey, SyncAction};
use super::shard_calls::{ShardCaller, Stopped};
use nacre_reconcile::{Conflict, Replica};
use nacre_shards::durable::history::Operation;
use nacre_shards::durable::query::{HistoryRow, StateQuery, StateReply};
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::call::Call;
use nacre_shards::message::result::CallResult;

/// Turns a planned deletion into a conflict unless the config history confirms it. Also records,
/// for each value about to be overwritten, whether the history contains it.
pub fn check_against_history(
    items: &mut [PlannedKey],
    namespace: &str,
    shards: &ShardCaller,
) -> Result<(), Stopped> {
    let (mut queried, mut calls) = (Vec::new(), Vec::new());
    for item in items {
        let is_write = item.action == SyncAction::Write { target: Replica::Remote, forced: false };
        if !is_write || item.observed.remote.digest.is_none() {
            continue;
        }
        let (group, data_id) = &item.id;
        let Ok(key) = ConfigKey::new(ConfigName { data_id, group, namespace }) else {
            check_plan_against_history(item, &[]);
            continue;
        };
        let page = StateQuery::Page { key, number: 1, size: HISTORY_ROWS_MAX };
        calls.push(Call::ReadState(Box::new(page)));
        queried.push(item);
    }
    for (item, reply) in queried.into_iter().zip(shards.call_all(calls)?) {
        match history_rows(reply) {
            Ok(rows) => check_plan_against_history(item, &rows),
            Err(error) => {
                item.action = SyncAction::Failed(format!("cannot read the history: {error}"))
            }
        }
    }
    Ok(())
}

fn history_rows(answer: CallResult) -> Result<Vec<HistoryRow>, String> {
    match answer {
        CallResult::StateReply(reply) => match *reply {
            StateReply::Page { rows, .. } => Ok(rows),
            StateReply::Failed(error) => Err(error),
            _ => Err("unexpected response".to_owned()),
        },
        other => Err(error_message(&other, false).unwrap_or_default()),
    }
}

fn check_plan_against_history(item: &mut PlannedKey, rows: &[HistoryRow]) {
    let formal = || rows.iter().filter(|row| row.gray.is_none());
    let replaced = item.observed.remote.digest.as_deref().unwrap_or_default();
    let is_in_history = formal().any(|row| row.md5.eq_hex(replaced));
    // Ignore deletions from before the last sync: the config may have been recreated since.
    let modified_ms = item.record.as_ref().and_then(|record| record.baseline.local_revision);
    let is_deleted = formal().any(|row| {
        row.operation == Operation::Delete
            && modified_ms.map_or(is_in_history, |modified_ms| row.at_ms >= modified_ms)
    });
    item.is_in_history = is_in_history;
    if item.deletion_target().is_some() && !is_deleted {
        item.action = SyncAction::Conflict(Conflict::RolledBack(Replica::Local));
    }
}
