//! Brings specific configs up to date on request.
//!
//! A poll compares only one page of a table, so configs on other pages may still be stale. A
//! verification compares the rows of the requested configs directly.

use super::{RowSink, TableWatcher};
use crate::entry::{RowId, batch_key_values};
use crate::limits::{CONFIGS_PER_BATCH, READ_TIME_PER_POLL};
use crate::rows::RowFingerprint;
use crate::session::{Session, SqlError};
use crate::statements as sql;
use nacre_shards::key::ConfigKey;
use std::time::Instant;

#[derive(Debug)]
pub enum PendingVerification {
    Configs(Vec<ConfigKey>),
    /// Verifies all configs, which takes a full pass over the config and gray release tables.
    All,
}

impl TableWatcher {
    pub fn begin_verification(&mut self, keys: Option<Vec<ConfigKey>>) -> PendingVerification {
        if keys.is_none() {
            self.restart_table_scans();
        }
        keys.map_or(PendingVerification::All, PendingVerification::Configs)
    }

    /// Continues a verification for up to [`READ_TIME_PER_POLL`]. Returns whether it is complete.
    ///
    /// # Errors
    /// After an error, the verification can be continued later.
    pub fn verify(
        &mut self,
        session: &mut dyn Session,
        verification: &mut PendingVerification,
        now: Instant,
        sink: RowSink<'_>,
    ) -> Result<bool, SqlError> {
        let keys = match verification {
            _ if !self.reads_configs => return Ok(true),
            PendingVerification::Configs(keys) => keys,
            PendingVerification::All => {
                let awaits_restore = self.configs.awaits_restore() || self.grays.awaits_restore();
                return Ok(!self.is_behind() && self.retries.is_empty() && !awaits_restore);
            }
        };
        // `keys[end..]` holds the keys that this call has compared without a definite result.
        let mut end = keys.len();
        while end > 0 && now.elapsed() < READ_TIME_PER_POLL {
            let start = end.saturating_sub(CONFIGS_PER_BATCH);
            let undecided = self.verify_batch(session, &keys[start..end], sink)?;
            keys.splice(start..end, undecided);
            end = start;
        }
        Ok(keys.is_empty())
    }

    /// Rereads the configs whose rows have changed. Returns the keys whose rows are gone, because
    /// only a regular poll can distinguish a deletion from a database restore.
    fn verify_batch(
        &mut self,
        session: &mut dyn Session,
        keys: &[ConfigKey],
        sink: RowSink<'_>,
    ) -> Result<Vec<ConfigKey>, SqlError> {
        let mut undecided = Vec::new();
        let [formal_rows, grays] = match self.read_fingerprints(session, keys) {
            // One client-chosen name can make the database reject the batch, so retry each config.
            Err(SqlError::Rejected(_)) => {
                for key in keys.chunks(1).filter(|_| keys.len() > 1) {
                    undecided.extend(self.verify_batch(session, key, sink)?);
                }
                return Ok(undecided);
            }
            marks => marks?,
        };
        for key in keys {
            let is_own = |mark: &&RowFingerprint| mark.key.as_ref() == Some(key);
            let is_changed = self.changed.contains(key)
                || self.retries.contains(key)
                || formal_rows.iter().filter(is_own).any(|mark| !self.configs.is_unchanged(mark))
                || grays.iter().filter(is_own).any(|mark| !self.grays.is_unchanged(mark));
            if is_changed {
                self.read_single_config(session, key, sink)?;
                continue;
            }
            let is_missing = |slot: &RowId| {
                let marks = if slot.gray.is_some() { &grays } else { &formal_rows };
                !marks.iter().filter(is_own).any(|mark| mark.id == slot.id)
            };
            if self.row_ids.get(key).is_some_and(|slots| slots.iter().any(is_missing)) {
                self.configs.finish_pass_without_pauses();
                self.grays.finish_pass_without_pauses();
                undecided.push(key.clone());
            }
        }
        Ok(undecided)
    }

    fn read_fingerprints(
        &self,
        session: &mut dyn Session,
        keys: &[ConfigKey],
    ) -> Result<[Vec<RowFingerprint>; 2], SqlError> {
        let (values, mut tables) = (batch_key_values(self.tenants, keys), [Vec::new(), Vec::new()]);
        for (statement, marks) in sql::FINGERPRINTS_OF_CONFIG.into_iter().zip(&mut tables) {
            let statement = sql::to_batch_statement(statement, CONFIGS_PER_BATCH);
            session.for_each_row(&statement, &values, &mut |mut row| {
                marks.push(RowFingerprint::read(&mut row, self.tenants).0);
            })?;
        }
        Ok(tables)
    }
}
