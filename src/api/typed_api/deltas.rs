//! Deltas of a service's instance list.
//!
//! A core has one log for each filter in use. Each change is compared and encoded once, and all
//! subscribers at the same revision share one message. A subscriber that lags gets the steps that
//! it has missed merged into one delta, or the full list if they were dropped.

use super::lists::to_proto;
use ahash::RandomState;
use bytes::Bytes;
use nacre_proto::client::Instance as Listed;
use nacre_proto::standard::Message;
use nacre_proto::typed::naming::{Address, Delta, Instance, SubscribeResponse};
use nacre_proto::typed::write_field_prefix;
use nacre_runtime::heap;
use nacre_shards::naming::view::{Filter, View};
use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::rc::{Rc, Weak};
use std::sync::Arc;

/// A delta log may be as large as the service's instance list, clamped to these bounds. Sizes are
/// measured in JSON, which is larger than the log's own encoding.
const LOG_BYTES_MIN: usize = 16 << 10;
const LOG_BYTES_MAX: usize = 4 << 20;

const STEP_OVERHEAD_BYTES: usize = 64;

const DELTA_FIELD: u32 = 3;

#[derive(Default)]
pub struct DeltaLogs(RefCell<HashMap<Filter, Rc<RefCell<DeltaLog>>, RandomState>>);

struct DeltaLog {
    /// The service's instances after the last logged delta. `end` is the position of this view.
    view: Arc<View>,
    end: Rc<DeltaPosition>,
    /// The deltas between consecutive logged revisions, oldest first.
    steps: VecDeque<DeltaStep>,
    bytes: usize,
}

/// A revision that subscribers have received. Deltas before the oldest such revision are dropped.
pub struct DeltaPosition {
    revision: u64,
    /// The cached delta message that starts at this position, and the revision that it leads to.
    message: RefCell<Option<(u64, Bytes)>>,
}

struct DeltaStep {
    base: Weak<DeltaPosition>,
    changes: Vec<AddressChange>,
    bytes: usize,
}

/// The new state of the instance at one address.
struct AddressChange {
    /// An `Address` message, encoded as protobuf.
    address: Vec<u8>,
    /// An encoded `Delta` with only this change. Concatenating such encodings merges the deltas.
    delta: Vec<u8>,
}

/// One stream's handle to a delta log. The log is removed when its last subscriber is dropped.
pub struct DeltaSubscriber<'a> {
    logs: &'a DeltaLogs,
    filter: &'a Filter,
    log: Option<Rc<RefCell<DeltaLog>>>,
}

impl DeltaLogs {
    pub fn subscribe<'a>(&'a self, filter: &'a Filter) -> DeltaSubscriber<'a> {
        DeltaSubscriber { logs: self, filter, log: None }
    }
}

impl DeltaSubscriber<'_> {
    /// Returns the position of `view`, which must be the service's latest view, and the delta
    /// response from `base` to that position. Without a delta, the subscriber needs the full list.
    pub fn advance(
        &mut self,
        base: Option<&Rc<DeltaPosition>>,
        view: &Arc<View>,
    ) -> (Rc<DeltaPosition>, Option<Bytes>) {
        let log = self.log.get_or_insert_with(|| {
            let mut logs = self.logs.0.borrow_mut();
            let new_log = || Rc::new(RefCell::new(DeltaLog::new(Arc::clone(view))));
            Rc::clone(logs.entry(self.filter.clone()).or_insert_with(new_log))
        });
        let mut log = log.borrow_mut();
        debug_assert!(view.revision >= log.view.revision);
        if view.revision != log.view.revision {
            log.append(view, self.filter);
        }
        (Rc::clone(&log.end), base.and_then(|base| log.delta_message(base)))
    }
}

impl Drop for DeltaSubscriber<'_> {
    fn drop(&mut self) {
        // A count of 2 means that only this subscriber and `self.logs` still hold the delta log.
        if self.log.as_ref().is_some_and(|log| Rc::strong_count(log) == 2) {
            self.logs.0.borrow_mut().remove(self.filter);
        }
    }
}

