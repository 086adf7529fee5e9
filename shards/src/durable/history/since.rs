//! What the history says about the configs at an earlier time.
//!
//! Rows carry the clock of the node that proposed them, so their times are not strictly ordered.
//! A config's state at a time is therefore the one before its first row with a later time.

use super::{History, Operation, SEARCH_ROWS_MAX, is_listed_in_recent_changes};
use crate::config::details::Details;
use crate::config::entry::{Entry, Variant};
use crate::config::md5::Md5;
use crate::durable::query::{HistoryRow, RowsToRead};
use crate::key::ConfigKey;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum editors that are collected for one config, besides the one that the query names.
pub const EDITORS_MAX: usize = 16;

/// An earlier time, and the limits that may have deleted history since then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lookback {
    /// Unix milliseconds. A write at exactly this time belongs to the earlier state.
    pub since_ms: u64,
    /// Rows before this time are older than the retention.
    pub expired_before_ms: u64,
    /// Maximum rows per config.
    pub entries_max: u32,
}

/// One part of a search for the configs of a namespace that were written after a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrittenConfigs {
    pub keys: Vec<ConfigKey>,
    /// Where the search continues on this node; `None` at the end.
    pub next: Option<u32>,
    /// See [`History::deletions_unknown_before_ms`].
    pub deletions_unknown_before_ms: Option<u64>,
}

/// Selects the config and the time of a [`PastConfig`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastQuery {
    pub key: ConfigKey,
    pub lookback: Lookback,
    /// If set, all later rows are read, to find out whether this user or others edited the config.
    pub editor: Option<Box<str>>,
}

