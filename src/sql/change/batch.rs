//! Executes an atomic batch of config changes in one SQL transaction.

use super::{TransactionResult, configs, evaluate};
use crate::entry::ConfigRows;
use crate::rows::TenantMapping;
use crate::session::{Session, SqlError};
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::durable::batch::{Batch, ItemOperation};
use nacre_shards::durable::command::{Command, Publish, Remove};
use nacre_shards::durable::stored::{QuotaUsage, ScratchState};
use nacre_shards::key::ConfigKey;
use std::collections::BTreeSet;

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
    // An absent row cannot be locked. No content has this MD5, so the publish fails if another
    // server has created the config meanwhile.
    let bases = Vec::from_iter(batch.items().map(|it| it.base.unwrap_or(Md5([0; 16])).to_hex()));
    let items = batch.items().zip(&bases).filter_map(|(item, base)| match item.operation {
        ItemOperation::Publish(mut publish) => {
            publish.limits.quotas = None;
            Some(Command::Publish(Publish { cas_md5: base, ..publish }))
        }
        _ => item.command(),
    });

    for command in gray_removals(batch, &entries).into_iter().chain(items) {
        let written = configs::execute_config_command(session, scratch, tenants, &command)?;
        if let CommandReply::Rejected(rejection) = written.reply {
            return Err(SqlError::Conflict(rejection.text.into_owned()));
        }
        done.entries.extend(written.entries);
        done.history.extend(written.history);
    }
    Ok(done)
}

/// The commands that end the gray releases of the configs that a batch deletes.
fn gray_removals<'a>(batch: &Batch<'a>, entries: &'a [ConfigRows]) -> Vec<Command<'a>> {
    let mut removals = Vec::new();
    for command in batch.commands() {
        let Command::Remove(remove) = command else { continue };
        let rows = entries.iter().filter(|it| it.key.name() == remove.name);

        let names = BTreeSet::from_iter(rows.flat_map(|it| &it.grays).map(|it| &*it.value.name));
        removals.extend(names.into_iter().map(|gray| Command::Remove(Remove { gray, ..remove })));
    }
    removals
}