impl DeltaPosition {
    fn new(revision: u64) -> Rc<Self> {
        Rc::new(Self { revision, message: RefCell::default() })
    }
}

impl DeltaLog {
    fn new(view: Arc<View>) -> Self {
        Self { end: DeltaPosition::new(view.revision), view, steps: VecDeque::new(), bytes: 0 }
    }

    fn append(&mut self, view: &Arc<View>, filter: &Filter) {
        let bytes_max = view.json_len().clamp(LOG_BYTES_MIN, LOG_BYTES_MAX);
        let Some(step) = self.compute_step(view, filter, bytes_max) else {
            *self = Self::new(Arc::clone(view));
            return;
        };
        self.bytes += step.bytes;
        self.steps.push_back(step);
        (self.view, self.end) = (Arc::clone(view), DeltaPosition::new(view.revision));
        while let Some(oldest) = self.steps.front()
            && (self.bytes > bytes_max || oldest.base.strong_count() == 0)
        {
            self.bytes -= oldest.bytes;
            self.steps.pop_front();
        }
    }

    /// Computes the delta to `view`; `None` if it is too large for the log or the free memory.
    fn compute_step(&self, view: &View, filter: &Filter, bytes_max: usize) -> Option<DeltaStep> {
        let diff = view.diff(&self.view, filter, bytes_max, &RandomState::new())?;
        let bytes = STEP_OVERHEAD_BYTES + diff.updated.len() + diff.removed.len();
        // Reserve memory for the parsed instances and their encoding.
        let _reservation = heap::reserve(2 * bytes)?;
        // Ignore parse errors here: the full list is then sent instead, which reports them.
        let parse = |json: &[u8]| serde_json::from_slice::<Vec<Listed>>(json).ok();
        let mut deltas = BTreeMap::<_, Delta>::new();
        for updated in parse(&diff.updated)?.into_iter().map(to_proto) {
            deltas.entry(address(&updated).encode_to_vec()).or_default().updated.push(updated);
        }
        for removed in parse(&diff.removed)?.into_iter().map(|host| address(&to_proto(host))) {
            deltas.entry(removed.encode_to_vec()).or_default().removed.push(removed);
        }
        let change =
            |(address, delta): (_, Delta)| AddressChange { address, delta: delta.encode_to_vec() };
        let changes = deltas.into_iter().map(change).collect();
        Some(DeltaStep { base: Rc::downgrade(&self.end), changes, bytes })
    }

    /// The `SubscribeResponse` from `base` to the end of the log, if the log reaches back to it.
    fn delta_message(&self, base: &Rc<DeltaPosition>) -> Option<Bytes> {
        let (revision, mut cached) = (self.end.revision, base.message.borrow_mut());
        if let Some((_, message)) = cached.as_ref().filter(|(target, _)| *target == revision) {
            return Some(message.clone());
        }
        *cached = None;
        let first = self.steps.iter().rposition(|step| step.base.as_ptr() == Rc::as_ptr(base))?;
        let newest_first = self.steps.range(first..).rev().flat_map(|step| &step.changes);
        let mut seen = HashSet::with_hasher(RandomState::new());
        let changes: Vec<_> = newest_first.filter(|change| seen.insert(&change.address)).collect();

        let start = Delta { base_revision: base.revision, ..Delta::default() }.encode_to_vec();
        let bytes = start.len() + changes.iter().map(|change| change.delta.len()).sum::<usize>();
        let _reservation = heap::reserve(bytes)?;
        let mut message = SubscribeResponse { revision, ..Default::default() }.encode_to_vec();
        write_field_prefix(DELTA_FIELD, bytes, &mut message);
        message.reserve_exact(bytes);
        message.extend_from_slice(&start);
        changes.iter().for_each(|change| message.extend_from_slice(&change.delta));
        Some(cached.insert((revision, message.into())).1.clone())
    }
}

fn address(instance: &Instance) -> Address {
    Address { ip: instance.ip.clone(), port: instance.port, cluster: instance.cluster.clone() }
}

#[cfg(test)]
mod tests;
