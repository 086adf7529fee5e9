//! Loads the tables and polls them for changes by other writers. The rows are authoritative.
//!
//! * Every change adds a history row, so new history rows identify the configs to read.
//! * Both tables of configs are compared page by page (`scan`), which finds SQL edits.
//! * The small tables (namespaces, quotas and accounts) are read in full.
//!
//! Loading and polling never write to the database.

mod verify;

use super::change;
use super::emptied::{AccountTableState, RestoreDetector};
use super::entry::{ConfigRows, RowId};
use super::limits::{
    CONFIGS_PER_BATCH, CONFIGS_PER_PAGE, DELETION_SEARCH_ROWS, FINGERPRINTS_PER_PAGE,
    HISTORY_BACKLOG_MAX, HISTORY_OVERLAP, READ_TIME_PER_POLL, REMOVALS_PER_PAGE, RESTORE_GRACE,
};
use super::rows::{self, TenantMapping, describe_config};
use super::scan::TableScan;
use super::session::{Row, Session, SqlError};
use super::statements as sql;
use nacre_shards::durable::stored::StoredRow;
use nacre_shards::key::ConfigKey;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Instant;
pub use verify::PendingVerification;

const AWAITING_RESTORE: &str = "rows have vanished without history, as during a restore; they are \
                                served for up to 30 s more";

#[derive(Debug, Default)]
struct HistoryTail {
    last: u64,
    /// The ids seen within [`HISTORY_OVERLAP`] of `last`, and newer ids written by this node.
    seen: BTreeSet<u64>,
}

type SmallTableRows = BTreeMap<(u8, Box<str>), StoredRow>;

#[derive(Debug)]
pub struct TableWatcher {
    tenants: TenantMapping,
    /// False without the config module: only the small tables are read.
    reads_configs: bool,
    configs: TableScan,
    grays: TableScan,
    tail: HistoryTail,
    /// The ids of the rows from which each config is currently served.
    row_ids: HashMap<ConfigKey, Vec<RowId>>,
    /// Changed configs that have not been read yet. The set survives a lost connection.
    changed: HashSet<ConfigKey>,
    /// Changed configs whose read failed. They are read last, so that they do not block the others.
    retries: HashSet<ConfigKey>,
    small_table_rows: SmallTableRows,
    restore_detector: RestoreDetector,
    config_problems: BTreeMap<ConfigKey, String>,
    account_problems: Vec<String>,
    /// Until this time, an empty table is assumed to be caused by a database restore.
    restore_until: Option<Instant>,
}

pub type RowSink<'a> = &'a mut dyn FnMut(Vec<StoredRow>);

impl TableWatcher {
    pub fn new(tenants: TenantMapping, reads_configs: bool) -> Self {
        Self {
            tenants,
            reads_configs,
            configs: TableScan::new("config_info", sql::CONFIG_FINGERPRINTS),
            grays: TableScan::new("config_info_gray", sql::GRAY_FINGERPRINTS),
            tail: HistoryTail::default(),
            row_ids: HashMap::new(),
            changed: HashSet::new(),
            retries: HashSet::new(),
            small_table_rows: BTreeMap::new(),
            restore_detector: RestoreDetector::default(),
            config_problems: BTreeMap::new(),
            account_problems: Vec::new(),
            restore_until: None,
        }
    }

    pub fn load(
        &mut self,
        session: &mut dyn Session,
        now: Instant,
        sink: RowSink<'_>,
    ) -> Result<(), SqlError> {
        *self = Self::new(self.tenants, self.reads_configs);
        if !self.reads_configs {
            return self.compare_small_tables(session, (now, false), sink);
        }
        let last = read_last_history_id(session)?;
        self.tail = HistoryTail { last, seen: BTreeSet::new() };
        // Configs that need more than their `config_info` rows are read individually.
        let mut separate = HashSet::new();
        self.grays.restart();
        while self.grays.is_urgent() {
            self.grays.scan_page(session, self.tenants, (now, false), &mut separate)?;
        }
        self.load_configs(session, &mut separate, sink)?;
        for key in separate {
            self.read_single_config(session, &key, sink)?;
        }
        self.compare_small_tables(session, (now, false), sink)
    }

