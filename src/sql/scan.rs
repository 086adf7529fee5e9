//! Diffs a config table page by page, to find changes without history: SQL edits and restores.

use super::limits::{
    CONFIGS_PER_PAGE, FINGERPRINTS_PER_PAGE, HASHED_BYTES_PER_PAGE, MASS_DELETION_ROWS,
    RESTORE_GRACE,
};
use super::rows::{RowFingerprint, TenantMapping};
use super::session::{Session, SqlError, Statement};
use nacre_shards::key::ConfigKey;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound::{Excluded, Included};
use std::time::Instant;

#[derive(Debug)]
struct RecordedRow {
    fingerprint: u64,
    content_bytes: u64,
    key: Option<ConfigKey>,
}

/// A paged scan of one table. Detects changes by remembering each row's fingerprint.
#[derive(Debug)]
pub struct TableScan {
    table: &'static str,
    statement: Statement,
    recorded: BTreeMap<u64, RecordedRow>,
    problems: BTreeMap<u64, String>,
    /// The ids of vanished rows that a restore may bring back, and when each went missing.
    missing: HashMap<u64, Instant>,
    /// The last id that was compared; 0 starts a new pass.
    cursor: u64,
    is_urgent: bool,
}

impl TableScan {
    pub fn new(table: &'static str, statement: Statement) -> Self {
        let (known, problems, missing) = Default::default();
        Self { table, statement, recorded: known, problems, missing, cursor: 0, is_urgent: false }
    }

    /// Starts a new pass over the whole table, without pauses between pages.
    pub fn restart(&mut self) {
        (self.cursor, self.is_urgent) = (0, true);
    }

    pub fn finish_pass_without_pauses(&mut self) {
        self.is_urgent = true;
    }

    pub fn is_unchanged(&self, mark: &RowFingerprint) -> bool {
        self.recorded.get(&mark.id).is_some_and(|known| known.fingerprint == mark.fingerprint)
    }

    pub fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    /// Returns true while vanished rows are still served because a restore is suspected.
    pub fn awaits_restore(&self) -> bool {
        !self.missing.is_empty()
    }

    pub fn problems(&self) -> impl Iterator<Item = &str> {
        self.problems.values().map(String::as_str)
    }

    /// Records a row. If its id belonged to another config before, returns that config.
    pub fn record_row(&mut self, mark: &RowFingerprint) -> Option<ConfigKey> {
        let RowFingerprint { id, fingerprint, content_bytes, key, problem } = mark;
        self.missing.remove(id);
        match problem {
            Some(problem) => {
                self.problems.insert(*id, format!("{} id {id}: {problem}", self.table))
            }
            None => self.problems.remove(id),
        };
        let row = RecordedRow {
            fingerprint: *fingerprint,
            content_bytes: *content_bytes,
            key: key.clone(),
        };
        self.recorded.insert(*id, row)?.key.filter(|old| Some(old) != key.as_ref())
    }

    /// Removes the recorded row with this id, unless the id now belongs to another config.
    pub fn remove_row(&mut self, id: u64, key: &ConfigKey) {
        if self.recorded.get(&id).is_some_and(|row| row.key.as_ref() == Some(key)) {
            self.forget_row(id);
        }
    }

    fn forget_row(&mut self, id: u64) -> Option<ConfigKey> {
        self.problems.remove(&id);
        self.missing.remove(&id);
        self.recorded.remove(&id)?.key
    }

    fn next_page_size(&self) -> u64 {
        let (mut rows, mut bytes) = (0, 0);
        for (_, row) in self.recorded.range((Excluded(self.cursor), Included(u64::MAX))) {
            (rows, bytes) = (rows + 1, bytes + row.content_bytes);
            if rows >= FINGERPRINTS_PER_PAGE || bytes >= HASHED_BYTES_PER_PAGE {
                return rows;
            }
        }
        // Leave room in the page for new rows, whose sizes are unknown.
        rows + CONFIGS_PER_PAGE
    }

    /// Compares the next page, and adds the configs with new, changed or deleted rows to `changed`.
    /// `may_restore` is true if a table was missing recently.
    pub fn scan_page(
        &mut self,
        session: &mut dyn Session,
        tenants: TenantMapping,
        (now, may_restore): (Instant, bool),
        changed: &mut HashSet<ConfigKey>,
    ) -> Result<(), SqlError> {
        let limit = self.next_page_size();
        let rows = session.read(self.statement, &[self.cursor.into(), limit.into()])?;
        let is_last = (rows.len() as u64) < limit;
        let (mut present, mut end) = (HashSet::new(), self.cursor);
        for mut row in rows {
            let (mark, _) = RowFingerprint::read(&mut row, tenants);
            present.insert(mark.id);
            end = mark.id;
            self.missing.remove(&mark.id);
            if !self.is_unchanged(&mark) {
                changed.extend(self.record_row(&mark));
                changed.extend(mark.key);
            }
        }
        let range = (Excluded(self.cursor), Included(if is_last { u64::MAX } else { end }));
        let ids = self.recorded.range(range).map(|(id, _)| *id);
        let vanished: Vec<u64> = ids.filter(|id| !present.contains(id)).collect();
        // A restore empties the table temporarily; clients must not see that as mass deletion.
        let is_suspect = (vanished.len() >= MASS_DELETION_ROWS && vanished.len() > present.len())
            || (may_restore && present.is_empty() && self.cursor == 0);
        for id in vanished {
            if !is_suspect || now - *self.missing.entry(id).or_insert(now) >= RESTORE_GRACE {
                changed.extend(self.forget_row(id));
            }
        }
        self.cursor = if is_last { 0 } else { end };
        self.is_urgent &= !is_last;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::Value;
    use crate::session::fake::FakeSession;
    use std::time::Duration;

    #[test]
    #[allow(clippy::disallowed_methods)] // Any instant will do.
    fn rows_that_vanish_without_history_expire_after_the_grace_period() {
        let (start, mut scan) = (Instant::now(), TableScan::new("config_info", ""));
        let mut changed_at = |elapsed: Duration, rows: usize| {
            let row = |id: u64| -> Vec<Value> {
                vec![id.into(), format!("c{id}").as_str().into(), "g".into(), "dev".into()]
            };
            let mut session = FakeSession((1..=rows as u64).map(row).collect());
            let (tenants, mut changed) = (TenantMapping { both: true }, HashSet::new());
            scan.scan_page(&mut session, tenants, (start + elapsed, false), &mut changed).unwrap();
            (changed.len(), scan.awaits_restore())
        };
        assert_eq!(changed_at(Duration::ZERO, MASS_DELETION_ROWS), (MASS_DELETION_ROWS, false));
        assert_eq!(changed_at(Duration::ZERO, 0), (0, true));
        assert_eq!(changed_at(Duration::from_secs(29), 0), (0, true));
        assert_eq!(changed_at(Duration::from_secs(30), 0), (MASS_DELETION_ROWS, false));
    }
}
