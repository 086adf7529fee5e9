//! Merges the nodes' records into a page of rows.
//!
//! Rows overlap in time, so a page cannot simply end at a record. All pages of one window of
//! records therefore read and group that whole window, and only its end can split a row. A reader
//! of all rows asks for large pages, which end with their window, so that each is read once.

use crate::filter::{DEPLOYMENT, KindSet};
use crate::grouping::{Group, group};
use crate::record::{Category, Kind, Record};
use crate::row::to_row;
use crate::snapshot::{Rank, WINDOW_RECORDS, Window};
use nacre_messages::timeline::{TimelineEvent, TimelineRequest};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

pub const DEFAULT_ROWS: usize = 100;
pub const ROWS_MAX: usize = 1_000;

/// Each node's address with its records.
pub type NodeRecords = Vec<(String, Vec<Record>)>;

/// Returns the first [`WINDOW_RECORDS`] records of all nodes, each once, in the order of reading.
pub fn merge(nodes: NodeRecords, window: Window) -> Vec<Record> {
    let mut merged = BTreeMap::new();
    for (node, records) in nodes {
        for record in records {
            match merged.entry(window.rank(record.position())) {
                Entry::Vacant(entry) => _ = entry.insert(Record { node: node.clone(), ..record }),
                // Each copy has the listeners of its own node.
                Entry::Occupied(entry) if record.kind.category() == Category::Config => {
                    let sum = &mut entry.into_mut().details;
                    let counts = sum.count.into_iter().chain(record.details.count);
                    sum.count = counts.reduce(u64::saturating_add);
                    sum.has_more_listeners &= record.details.has_more_listeners;
                }
                Entry::Occupied(_) => {}
            }
        }
    }
    merged.into_values().take(WINDOW_RECORDS).collect()
}

/// Groups records into rows, oldest first.
pub fn to_rows(mut records: Vec<Record>) -> Vec<TimelineEvent> {
    records.sort_by_key(Record::position);
    let mut groups = group(&records, true);
    groups.sort_by_key(|it| it.first().position());
    groups.iter().map(to_row).collect()
}

/// Where a page begins, and which rows it has.
#[derive(Debug, Clone, Copy)]
pub struct PageRequest {
    /// The records to request from each node.
    pub window: Window,
    first_row: Rank,
    /// Whether an earlier page has found that records follow the window.
    has_next_window: bool,
    rows_max: usize,
    /// The kinds that were requested for themselves, and not only as the steps of deployments.
    kinds: KindSet,
    merge_requests: bool,
}

impl PageRequest {
    /// Fails with a text for the user if the cursor, a kind or the limit is invalid.
    pub fn new(request: &TimelineRequest) -> Result<Self, String> {
        let rows_max = request.limit.unwrap_or(DEFAULT_ROWS);
        if !(1..=ROWS_MAX).contains(&rows_max) {
            return Err(format!("invalid page size {rows_max}: expected 1 to {ROWS_MAX}"));
        }

        let names = request.kinds.iter().map(String::as_str).filter(|it| *it != DEPLOYMENT);
        let gap = (!request.kinds.is_empty()).then_some(Kind::Gap.name());
        let kinds = KindSet::parse(&Vec::from_iter(names.chain(gap)))?;
        let window = Window::all(request.oldest_first);
        let first = Self {
            window,
            first_row: window.from,
            has_next_window: false,
            rows_max: if request.large_pages { WINDOW_RECORDS } else { rows_max },
            kinds,
            merge_requests: request.merge_requests,
        };

        match request.cursor.as_str() {
            "" => Ok(first),
            cursor => first.at_cursor(cursor).ok_or_else(|| {
                "invalid cursor: expected the value from a previous response".to_owned()
            }),
        }
    }

    fn at_cursor(self, cursor: &str) -> Option<Self> {
        let mut numbers = cursor.split('-').map(|digits| u64::from_str_radix(digits, 16).ok());
        let mut pair = || numbers.next()?.zip(numbers.next()?);

        let (oldest_first, has_next_window) = pair()?;
        let window = Window { oldest_first: oldest_first != 0, from: pair()?, to: pair()? };
        let page =
            Self { window, first_row: pair()?, has_next_window: has_next_window != 0, ..self };
        (window.oldest_first == self.window.oldest_first).then_some(page)
    }

    fn to_cursor(self) -> String {
        let flags = (self.window.oldest_first.into(), self.has_next_window.into());
        let pairs = [flags, self.window.from, self.window.to, self.first_row];
        pairs.map(|(first, second)| format!("{first:x}-{second:x}")).join("-")
    }

    /// Returns the rows, and the cursor of the next page.
    pub fn build(self, nodes: NodeRecords) -> (Vec<TimelineEvent>, Option<String>) {
        let rank = |record: &Record| self.window.rank(record.position());
        let mut records = merge(nodes, self.window);
        let is_full = records.len() == WINDOW_RECORDS;
        if is_full {
            records.truncate(longest_pause(&records));
        }

        let has_next_window = self.has_next_window || is_full;
        let from = records.first().map_or(self.window.from, rank);
        let to = records.last().map_or(self.window.to, rank);
        records.sort_by_key(Record::position);

        let mut groups = group(&records, self.merge_requests);
        let is_wanted = |it: &Group<'_>| {
            it.is_deployment
                || self.kinds.contains(it.first().kind)
                || it.request.is_some_and(|request| self.kinds.contains(request.kind))
        };
        groups.retain(|it| is_wanted(it) && rank(it.first()) >= self.first_row);
        groups.sort_by_key(|it| rank(it.first()));

        let next = match groups.get(self.rows_max) {
            Some(group) => {
                let window = Window { from, to, ..self.window };
                Some(Self { window, first_row: rank(group.first()), has_next_window, ..self })
            }
            None => successor(to).filter(|_| has_next_window).map(|from| {
                let window = Window { from, ..Window::all(self.window.oldest_first) };
                Self { window, has_next_window: false, ..self }
            }),
        };
        (groups.iter().take(self.rows_max).map(to_row).collect(), next.map(Self::to_cursor))
    }
}

/// The index in the second half at which a cut is least likely to split a row.
fn longest_pause(records: &[Record]) -> usize {
    let pause_ms = |at: &usize| records[*at].time.abs_diff(records[at - 1].time);
    (records.len() / 2..records.len()).max_by_key(pause_ms).unwrap_or(records.len())
}

fn successor((time, id): Rank) -> Option<Rank> {
    let (id, has_wrapped) = id.overflowing_add(1);
    Some((time.checked_add(has_wrapped.into())?, id))
}
