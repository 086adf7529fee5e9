//! Range search in the name index, for filters whose matches are contiguous within each group.

use super::Filter;
use super::pattern::NameRange;
use crate::config::class::ENCODED_GROUP_PREFIXES;
use crate::config::names::NameIndex;
use crate::config::table::Tables;
use crate::key::{ConfigKey, ConfigName};
use std::ops::Range;
use std::sync::Arc;

#[derive(Debug)]
pub struct RangeSearch<'a> {
    names: Arc<NameIndex>,
    namespace: &'a str,
    data_id: NameRange<'a>,
    filter: &'a Filter,
    ranges: Vec<Range<usize>>,
    /// The part of the namespace's name index that has not been searched yet.
    rest: Range<usize>,
}

impl<'a> RangeSearch<'a> {
    /// Returns `None` if the filter tests more than names, or its matches have gaps in the index.
    pub fn new(filter: &'a Filter, tables: &Tables) -> Option<Self> {
        let Filter { namespace, data_id, group, .. } = filter;
        let has_gaps = filter.hidden.as_ref().is_some_and(|hidden| match group.name_range() {
            Some(NameRange::Exact(group)) => hidden.may_hide_in_group(group),
            _ => true,
        });
        if has_gaps || !filter.filters_only_by_name() {
            return None;
        }
        let data_id = data_id.name_range()?;
        let names = tables.config_names();
        let (ranges, rest) = (Vec::new(), names.namespace_range(namespace));
        let mut search = Self { names, namespace, data_id, filter, ranges, rest };
        match (group.name_range(), data_id) {
            (Some(NameRange::Exact(group)), _) => {
                search.rest = 0..0;
                if filter.matches_group(group.as_bytes()) {
                    search.add_group(group);
                }
            }
            (Some(NameRange::All), NameRange::All) => {
                let mut all = std::mem::take(&mut search.rest);
                for prefix in ENCODED_GROUP_PREFIXES.iter().filter(|_| filter.hides_ai_groups) {
                    let hidden = search.names.group_prefix_range(namespace, prefix);
                    if !hidden.is_empty() {
                        search.ranges.push(all.start..hidden.start);
                        all.start = hidden.end;
                    }
                }
                search.ranges.push(all);
            }
            _ => {}
        }
        Some(search)
    }

    fn add_group(&mut self, group: &str) {
        let (names, namespace) = (&self.names, self.namespace);
        let range = match self.data_id {
            NameRange::All => names.group_range(namespace, group),
            NameRange::Prefix(text) => names.data_id_range(namespace, group, text),
            NameRange::Exact(data_id) => {
                let start = names.data_id_range(namespace, group, data_id).start;
                let name = ConfigName { data_id, group, namespace };
                let found = names.get(start).is_some_and(|key| key.name() == name);
                start..start + usize::from(found)
            }
        };
        if !range.is_empty() {
            self.ranges.push(range);
        }
    }

    /// Searches up to `groups_max` groups (5 µs each at a million names). Returns true when done.
    pub fn search_groups(&mut self, groups_max: usize) -> bool {
        for _ in 0..groups_max {
            if self.rest.is_empty() {
                return true;
            }
            let Some(first) = self.names.get(self.rest.start) else { return true };
            let group = first.name().group;
            if self.filter.matches_group(group.as_bytes()) {
                self.add_group(group);
            }
            self.rest.start = self.names.group_range(self.namespace, group).end;
        }
        self.rest.is_empty()
    }

    pub fn match_count(&self) -> usize {
        self.ranges.iter().map(Range::len).sum()
    }

    /// One page of the matches, sorted by group and dataId.
    pub fn page(&self, start: usize, items: usize) -> Vec<ConfigKey> {
        let (mut left, mut page) = (start, Vec::new());
        for range in &self.ranges {
            let skipped = left.min(range.len());
            left -= skipped;
            let count = (range.len() - skipped).min(items - page.len());
            let mut scan = self.names.scan(range.start + skipped);
            for _ in 0..count {
                let Some(name) = scan.next_name() else { break };
                page.push(name.key());
            }
        }
        page
    }
}
