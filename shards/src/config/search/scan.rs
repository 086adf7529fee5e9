//! Incremental scan of the sorted config names, for filters that do not match one contiguous range.

use super::Filter;
use super::pattern::NameRange;
use crate::config::names::NameIndex;
use crate::config::table::Tables;
use crate::key::ConfigKey;
use std::ops::Range;
use std::sync::Arc;

/// A scan of the config names in a namespace, or in one group if the filter fixes the group.
#[derive(Debug)]
pub struct NameScan<'a> {
    names: Arc<NameIndex>,
    filter: &'a Filter,
    remaining: Range<usize>,
    total: usize,
    /// If there are at most this many matches, all of them are returned.
    all_max: usize,
    all: Vec<ConfigKey>,
    /// If there are more than `all_max` matches, only those in this range are returned.
    page: Range<usize>,
    page_keys: Vec<ConfigKey>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ScanResult {
    /// All matches, sorted by group and dataId.
    All(Vec<ConfigKey>),
    /// Too many matches to return them all: only the requested page, sorted by group and dataId.
    Page(Vec<ConfigKey>),
}

impl<'a> NameScan<'a> {
    /// Creates a scan that returns all matches if there are at most `all_max`, and otherwise the
    /// range `page` of them. Returns `None` if the filter also tests fields other than the name.
    pub fn new(
        filter: &'a Filter,
        tables: &Tables,
        all_max: usize,
        page: Range<usize>,
    ) -> Option<Self> {
        if !filter.filters_only_by_name() {
            return None;
        }
        let names = tables.config_names();
        let remaining = match filter.group.name_range() {
            Some(NameRange::Exact(group)) => {
                names.data_id_range(&filter.namespace, group, filter.data_id.literal_prefix())
            }
            _ => names.namespace_range(&filter.namespace),
        };
        let (all, page_keys) = (Vec::new(), Vec::new());
        Some(Self { names, filter, remaining, total: 0, all_max, all, page, page_keys })
    }

    /// Checks up to `names_max` names (about 50 ns each). Returns true if the scan is complete.
    pub fn scan_names(&mut self, names_max: usize) -> bool {
        let mut scan = self.names.scan(self.remaining.start);
        let mut group_matches = false;
        for _ in 0..names_max.min(self.remaining.len()) {
            let Some(name) = scan.next_name() else { break };
            self.remaining.start += 1;
            if !name.is_same_group() {
                group_matches = self.filter.matches_group(name.group());
            }
            if !group_matches
                || !self.filter.data_id.matches_bytes(name.data_id())
                || self.filter.is_hidden(name.group(), name.data_id())
            {
                continue;
            }
            if self.total < self.all_max {
                self.all.push(name.key());
            }
            if self.page.contains(&self.total) {
                self.page_keys.push(name.key());
            }
            self.total += 1;
        }
        self.remaining.is_empty()
    }

    pub fn total_matches(&self) -> usize {
        self.total
    }

    pub fn into_result(self) -> ScanResult {
        match self.total <= self.all_max {
            true => ScanResult::All(self.all),
            false => ScanResult::Page(self.page_keys),
        }
    }
}
