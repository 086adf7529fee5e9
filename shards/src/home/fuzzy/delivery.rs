//! Queues one connection's unacknowledged fuzzy watch messages and schedules their retries.
//!
//! There is one message per name and per batch of a pattern. A newer change replaces an older one,
//! also within unacknowledged batches, so a retry never sends an old state after a newer one.

use crate::limits::UNVERIFIED_NAMES_PER_CONNECTION_MAX;
use crate::naming::fuzzy::{MatchableName, NameChange, Pattern, Watch};
use crate::response::naming::{FuzzySync, SyncKind};
use crate::wheel::{NO_TICK, Tick};
use std::collections::BTreeMap;
use std::num::NonZeroU64;

/// The limits and delays of fuzzy watch messages for one module (config or naming), as in Nacos.
#[derive(Debug, Clone, Copy)]
pub struct FuzzyTiming {
    pub batch_size: usize,
    /// Delay between the watch request and the first batch.
    pub first_delay_ms: u64,
    /// Delay between the ack of the last batch and the final message.
    pub finish_delay_ms: u64,
    /// The value of both `totalBatch` and `currentBatch` in a sync's final message.
    pub finish_batches: usize,
    pub ack_timeout_ms: u64,
    /// Delay between a negative ack and the retry.
    pub retry_delay_ms: u64,
    /// Linear backoff: the n-th retry is delayed by n times this value; 0 for no delay.
    pub backoff_step_ms: u64,
    /// Number of retries of one message before the connection is closed; `None`: unlimited.
    pub retries_max: Option<u8>,
}

/// The fuzzy watches of one connection. Allocated only for connections that have some.
#[derive(Debug)]
pub struct ConnWatches<N> {
    pub(super) watches: Vec<PatternWatch>,
    pub(super) deliveries: Vec<PendingMessage<N>>,
    /// Names that the client has and this node lacks. Their deletion is withheld until this node
    /// has verified that its configs are current.
    unverified: Vec<N>,
    /// The watched names that could be private, and whether each was disclosed to the client.
    pub(super) disclosed_by_name: BTreeMap<N, bool>,
    /// True if users or AI resource visibility changed after `disclosed_by_name` was last checked.
    pub(super) needs_recheck: bool,
    pub(super) timer: Tick,
    /// True while the connection is in the ready queue of `WatchedPatterns`.
    pub(super) queued: bool,
}

impl<N> Default for ConnWatches<N> {
    fn default() -> Self {
        let (watches, deliveries, unverified, disclosed_by_name, needs_recheck) =
            Default::default();
        Self {
            watches,
            deliveries,
            unverified,
            disclosed_by_name,
            needs_recheck,
            timer: NO_TICK,
            queued: false,
        }
    }
}

#[derive(Debug)]
pub(super) struct PatternWatch {
    pub pattern: Box<str>,
    /// True once the watch request's response was sent. Name changes are sent only after that.
    pub active: bool,
}

#[derive(Debug)]
pub(super) struct PendingMessage<N> {
    pub payload: Payload<N>,
    /// When to send the message or, once it is sent, the deadline for its ack.
    pub due_ms: u64,
    /// The request number of the message in flight; `None` if it is not in flight.
    pub number: Option<NonZeroU64>,
    pub failures: u8,
}

#[derive(Debug)]
pub(super) enum Payload<N> {
    Sync(Box<SyncBatch<N>>),
    Change { name: N, change: NameChange },
}

#[derive(Debug)]
pub(super) struct SyncBatch<N> {
    kind: SyncKind,
    pub pattern: Box<str>,
    contexts: Vec<(N, NameChange)>,
    total: usize,
    current: usize,
}

impl<N> PendingMessage<N> {
    fn new(payload: Payload<N>, due_ms: u64) -> Self {
        Self { payload, due_ms, number: None, failures: 0 }
    }

