//! Queries one node's files. A query holds one segment in memory at a time.

use crate::action::CHANGE_COMPLETED;
use crate::charts::{Buckets, Counts, Levels};
use crate::filter::{Filter, KindSet};
use crate::members::{MemberTimelines, TimelineId};
use crate::record::{Kind, Position, Record, RecordView, Scope, as_text};
use crate::segment::{Directory, ReadBuffer, Segment};
use crate::stream::Stream;
use ahash::AHashMap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most records that a node returns, and that are grouped together.
pub const WINDOW_RECORDS: usize = 5_000;

/// The most decisions of [`Access`] that a query caches.
const DECISIONS_MAX: usize = 100_000;

const HOUR_MS: u64 = 3_600_000;

/// Decides whether the reader may see a scope and name; `None` permits everything.
pub type Access<'a> = Option<&'a dyn Fn(Scope, [&str; 3]) -> bool>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GapCause {
    Overload,
    Disk,
    Damaged,
    SizeLimit,
    NodeReplaced,
    NodeRemoved,
}

impl GapCause {
    fn name(self) -> &'static str {
        match self {
            Self::Overload => "overload",
            Self::Disk => "disk",
            Self::Damaged => "damaged",
            Self::SizeLimit => "size-limit",
            Self::NodeReplaced => "node-replaced",
            Self::NodeRemoved => "node-removed",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Gap {
    pub cause: GapCause,
    /// `None` if all streams are affected.
    pub stream: Option<Stream>,
    pub from_ms: u64,
    pub to_ms: u64,
    pub count: Option<u64>,
}

impl Gap {
    /// Returns the part of the gap that affects a query.
    fn within(&self, filter: &Filter) -> Option<Self> {
        let from_ms = self.from_ms.max(filter.since);
        let to_ms = self.to_ms.min(filter.until.checked_sub(1)?);
        let is_relevant = self.stream.is_none_or(|it| it.may_hold(filter.kinds));
        (is_relevant && from_ms <= to_ms).then_some(Self { from_ms, to_ms, ..*self })
    }

    fn to_record(&self, node: &str) -> Record {
        let mut record = Record::for_node(self.from_ms, Kind::Gap, node);
        let details = &mut record.details;
        details.cause = self.cause.name().to_owned();
        details.text = self.stream.map_or("", Stream::name).to_owned();
        details.duration_ms = Some(self.to_ms - self.from_ms);
        details.count = self.count;

        record.derive_id(u64::from(crc32c::crc32c(node.as_bytes())) + self.cause as u64);
        record
    }
}

impl MemberTimelines {
    /// Returns the gaps that affect a query. No node has events before `recorded_since`.
    pub fn gaps(&self, filter: &Filter, window: Window, recorded_since: u64) -> Vec<Record> {
        // The start of the retention moves, but a gap should keep its position between two pages.
        let since = filter.since.max(recorded_since - recorded_since % HOUR_MS);
        let filter = Filter { since, ..filter.clone() };

        let gaps =
            self.lost.iter().filter_map(|it| Some(it.gap.within(&filter)?.to_record(&it.node)));
        gaps.filter(|it| window.contains(it.position())).collect()
    }
}

/// A position, transformed so that it increases in the order of reading.
pub type Rank = (u64, u64);

/// A range of positions, which is read from one of its ends.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Window {
    pub oldest_first: bool,
    /// The inclusive bounds.
    pub from: Rank,
    pub to: Rank,
}

impl Window {
    pub fn all(oldest_first: bool) -> Self {
        Self { oldest_first, from: (0, 0), to: (u64::MAX, u64::MAX) }
    }

    pub(crate) fn rank(&self, (time, id): Position) -> Rank {
        if self.oldest_first { (time, id) } else { (!time, !id) }
    }

    fn contains(&self, position: Position) -> bool {
        (self.from..=self.to).contains(&self.rank(position))
    }

