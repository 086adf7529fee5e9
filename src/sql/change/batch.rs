//! Executes an atomic batch of config changes in one SQL transaction.

use super::{TransactionResult, configs, evaluate};
use crate::entry::ConfigRows;
use crate::rows::TenantMapping;
use crate::session::{Session, SqlError};
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::durable::batch::{Batch, ItemOperation};
use nacre_shards::durable::command::{Command, Publish};
use nacre_shards::durable::stored::{QuotaUsage, ScratchState};
use nacre_shards::key::ConfigKey;

/// Locks the batch's configs and validates the whole batch, then performs its writes one by one.
pub fn execute_batch(
    session: &mut dyn Session,
    scratch: &mut ScratchState,
    tenants: TenantMapping,
    batch: &Batch<'_>,
) -> Result<TransactionResult, SqlError> {
    let keys: Result<Vec<_>, _> = batch.items().map(|item| ConfigKey::new(item.name())).collect();
    let mut keys = keys.map_err(|error| SqlError::Rejected(error.to_string()))?;
    // All servers lock in the same order, so batches do not deadlock.
    keys.sort();
    let entries = keys.iter().map(|key| ConfigRows::read(session, tenants, key, true));
    let entries = entries.collect::<Result<Vec<_>, _>>()?;
    let mut rows: Vec<_> = entries.iter().map(ConfigRows::to_stored_row).collect();
    let mut usage = QuotaUsage::default();
    let has_quotas = |it| matches!(it, Command::Publish(it) if it.limits.quotas.is_some());
    if batch.commands().any(has_quotas) {
        rows.extend(super::read_capacities(session, tenants)?);
        usage = configs::quota_usage(session, tenants, batch.namespace)?;
    }
    let evaluation = evaluate(scratch, &Command::Batch(*batch), rows, usage)?;
    let mut done = TransactionResult::new(evaluation.reply, Vec::new());
    if matches!(done.reply, CommandReply::Rejected(_)) {
        // The client must be able to read the conflicting contents immediately.
        return Ok(TransactionResult { entries, ..done });
    }
    for item in batch.items() {
        // An absent row cannot be locked. No content has this MD5, so the publish fails if another
        // server has created the config meanwhile.
        let base = item.base.unwrap_or(Md5([0; 16])).to_hex();
        let command = match (item.operation, item.command()) {
            (ItemOperation::Publish(mut publish), _) => {
                publish.limits.quotas = None;
                Command::Publish(Publish { cas_md5: base.as_str(), ..publish })
            }
            (_, Some(command)) => command,
            (_, None) => continue,
        };
        let written = configs::execute_config_command(session, scratch, tenants, &command)?;
        if let CommandReply::Rejected(rejection) = written.reply {
            return Err(SqlError::Conflict(rejection.text.into_owned()));
        }
        done.entries.extend(written.entries);
        done.history.extend(written.history);
    }
    Ok(done)
}