    fn is_batch(&self, kind: SyncKind, pattern: &str) -> bool {
        matches!(&self.payload, Payload::Sync(it) if it.kind == kind && *it.pattern == *pattern)
    }

    pub fn record_failure(&mut self, timing: &FuzzyTiming, now: u64) {
        self.failures = self.failures.saturating_add(1);
        self.number = None;
        self.due_ms = now + timing.backoff_step_ms * u64::from(self.failures);
    }

    pub fn is_out_of_retries(&self, timing: &FuzzyTiming) -> bool {
        timing.retries_max.is_some_and(|max| self.failures > max)
    }
}

impl<N: MatchableName + Ord> ConnWatches<N> {
    pub fn patterns(&self) -> impl Iterator<Item = &str> {
        self.watches.iter().map(|watch| &*watch.pattern)
    }

    pub(super) fn watch_index(&self, pattern: &str) -> Option<usize> {
        self.watches.iter().position(|watch| *watch.pattern == *pattern)
    }

    /// Removes a watch, its batches, and the pending changes that no other watch of the connection
    /// matches. Later changes of those names are not sent, so retrying them could leave the client
    /// with an outdated state. Returns true if the watch was active.
    pub(super) fn remove_watch(&mut self, at: usize) -> bool {
        let removed = self.watches.swap_remove(at);
        let remaining: Vec<_> = self
            .watches
            .iter()
            .filter_map(|remaining| Pattern::parse(&remaining.pattern))
            .collect();
        self.deliveries.retain(|delivery| match &delivery.payload {
            Payload::Sync(sync) => *sync.pattern != *removed.pattern,
            Payload::Change { name, .. } => remaining.iter().any(|pattern| pattern.matches(name)),
        });
        self.disclosed_by_name
            .retain(|name, _| remaining.iter().any(|pattern| pattern.matches(name)));
        removed.active
    }

    /// Queues a sync in batches. They replace pending batches of the same kind and pattern.
    pub(super) fn queue_sync(
        &mut self,
        watch: &Watch,
        differences: Vec<(N, NameChange)>,
        timing: &FuzzyTiming,
        now: u64,
    ) {
        let kind = if watch.initializing { SyncKind::Init } else { SyncKind::Diff };
        let outdated = |delivery: &PendingMessage<N>| {
            delivery.is_batch(kind, &watch.pattern)
                || watch.initializing && delivery.is_batch(SyncKind::Finish, &watch.pattern)
        };
        self.deliveries.retain(|delivery| !outdated(delivery));
        let total = differences.len().div_ceil(timing.batch_size);
        for (at, contexts) in differences.chunks(timing.batch_size).enumerate() {
            let contexts = contexts.to_vec();
            self.queue_batch(
                kind,
                &watch.pattern,
                contexts,
                (total, at + 1),
                now + timing.first_delay_ms,
            );
        }
        if total == 0 && watch.initializing {
            self.queue_sync_finish(&watch.pattern, timing, now + timing.first_delay_ms);
        }
    }

    fn queue_batch(
        &mut self,
        kind: SyncKind,
        pattern: &str,
        contexts: Vec<(N, NameChange)>,
        (total, current): (usize, usize),
        due_ms: u64,
    ) {
        let sync = SyncBatch { kind, pattern: pattern.into(), contexts, total, current };
        self.deliveries.push(PendingMessage::new(Payload::Sync(Box::new(sync)), due_ms));
    }

    fn queue_sync_finish(&mut self, pattern: &str, timing: &FuzzyTiming, due_ms: u64) {
        let batches = (timing.finish_batches, timing.finish_batches);
        self.queue_batch(SyncKind::Finish, pattern, Vec::new(), batches, due_ms);
    }