    fn ranks_of(&self, segment: &Segment) -> (Rank, Rank) {
        let first = self.rank((segment.first_ms, 0));
        let last = self.rank((segment.last_ms, u64::MAX));
        (first.min(last), first.max(last))
    }
}

/// The store at one moment. Its methods block.
#[derive(Debug)]
pub struct Snapshot {
    pub(crate) directory: Directory,
    pub(crate) segments: Vec<Segment>,
    pub(crate) gaps: Vec<Gap>,
    /// Earlier records have expired.
    pub(crate) cutoff_ms: u64,
    pub recorded_since: u64,
    pub id: TimelineId,
    pub(crate) before_segment: fn(),
}

impl Snapshot {
    /// Calls `pause` before each segment that a query reads.
    #[must_use]
    pub fn with_pauses(self, pause: fn()) -> Self {
        Self { before_segment: pause, ..self }
    }

    /// Returns the first [`WINDOW_RECORDS`] matching records. `node` is named in the gaps.
    pub fn select(
        &self,
        filter: &Filter,
        window: Window,
        access: Access<'_>,
        node: &str,
    ) -> Vec<Record> {
        let mut segments = Vec::from_iter(&self.segments);
        segments.retain(|it| window.ranks_of(it).1 >= window.from);
        segments.sort_by_key(|it| window.ranks_of(it));

        let mut scan = Scan::new(self, filter, access);
        let mut buffer = ReadBuffer::default();
        let mut found = Selection { window, records: BTreeMap::new() };
        for segment in segments {
            if window.ranks_of(segment).0 > found.window.to {
                break;
            }

            let mut matches = Vec::new();
            scan.visit(segment, &mut buffer, |record| {
                if found.window.contains((record.time, record.id)) {
                    matches.push(record);
                }
            });
            matches.sort_by_key(|it| window.rank((it.time, it.id)));
            for view in matches {
                found.offer((view.time, view.id), || {
                    let mut record = view.to_record();
                    let listeners = std::mem::take(&mut record.details.listeners);
                    record.details.has_more_listeners &= !filter.has_listener(&listeners);
                    record
                });
            }
        }

        for gap in scan.gaps.iter().filter(|_| filter.kinds.contains(Kind::Gap)) {
            let record = gap.to_record(node);
            found.offer(record.position(), || record);
        }
        found.records.into_values().collect()
    }

    /// Counts the matching records in each bucket.
    pub fn count(&self, filter: &Filter, buckets: Buckets, access: Access<'_>) -> Counts {
        let mut counts = Counts::new(buckets);
        let gaps = self.visit_all(filter, access, |record| {
            let is_hidden = record.kind == Kind::OperatorAction
                && record.details().operation == CHANGE_COMPLETED;
            if !is_hidden && let Some(bucket) = buckets.find(record.time) {
                counts.add(bucket, record.kind.category(), record.is_shared);
            }
        });

        for gap in gaps {
            counts.add_gap(buckets, gap.from_ms, gap.to_ms);
        }
        counts
    }

    /// Summarizes the available instances of the filter's service before, in and after the buckets.
    pub fn levels(&self, filter: &Filter, buckets: Buckets, access: Access<'_>) -> Levels {
        let kinds = KindSet::of(&[Kind::Availability]);
        let filter = Filter { since: 0, until: u64::MAX, kinds, ..filter.clone() };
        let mut levels = Levels::new(buckets);
        let gaps = self.visit_all(&filter, access, |record| {
            let details = record.details();
            levels.add(buckets, record.time, details.previous, details.total.unwrap_or(0));
        });

        // The cores report a service's latest count even while they drop single changes.
        let is_relevant =
            |gap: &&Gap| gap.cause != GapCause::Overload && gap.stream != Some(Stream::Frequent);
        let unknown = gaps.iter().filter(is_relevant).map(|gap| (gap.from_ms, gap.to_ms));
        for (from_ms, to_ms) in unknown.chain([(0, self.recorded_since)]) {
            buckets.overlapping(from_ms, to_ms).for_each(|bucket| levels.mark_unknown(bucket));
        }
        levels
    }