    /// Reads `config_info` in pages. Skips the configs in `separate`, and may add more to it.
    fn load_configs(
        &mut self,
        session: &mut dyn Session,
        separate: &mut HashSet<ConfigKey>,
        sink: RowSink<'_>,
    ) -> Result<(), SqlError> {
        // Configs of the default namespace may have two rows, on different pages.
        let mut unpaired: HashMap<ConfigKey, ConfigRows> = HashMap::new();
        let (mut after, mut count) = (0, CONFIGS_PER_PAGE);
        while count == CONFIGS_PER_PAGE {
            count = 0;
            // Convert each row as it arrives, to avoid holding contents twice: a page may be 1 GB.
            let mut ready = Vec::new();
            let page = [after.into(), CONFIGS_PER_PAGE.into()];
            session.for_each_row(sql::CONFIGS, &page, &mut |row| {
                let config = rows::parse_config_row(row, self.tenants);
                (count, after) = (count + 1, config.mark.id);
                self.configs.record_row(&config.mark);
                let Some(key) = config.mark.key.clone().filter(|key| !separate.contains(key))
                else {
                    return;
                };
                let mut entry =
                    unpaired.remove(&key).unwrap_or_else(|| ConfigRows::new(key.clone()));
                entry.formal_rows.push(config);
                if entry.needs_history() || self.row_ids.contains_key(&key) {
                    separate.insert(key);
                } else if entry.formal_rows.len() == 1
                    && self.tenants.is_stored_under_both_names(&key)
                {
                    unpaired.insert(key, entry);
                } else {
                    ready.push(self.record_config_rows(&entry));
                }
            })?;
            sink(ready);
        }
        let tenants = self.tenants;
        if unpaired.values().any(|entry| entry.may_have_leftovers(tenants)) {
            let deleted = self.read_nacos_2_deletions(session)?;
            let needs_history = |key: &ConfigKey, entry: &mut ConfigRows| {
                let is_copy = entry.formal_rows.iter().any(|row| row.origin.is_copy);
                entry.may_have_leftovers(tenants) && (is_copy || deleted.contains(key))
            };
            separate.extend(unpaired.extract_if(needs_history).map(|(key, _)| key));
        }
        sink(unpaired.values().map(|entry| self.record_config_rows(entry)).collect());
        Ok(())
    }

    /// Finds configs deleted under tenant `''` in the last [`DELETION_SEARCH_ROWS`] history rows.
    fn read_nacos_2_deletions(
        &self,
        session: &mut dyn Session,
    ) -> Result<HashSet<ConfigKey>, SqlError> {
        let (last, mut deleted) = (self.tail.last, HashSet::new());
        for after in (last.saturating_sub(DELETION_SEARCH_ROWS)..last).step_by(REMOVALS_PER_PAGE) {
            let range = [after.into(), (after + REMOVALS_PER_PAGE as u64).into()];
            for mut row in session.read(sql::DELETIONS, &range)? {
                deleted.extend(self.tenants.config_key(&row.next_text(), &row.next_text(), ""));
            }
        }
        Ok(deleted)
    }

    /// Restarts both table scans at full speed, after many changes or a failover.
    pub fn restart_table_scans(&mut self) {
        self.configs.restart();
        self.grays.restart();
    }

    /// Starts the grace period for a database restore, which is suspected if a table is missing.
    pub fn suspect_restore(&mut self, now: Instant) {
        self.restore_until = Some(now + RESTORE_GRACE);
    }

    /// Whether changed configs or an urgent scan are waiting for the next poll.
    pub fn is_behind(&self) -> bool {
        self.reads_configs
            && (!self.changed.is_empty() || self.configs.is_urgent() || self.grays.is_urgent())
    }

    pub fn problems(&self) -> impl Iterator<Item = &str> {
        let awaits_restore = self.configs.awaits_restore()
            || self.grays.awaits_restore()
            || self.restore_detector.awaits_restore();
        let others = self.config_problems.values().chain(&self.account_problems);
        let rows = self.configs.problems().chain(self.grays.problems());
        awaits_restore
            .then_some(AWAITING_RESTORE)
            .into_iter()
            .chain(rows)
            .chain(others.map(|it| &**it))
    }