    /// Queues a change event for `name`, replacing an older one, and updates pending sync batches.
    pub(super) fn queue_change(&mut self, name: &N, change: NameChange, now: u64) {
        let mut is_queued = false;
        for delivery in &mut self.deliveries {
            match &mut delivery.payload {
                Payload::Sync(sync) => {
                    for (_, old) in sync.contexts.iter_mut().filter(|(old, _)| old == name) {
                        *old = change;
                    }
                }
                Payload::Change { name: queued, change: old } if queued == name => {
                    is_queued = true;
                    if *old != change {
                        *old = change;
                        delivery.number = None;
                        delivery.failures = 0;
                        delivery.due_ms = now;
                    }
                }
                Payload::Change { .. } => {}
            }
        }
        if !is_queued {
            let payload = Payload::Change { name: name.clone(), change };
            self.deliveries.push(PendingMessage::new(payload, now));
        }
    }

    /// Holds back deletion events for `pattern` until verified. Returns false if not all names fit.
    pub(crate) fn withhold_deletions(&mut self, pattern: &Pattern, names: Vec<N>) -> bool {
        self.unverified.retain(|name| !pattern.matches(name));
        let capacity = UNVERIFIED_NAMES_PER_CONNECTION_MAX - self.unverified.len();
        let fits = names.len() <= capacity;
        self.unverified.extend(names.into_iter().take(capacity));
        fits
    }

    /// Queues the withheld deletion events for names that are still watched and still missing.
    pub(crate) fn release_deletions(&mut self, exists: impl Fn(&N) -> bool, now: u64) {
        let patterns: Vec<_> = self.patterns().filter_map(Pattern::parse).collect();
        for name in std::mem::take(&mut self.unverified) {
            if !exists(&name) && patterns.iter().any(|pattern| pattern.matches(&name)) {
                self.queue_change(&name, NameChange::Deleted, now);
            }
        }
    }

    /// Refreshes and resends pending changes after a watch response. `current` returns a name's
    /// present state, or `None` if the watch does not match the name.
    pub(super) fn resync(&mut self, current: impl Fn(&N) -> Option<NameChange>, now: u64) {
        for delivery in &mut self.deliveries {
            if let Payload::Change { name, change } = &mut delivery.payload
                && let Some(current) = current(name)
            {
                *change = current;
                (delivery.number, delivery.failures, delivery.due_ms) = (None, 0, now);
            }
        }
    }

    /// Handles an ack. Queues the final message after the last batch of an initial sync.
    pub(super) fn on_ack(&mut self, number: u64, accepted: bool, timing: &FuzzyTiming, now: u64) {
        let is_acknowledged =
            |it: &PendingMessage<N>| it.number.is_some_and(|sent| sent.get() == number);
        let Some(at) = self.deliveries.iter().position(is_acknowledged) else { return };
        if !accepted {
            let delivery = &mut self.deliveries[at];
            delivery.record_failure(timing, now);
            delivery.due_ms = delivery.due_ms.max(now + timing.retry_delay_ms);
            return;
        }
        let Payload::Sync(sync) = self.deliveries.swap_remove(at).payload else { return };
        if sync.kind == SyncKind::Init
            && !self.deliveries.iter().any(|other| other.is_batch(SyncKind::Init, &sync.pattern))
        {
            self.queue_sync_finish(&sync.pattern, timing, now + timing.finish_delay_ms);
        }
    }

    /// The request number of the oldest message that awaits its ack.
    pub(crate) fn oldest_in_flight(&self) -> Option<u64> {
        self.deliveries.iter().filter_map(|delivery| delivery.number).min().map(NonZeroU64::get)
    }

    pub(super) fn next_due_ms(&self) -> Option<u64> {
        self.deliveries.iter().map(|delivery| delivery.due_ms).min()
    }
}

impl<N> SyncBatch<N> {
    pub fn to_message(&self) -> FuzzySync<'_, N> {
        FuzzySync {
            kind: self.kind,
            pattern: &self.pattern,
            contexts: &self.contexts,
            total_batch: self.total,
            current_batch: self.current,
        }
    }
}