    fn visit_all(
        &self,
        filter: &Filter,
        access: Access<'_>,
        mut on_match: impl FnMut(RecordView<'_>),
    ) -> Vec<Gap> {
        let mut scan = Scan::new(self, filter, access);
        let mut buffer = ReadBuffer::default();
        for segment in &self.segments {
            scan.visit(segment, &mut buffer, &mut on_match);
        }
        scan.gaps
    }
}

/// The first records so far. Once it is full, its window ends at the last of them.
struct Selection {
    window: Window,
    records: BTreeMap<Rank, Record>,
}

impl Selection {
    fn offer(&mut self, position: Position, record: impl FnOnce() -> Record) {
        let rank = self.window.rank(position);
        if self.window.contains(position) {
            self.records.entry(rank).or_insert_with(record);
        }
        if self.records.len() > WINDOW_RECORDS {
            self.records.pop_last();
            self.window.to = self.records.last_key_value().map_or(rank, |(last, _)| *last);
        }
    }
}

struct Scan<'a> {
    snapshot: &'a Snapshot,
    filter: Filter,
    access: Access<'a>,
    decisions: AHashMap<Box<[u8]>, bool>,
    gaps: Vec<Gap>,
}

impl<'a> Scan<'a> {
    fn new(snapshot: &'a Snapshot, filter: &Filter, access: Access<'a>) -> Self {
        // Gaps are not cut at the moving end of the retention, so that they keep their positions.
        let gaps = snapshot.gaps.iter().filter_map(|gap| gap.within(filter)).collect();
        let filter = Filter { since: filter.since.max(snapshot.cutoff_ms), ..filter.clone() };
        Self { snapshot, filter, access, decisions: AHashMap::new(), gaps }
    }

    fn visit<'b>(
        &mut self,
        segment: &Segment,
        buffer: &'b mut ReadBuffer,
        mut on_match: impl FnMut(RecordView<'b>),
    ) {
        if !self.may_match(segment) {
            return;
        }

        (self.snapshot.before_segment)();
        let is_whole = self.snapshot.directory.read(segment, buffer);
        let mut rest = &buffer.records[..];
        let mut from_ms = segment.first_ms;
        let is_on_call = self.access.is_some_and(|access| access(Scope::OnCall, [""; 3]));
        while let Some(mut record) = RecordView::take(&mut rest) {
            from_ms = record.time;
            if is_on_call {
                record.hide_version();
            }

            if self.filter.matches(&record) && self.may_read(&record) {
                on_match(record);
            }
        }

        if !is_whole || !rest.is_empty() {
            let stream = Some(segment.stream);
            let to_ms = segment.last_ms;
            let gap = Gap { cause: GapCause::Damaged, stream, from_ms, to_ms, count: None };
            self.gaps.extend(gap.within(&self.filter));
        }
    }

    fn may_match(&self, segment: &Segment) -> bool {
        let (filter, directory) = (&self.filter, &self.snapshot.directory);
        segment.last_ms >= filter.since
            && segment.first_ms < filter.until
            && segment.stream.may_hold(filter.kinds)
            && directory.read_index(segment).is_none_or(|(_, index)| index.may_match(filter))
    }

    fn may_read(&mut self, record: &RecordView<'_>) -> bool {
        let Some(access) = self.access else { return true };
        let is_own = !record.user.is_empty() && record.user == self.filter.reader.as_bytes();
        if record.kind == Kind::OperatorAction
            && is_own
            && access(Scope::OnCall, record.name.map(as_text))
        {
            return true;
        }

        if let Some(decision) = self.decisions.get(record.subject) {
            return *decision;
        }

        let decision = access(record.scope, record.name.map(as_text));
        if self.decisions.len() < DECISIONS_MAX {
            self.decisions.insert(record.subject.into(), decision);
        }
        decision
    }
}