    /// Reads the changes since the last poll.
    ///
    /// # Errors
    /// A lock timeout is reported only after the unlocked tables were read.
    pub fn poll_changes(
        &mut self,
        session: &mut dyn Session,
        now: Instant,
        sink: RowSink<'_>,
    ) -> Result<(), SqlError> {
        let mut lock = None;
        let mut defer_locked = |result| match result {
            Err(failure @ SqlError::Locked(_)) => {
                lock = Some(failure);
                Ok(())
            }
            other => other,
        };
        let may_restore = self.restore_until.is_some_and(|until| now < until);
        if !self.reads_configs {
            return self.compare_small_tables(session, (now, may_restore), sink);
        }
        defer_locked(self.read_history(session))?;
        // Read the deletions in history first, or the scan would mistake them for a restore.
        defer_locked(self.read_changed_configs(session, now, sink))?;
        if self.changed.is_empty() {
            let (tenants, changed) = (self.tenants, &mut self.changed);
            defer_locked(self.configs.scan_page(session, tenants, (now, may_restore), changed))?;
            defer_locked(self.grays.scan_page(session, tenants, (now, may_restore), changed))?;
            if !self.changed.is_empty() {
                defer_locked(self.read_changed_configs(session, now, sink))?;
            }
        }
        let may_restore = may_restore || self.configs.awaits_restore();
        defer_locked(self.compare_small_tables(session, (now, may_restore), sink))?;
        lock.map_or(Ok(()), Err)
    }

