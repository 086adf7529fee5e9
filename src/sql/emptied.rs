//! Decides whether an emptied `users`, `roles` or `permissions` table means a restore from backup.
//!
//! Mistaking a restore for a deletion revokes every user and removes their instances. Mistaking a
//! deletion for a restore delays a revocation. So a restore needs evidence: a table was missing or
//! recreated, or the administrator, which no API deletes, is gone.

use super::limits::{CHECK_INTERVAL, RESTORE_GRACE};
use super::session::{Row, Session, SqlError};
use super::statements as sql;
use nacre_shards::durable::stored::StoredRow;
use std::time::Instant;

/// Whether each account table has rows, and whether an administrator exists.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AccountTableState {
    users: bool,
    roles: bool,
    permissions: bool,
    administrator: bool,
}

impl AccountTableState {
    pub fn new<'a>(rows: impl Iterator<Item = &'a StoredRow>) -> Self {
        let mut occupancy = Self::default();
        for row in rows {
            match row {
                StoredRow::User { user: Some(user), .. } => {
                    occupancy.users = true;
                    occupancy.roles |= !user.roles.is_empty();
                    occupancy.administrator |= user.is_administrator();
                }
                StoredRow::Role { .. } => occupancy.permissions = true,
                _ => {}
            }
        }
        occupancy
    }

    fn has_lost_table(self, before: Self) -> bool {
        (before.users && !self.users)
            || (before.roles && !self.roles)
            || (before.permissions && !self.permissions)
    }
}

/// Tracks the grace period during which the rows of emptied account tables are still served.
#[derive(Debug, Default)]
pub struct RestoreDetector {
    /// The incarnations of the served tables (IDs that change on re-creation), and their read time.
    incarnations: Option<(Vec<u64>, Instant)>,
    /// While a database restore is suspected: the account tables' state, and since when.
    suspected_restore: Option<(AccountTableState, Instant)>,
}

impl RestoreDetector {
    pub fn awaits_restore(&self) -> bool {
        self.suspected_restore.is_some()
    }

    /// Call this before reading the account rows; [`RestoreDetector::should_serve_old_rows`] needs
    /// it.
    pub fn read_incarnations_if_due(
        &self,
        session: &mut dyn Session,
        now: Instant,
    ) -> Result<Option<Vec<u64>>, SqlError> {
        let is_due = self.incarnations.as_ref().is_none_or(|(_, at)| now - *at >= CHECK_INTERVAL);
        is_due.then(|| read_table_incarnations(session)).transpose()
    }

    /// Whether to keep serving the old account rows although the tables are now in the state
    /// `current`. `may_restore` is true if there is other evidence of a database restore.
    pub fn should_serve_old_rows(
        &mut self,
        session: &mut dyn Session,
        (served, current): (AccountTableState, AccountTableState),
        probed: Option<Vec<u64>>,
        (now, may_restore): (Instant, bool),
    ) -> Result<bool, SqlError> {
        let is_suspect = current.has_lost_table(served)
            && (may_restore
                || self.awaits_restore()
                || (served.administrator && !current.roles)
                || self.were_recreated(session)?);
        if is_suspect {
            // A restore empties the tables one by one, so each change restarts the grace period.
            let since = self
                .suspected_restore
                .filter(|(state, _)| *state == current)
                .map_or(now, |it| it.1);
            self.suspected_restore = Some((current, since));
            if now - since < RESTORE_GRACE {
                return Ok(true);
            }
        }
        self.suspected_restore = None;
        if let Some(probed) = probed {
            self.incarnations = Some((probed, now));
        }
        Ok(false)
    }

    /// Whether the account tables were recreated; true if the server reports no incarnations.
    fn were_recreated(&self, session: &mut dyn Session) -> Result<bool, SqlError> {
        let current = read_table_incarnations(session)?;
        let is_unknown = current.is_empty() || current.contains(&0);
        Ok(is_unknown
            || self.incarnations.as_ref().is_none_or(|(previous, _)| *previous != current))
    }
}

/// Reads the incarnations of the account tables; empty if the server rejects the query.
fn read_table_incarnations(session: &mut dyn Session) -> Result<Vec<u64>, SqlError> {
    match session.read(sql::ACCOUNT_TABLES, &[]) {
        Ok(mut rows) => Ok(rows.iter_mut().map(Row::next_number).collect()),
        Err(SqlError::Rejected(_) | SqlError::Setup(_)) => Ok(Vec::new()),
        Err(failure) => Err(failure),
    }
}
