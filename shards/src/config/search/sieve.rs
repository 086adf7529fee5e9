//! Search in the sorted names, for filters whose matches are not contiguous: every name is checked,
//! in bounded steps.

use super::Filter;
use super::pattern::NameRange;
use crate::config::names::Names;
use crate::config::table::Tables;
use crate::key::ConfigKey;
use std::ops::Range;
use std::sync::Arc;

/// A scan of all names in a namespace, or in a group if the filter names one exactly.
#[derive(Debug)]
pub struct NameScan<'a> {
    names: Arc<Names>,
    filter: &'a Filter,
    left: Range<usize>,
    total: usize,
    /// If there are at most this many matches, all of them are returned.
    all_max: usize,
    all: Vec<ConfigKey>,
    /// If there are more matches, only those in this range are returned.
    page: Range<usize>,
    of_page: Vec<ConfigKey>,
}

/// The result of a [`NameScan`].
#[derive(Debug, PartialEq, Eq)]
pub enum ScanResult {
    /// All matches, sorted by group and dataId.
    All(Vec<ConfigKey>),
    /// Too many matches to return them all: only the requested page, sorted by group and dataId.
    Page(Vec<ConfigKey>),
}

impl<'a> NameScan<'a> {
    /// Finds all matches if there are at most `all_max`, else those in the range `page`. `None`:
    /// the filter compares more than names.
    pub fn of(
        filter: &'a Filter,
        tables: &Tables,
        all_max: usize,
        page: Range<usize>,
    ) -> Option<Self> {
        if !filter.is_of_names() {
            return None;
        }
        let names = tables.names();
        let left = match filter.group.stretch() {
            Some(NameRange::One(group)) => {
                names.beginning(&filter.namespace, group, filter.data_id.beginning())
            }
            _ => names.of_namespace(&filter.namespace),
        };
        let (all, of_page) = (Vec::new(), Vec::new());
        Some(Self { names, filter, left, total: 0, all_max, all, page, of_page })
    }

    /// Checks at most `names_max` names, some 50 ns each. Returns false if there are more.
    pub fn step(&mut self, names_max: usize) -> bool {
        let mut scan = self.names.scan(self.left.start);
        let mut is_of_group = false;
        for _ in 0..names_max.min(self.left.len()) {
            let Some(name) = scan.step() else { break };
            self.left.start += 1;
            if !name.is_alike() {
                is_of_group = self.filter.matches_group(name.group());
            }
            if !is_of_group
                || !self.filter.data_id.matches_bytes(name.data_id())
                || self.filter.hides(name.group(), name.data_id())
            {
                continue;
            }
            if self.total < self.all_max {
                self.all.push(name.key());
            }
            if self.page.contains(&self.total) {
                self.of_page.push(name.key());
            }
            self.total += 1;
        }
        self.left.is_empty()
    }

    /// Number of matches so far.
    pub fn total(&self) -> usize {
        self.total
    }

    /// The requested matches.
    pub fn found(self) -> ScanResult {
        match self.total <= self.all_max {
            true => ScanResult::All(self.all),
            false => ScanResult::Page(self.of_page),
        }
    }
}
