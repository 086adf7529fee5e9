//! Searches for configs (`http-api.md` 2.1, 7.2).
//!
//! If a filter compares names only, any core can search the sorted names: [`RangeSearch`] if the
//! matches are contiguous, [`NameScan`] if not. All other filters need a [`FullScan`] of the
//! tables, which runs on a background thread.

use crate::auth::private::HiddenItems;
use crate::config::class::is_encoded_group;
use crate::config::entry::Entry;
use crate::config::table::Tables;
use crate::key::SLOTS;
use nacre_proto::list;
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::sync::Arc;

mod pattern;
mod ranges;
mod scan;

pub use pattern::Pattern;
pub use ranges::RangeSearch;
pub use scan::{NameScan, ScanResult};

/// Search criteria. An empty criterion matches any config.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// Never blank: `public` for the default namespace.
    pub namespace: String,
    pub data_id: Pattern,
    pub group: Pattern,
    pub app_name: Pattern,
    /// The config must have at least one of these tags.
    pub tags: Vec<Pattern>,
    /// The config must have one of these types.
    pub types: Vec<String>,
    pub content: Pattern,
    /// The row IDs to match; an empty list matches any.
    pub ids: Vec<u64>,
    /// Whether to exclude the groups whose names encode an AI resource.
    pub hides_ai_groups: bool,
    pub hidden: Option<HiddenItems>,
}

impl Filter {
    #[must_use]
    pub fn ignoring_case(self) -> Self {
        Self {
            data_id: self.data_id.ignoring_case(),
            group: self.group.ignoring_case(),
            app_name: self.app_name.ignoring_case(),
            tags: self.tags.iter().map(Pattern::ignoring_case).collect(),
            content: self.content.ignoring_case(),
            ..self
        }
    }

    fn matches_group(&self, group: &[u8]) -> bool {
        self.group.matches_bytes(group) && !(self.hides_ai_groups && is_encoded_group(group))
    }

    fn is_hidden(&self, group: &[u8], data_id: &[u8]) -> bool {
        let text = |bytes| str::from_utf8(bytes).unwrap_or_default();
        self.hidden.as_ref().is_some_and(|hidden| hidden.has_config(text(group), text(data_id)))
    }

    fn filters_only_by_name(&self) -> bool {
        let Self { app_name, tags, types, content, ids, .. } = self;
        let by_details = !app_name.matches_all() || !tags.is_empty() || !types.is_empty();
        !by_details && content.matches_all() && ids.is_empty()
    }

    /// Whether the entry's formal variant matches. The costly content comparison comes last.
    pub fn matches(&self, entry: &Entry) -> bool {
        let Some(formal) = &entry.formal else { return false };
        let name = entry.key.name();
        let name_matches = name.namespace == self.namespace
            && self.data_id.matches(name.data_id)
            && self.matches_group(name.group.as_bytes())
            && !self.is_hidden(name.group.as_bytes(), name.data_id.as_bytes());
        if !name_matches || !(self.ids.is_empty() || self.ids.contains(&formal.id)) {
            return false;
        }
        let details = formal.details();
        let tagged = |tag: &Pattern| list::entries(details.tags).any(|stored| tag.matches(stored));
        self.app_name.matches(details.app_name)
            && (self.types.is_empty() || self.types.iter().any(|kind| kind == details.config_type))
            && (self.tags.is_empty() || self.tags.iter().any(tagged))
            && (self.content.matches_all() || self.content.matches(&formal.content()))
    }
}

#[derive(Debug)]
pub struct FullScan {
    limit: usize,
    total: usize,
    /// Max-heap of the `limit` matches with the lowest row ids.
    matches: BinaryHeap<MatchByRowId>,
}

#[derive(Debug)]
struct MatchByRowId(u64, Arc<Entry>);

impl PartialEq for MatchByRowId {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Eq for MatchByRowId {}

impl Ord for MatchByRowId {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

impl PartialOrd for MatchByRowId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl FullScan {
    /// Scans every config and keeps the `keep` matches with the lowest row ids. Takes about 0.7 µs
    /// per config plus 0.7 µs per KiB of compared content, so it must run on a background thread.
    pub fn run(tables: &Tables, keep: usize, matches: impl Fn(&Entry) -> bool) -> Self {
        let mut scan = Self { limit: keep, total: 0, matches: BinaryHeap::new() };
        for slot in 0..SLOTS {
            // Load one slot at a time; the writer may replace slots during the scan.
            let slot = tables.slot(slot);
            slot.entries().iter().filter(|entry| matches(entry)).for_each(|entry| scan.add(entry));
        }
        scan
    }

    fn add(&mut self, entry: &Arc<Entry>) {
        self.total += 1;
        let row = entry.formal.as_ref().map_or(0, |formal| formal.id);
        if self.matches.len() < self.limit {
            self.matches.push(MatchByRowId(row, entry.clone()));
        } else if let Some(mut last) = self.matches.peek_mut()
            && row < last.0
        {
            *last = MatchByRowId(row, entry.clone());
        }
    }

    /// The total number of matches, including those beyond the result limit.
    pub fn total(&self) -> usize {
        self.total
    }

    /// Returns the matches within the limit, ordered by row ID, which is their creation order.
    pub fn into_matches(self) -> Vec<Arc<Entry>> {
        self.matches.into_sorted_vec().into_iter().map(|MatchByRowId(_, entry)| entry).collect()
    }
}

#[cfg(test)]
mod tests;