/// The state of a config at an earlier time. Gray releases are not part of it.
#[derive(Debug, Clone, PartialEq)]
pub enum PastState {
    /// The history does not reach that far.
    Unknown,
    /// The config has not been written since.
    Current,
    Absent,
    /// The version that this row stores. The content is not loaded.
    Stored(Box<HistoryRow>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct PastConfig {
    pub state: PastState,
    /// The config as it was when its history was looked up.
    pub entry: Option<Arc<Entry>>,
    /// The users who have changed its content or attributes since. Only collected if the query
    /// names an editor.
    pub editors: BTreeSet<Box<str>>,
}

impl History {
    /// If deletions after the time of `lookback` may have left the history, returns the time from
    /// which all of the namespace's deletions are known.
    pub fn deletions_unknown_before_ms(&self, namespace: &str, lookback: Lookback) -> Option<u64> {
        // Rows that were deleted in order are all older than the oldest remaining one.
        let expired_ms = lookback.expired_before_ms.min(self.oldest_ms().unwrap_or(u64::MAX));
        let in_order_ms = self.truncated_until_ms(lookback.expired_before_ms).unwrap_or(expired_ms);

        let unknown_ms = in_order_ms.max(self.horizon.lost_deletion_ms(namespace).unwrap_or(0));
        (unknown_ms > lookback.since_ms).then_some(unknown_ms)
    }

    /// Finds the user configs of a namespace whose newest row is after the time of `lookback`.
    /// One call visits a bounded number of configs, starting at position `from`.
    pub fn written_since(&self, namespace: &str, lookback: Lookback, from: u32) -> WrittenConfigs {
        let bound = self.chains.index_bound();
        let end = from.saturating_add(SEARCH_ROWS_MAX as u32).min(bound);

        let written = (from..end).filter_map(|index| self.chains.get(index)).filter(|chain| {
            is_listed_in_recent_changes(&chain.key, namespace)
                && chain.rows.back().is_some_and(|row| self.time_ms(*row) > lookback.since_ms)
        });
        WrittenConfigs {
            keys: written.map(|chain| chain.key.clone()).collect(),
            next: (end < bound).then_some(end),
            deletions_unknown_before_ms: self.deletions_unknown_before_ms(namespace, lookback),
        }
    }

    /// Selects the rows for a [`Replay`], oldest first: those after the time, preceded by the
    /// config's oldest row if that is earlier. While that row exists, no later edit is gone.
    pub fn rows_since(&self, query: &PastQuery, entry: Option<Arc<Entry>>) -> RowsToRead {
        let PastQuery { key, lookback, .. } = query;
        let chain = self.find_chain(key).map(|config| &self.chains[config]);
        let rows = chain.into_iter().flat_map(|chain| chain.rows.iter());

        let mut numbers = Vec::new();
        let mut is_later = false;
        for row in rows {
            is_later = is_later || self.time_ms(*row) > lookback.since_ms;
            if is_later || numbers.is_empty() {
                numbers.push(row.number());
            }
        }

        let may_lack_deletion = self.row_count(key) >= lookback.entries_max
            || self.deletions_unknown_before_ms(key.name().namespace, *lookback).is_some();
        RowsToRead { numbers, entry, may_lack_deletion, ..RowsToRead::default() }
    }
}

/// The attributes that users edit: all but the author and the data key, which follows the content.
pub fn editable_details(details: Details<'_>) -> Details<'_> {
    Details { encrypted_data_key: "", source_user: "", source_ip: "", ..details }
}

/// Derives a [`PastConfig`] from the rows that [`History::rows_since`] has selected.
#[derive(Debug)]
pub struct Replay<'a> {
    query: &'a PastQuery,
    selection: &'a RowsToRead,
    /// Whether the first row is at or before the time. `None` until it has been read.
    has_earlier_row: Option<bool>,
    state: Option<PastState>,
    /// The latest row. Only the version after it shows whether it was an edit.
    latest: Option<HistoryRow>,
    editors: BTreeSet<Box<str>>,
}

impl<'a> Replay<'a> {
    pub fn new(query: &'a PastQuery, selection: &'a RowsToRead) -> Self {
        let editors = BTreeSet::new();
        Self { query, selection, has_earlier_row: None, state: None, latest: None, editors }
    }

    /// Whether further rows cannot change the result.
    pub fn is_complete(&self) -> bool {
        self.state.is_some() && self.query.editor.is_none()
    }

    /// Adds the next newer row.
    pub fn push(&mut self, row: HistoryRow) {
        let is_earlier = self.has_earlier_row.is_none() && row.at_ms <= self.since_ms();
        self.has_earlier_row.get_or_insert(is_earlier);
        if is_earlier || row.gray.is_some() {
            return;
        }

        if self.state.is_none() {
            self.state = Some(match row.operation {
                Operation::Insert if self.was_absent() => PastState::Absent,
                Operation::Update | Operation::Delete if self.had_version(row.modified_ms) => {
                    PastState::Stored(Box::new(row.clone()))
                }
                _ => PastState::Unknown,
            });
        }
        self.record_edit(Some((row.md5, row.details.unpack())));
        self.latest = self.query.editor.is_some().then_some(row);
    }

    pub fn finish(mut self) -> PastConfig {
        let entry = self.selection.entry.clone();
        let formal: Option<&Variant> = entry.as_ref().and_then(|entry| entry.formal.as_ref());
        self.record_edit(formal.map(|formal| (formal.md5, formal.details())));

        let is_known = formal.map_or(self.was_absent(), |it| self.had_version(it.modified_ms));
        let unwritten = if is_known { PastState::Current } else { PastState::Unknown };
        PastConfig { state: self.state.unwrap_or(unwritten), entry, editors: self.editors }
    }

    fn since_ms(&self) -> u64 {
        self.query.lookback.since_ms
    }

    /// Whether the oldest known version, which was written at `modified_ms`, is that of the time.
    fn had_version(&self, modified_ms: u64) -> bool {
        self.has_earlier_row == Some(true) || modified_ms <= self.since_ms()
    }

    /// Whether a config that was absent before its later rows was absent at the time.
    fn was_absent(&self) -> bool {
        self.has_earlier_row == Some(true) || !self.selection.may_lack_deletion
    }

    /// Records the author of the latest row, unless it republished the same version.
    fn record_edit(&mut self, after: Option<(Md5, Details<'_>)>) {
        let Some(row) = self.latest.take() else { return };
        let before = (row.md5, editable_details(row.details.unpack()));
        let after = after.map(|(md5, details)| (md5, editable_details(details)));
        if row.operation == Operation::Update && after == Some(before) {
            return;
        }

        let is_named = self.query.editor.as_ref() == Some(&row.source_user);
        if is_named || self.editors.len() < EDITORS_MAX {
            self.editors.insert(row.source_user);
        }
    }
}