    /// Reads changed configs until none is left, or for [`READ_TIME_PER_POLL`].
    fn read_changed_configs(
        &mut self,
        session: &mut dyn Session,
        poll_start: Instant,
        sink: RowSink<'_>,
    ) -> Result<(), SqlError> {
        let deadline = poll_start.elapsed() + READ_TIME_PER_POLL;
        while poll_start.elapsed() < deadline {
            let batch: Vec<_> = self.changed.iter().take(CONFIGS_PER_BATCH).cloned().collect();
            let singles = match batch.len() {
                0 => self.retries.iter().take(1).cloned().collect(),
                1 => batch,
                _ => self.read_config_batch(session, batch, sink)?,
            };
            if singles.is_empty() && self.changed.is_empty() && self.retries.is_empty() {
                break;
            }
            for key in singles {
                self.changed.remove(&key);
                self.retries.remove(&key);
                if let Err(failure) = self.read_single_config(session, &key, sink) {
                    self.retries.insert(key);
                    return Err(failure);
                }
                if poll_start.elapsed() >= deadline {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Reads several configs into `sink`. Returns the keys that must be read individually.
    fn read_config_batch(
        &mut self,
        session: &mut dyn Session,
        keys: Vec<ConfigKey>,
        sink: RowSink<'_>,
    ) -> Result<Vec<ConfigKey>, SqlError> {
        let entries = match ConfigRows::read_batch(session, self.tenants, &keys) {
            Err(SqlError::Rejected(_)) => return Ok(keys),
            entries => entries?,
        };
        let (mut rows, mut singles) = (Vec::new(), Vec::new());
        for entry in entries {
            let has_problem = self.config_problems.contains_key(&entry.key);
            let has_same_rows = self.row_ids.get(&entry.key) == Some(&entry.row_ids());
            let may_have_leftovers = !has_same_rows && entry.may_have_leftovers(self.tenants);
            if has_problem || entry.needs_history() || may_have_leftovers {
                singles.push(entry.key);
            } else {
                self.changed.remove(&entry.key);
                rows.push(self.record_config_rows(&entry));
            }
        }
        sink(rows);
        Ok(singles)
    }

    /// Reads one config into `sink`. If the database rejects the read, records a problem instead.
    fn read_single_config(
        &mut self,
        session: &mut dyn Session,
        key: &ConfigKey,
        sink: RowSink<'_>,
    ) -> Result<(), SqlError> {
        let entry = match ConfigRows::read(session, self.tenants, key, false) {
            Err(SqlError::Rejected(reason)) => {
                let problem = format!("{} cannot be read: {reason}", describe_config(key));
                self.config_problems.insert(key.clone(), problem);
                return Ok(());
            }
            entry => entry?,
        };
        sink(vec![self.record_config_rows(&entry)]);
        Ok(())
    }

    /// Records the rows of a config, and returns the row to serve.
    fn record_config_rows(&mut self, entry: &ConfigRows) -> StoredRow {
        let key = &entry.key;
        for slot in self.row_ids.remove(key).unwrap_or_default() {
            let table = if slot.gray.is_some() { &mut self.grays } else { &mut self.configs };
            table.remove_row(slot.id, key);
        }
        for row in &entry.formal_rows {
            self.changed.extend(self.configs.record_row(&row.mark));
        }
        for mark in entry.grays.iter().map(|row| &row.mark).chain(&entry.invalid_grays) {
            self.changed.extend(self.grays.record_row(mark));
        }
        let slots = entry.row_ids();
        if !slots.is_empty() {
            self.row_ids.insert(key.clone(), slots);
        }
        match entry.describe_problem() {
            Some(problem) => self.config_problems.insert(key.clone(), problem),
            None => self.config_problems.remove(key),
        };
        entry.to_stored_row()
    }

    /// Records the result of this node's own transaction, and returns the rows to serve.
    pub fn record_write(
        &mut self,
        mut rows: Vec<StoredRow>,
        entries: &[ConfigRows],
        history: &[u64],
    ) -> Vec<StoredRow> {
        self.tail.seen.extend(history);
        for row in &rows {
            match small_table_row_key(row) {
                Some(key) if *row == row.as_deleted() => _ = self.small_table_rows.remove(&key),
                Some(key) => _ = self.small_table_rows.insert(key, row.clone()),
                None => {}
            }
        }
        rows.extend(entries.iter().map(|entry| self.record_config_rows(entry)));
        rows
    }

    fn read_history(&mut self, session: &mut dyn Session) -> Result<(), SqlError> {
        let last = read_last_history_id(session)?;
        if last < self.tail.last || last - self.tail.last > HISTORY_BACKLOG_MAX {
            // Rescan instead of reading history: it was restored or emptied, or is too far ahead.
            self.tail = HistoryTail { last, seen: BTreeSet::new() };
            self.restart_table_scans();
        }
        let mut after = self.tail.last.saturating_sub(HISTORY_OVERLAP);
        loop {
            let page =
                session.read(sql::HISTORY_SINCE, &[after.into(), FINGERPRINTS_PER_PAGE.into()])?;
            let is_last = (page.len() as u64) < FINGERPRINTS_PER_PAGE;
            for mut row in page {
                after = row.next_number();
                if self.tail.seen.insert(after) {
                    self.changed.extend(self.tenants.config_key(
                        &row.next_text(),
                        &row.next_text(),
                        &row.next_text(),
                    ));
                }
            }
            if is_last {
                break;
            }
        }
        self.tail.last = self.tail.last.max(after);
        self.tail.seen = self.tail.seen.split_off(&self.tail.last.saturating_sub(HISTORY_OVERLAP));
        Ok(())
    }

    /// Reports changes of namespaces, quotas and accounts, unless accounts are being restored.
    fn compare_small_tables(
        &mut self,
        session: &mut dyn Session,
        (poll_start, may_restore): (Instant, bool),
        sink: RowSink<'_>,
    ) -> Result<(), SqlError> {
        let probed = self.restore_detector.read_incarnations_if_due(session, poll_start)?;
        let mut rows = change::read_namespaces(session)?;
        rows.extend(change::read_capacities(session, self.tenants)?);
        let accounts = change::read_accounts(session)?;
        rows.extend(accounts.to_rows());
        self.account_problems = accounts.problems;
        let current: SmallTableRows =
            rows.into_iter().filter_map(|row| Some((small_table_row_key(&row)?, row))).collect();
        let occupancy = (
            AccountTableState::new(self.small_table_rows.values()),
            AccountTableState::new(current.values()),
        );
        if self.restore_detector.should_serve_old_rows(
            session,
            occupancy,
            probed,
            (poll_start, may_restore),
        )? {
            return Ok(());
        }
        let is_new = |(key, row): &(&(u8, Box<str>), &StoredRow)| {
            self.small_table_rows.get(*key) != Some(*row)
        };
        let mut changed: Vec<_> =
            current.iter().filter(is_new).map(|(_, row)| row.clone()).collect();
        let removed = self.small_table_rows.iter().filter(|(key, _)| !current.contains_key(*key));
        changed.extend(removed.map(|(_, row)| row.as_deleted()));
        self.small_table_rows = current;
        sink(changed);
        Ok(())
    }
}

fn read_last_history_id(session: &mut dyn Session) -> Result<u64, SqlError> {
    Ok(session.read(sql::LAST_HISTORY, &[])?.first_mut().map_or(0, Row::next_number))
}

fn small_table_row_key(row: &StoredRow) -> Option<(u8, Box<str>)> {
    Some(match row {
        StoredRow::Config { .. } => return None,
        StoredRow::Namespace { id, .. } => (0, id.clone()),
        StoredRow::Capacity { scope, id, .. } => (*scope as u8, id.clone()),
        StoredRow::User { name, .. } => (8, name.clone()),
        StoredRow::Role { name, .. } => (9, name.clone()),
    })
}
