//! Calls that wait for a service's next state, made by tasks such as typed gRPC streams.
//!
//! A call carries the caller's last revision and completes when a newer one exists, so a slow
//! caller gets the latest state and no queue grows. Watchers and subscriptions share this core's
//! interest at the owner ([`crate::home::push::services`]), which outlives a call by `IDLE_MS`.

pub mod watch;

use crate::containers::index::RecordIndex;
use crate::containers::slab::Slab;
use crate::home::push::merge::MergeGate;
use crate::key::ServiceKey;
use crate::naming::view::View;
use crate::wheel::Tick;
use ahash::RandomState;
use std::collections::HashMap;
use std::sync::Arc;

/// How long a service stays watched after its last waiting call has ended.
const IDLE_MS: u64 = 10_000;

#[derive(Debug, Clone, Copy)]
pub(crate) struct WatchCall {
    pub ticket: u32,
    /// The latest revision that the caller has.
    pub after: u64,
    /// Whether the call waits while changes are being merged.
    pub merges: bool,
    pub is_consumer: bool,
}

impl WatchCall {
    fn is_due(self, latest: &View, gate: &MergeGate) -> bool {
        self.after < if self.merges { gate.due_revision } else { latest.revision }
    }
}

#[derive(Debug)]
struct WatchedService {
    key: ServiceKey,
    /// The service's latest state; `None` until the owner core's first reply.
    view: Option<Arc<View>>,
    gate: MergeGate,
    waiting: Vec<WatchCall>,
    /// A consumer whose call has ended still counts until this monotonic time.
    consumed_until_ms: u64,
    /// Tick of the service's current entry in the timer wheel.
    timer: Tick,
}

impl WatchedService {
    /// Call this before waiting calls end.
    fn remember_consumers(&mut self, now_ms: u64) {
        if self.has_waiting_consumer() {
            self.consumed_until_ms = now_ms + IDLE_MS;
        }
    }

    fn has_waiting_consumer(&self) -> bool {
        self.waiting.iter().any(|call| call.is_consumer)
    }
}

#[derive(Debug)]
pub struct Watchers {
    services: Slab<WatchedService>,
    by_key: RecordIndex,
    by_ticket: HashMap<u32, u32, RandomState>,
}

impl Watchers {
    pub fn new(hasher: RandomState) -> Self {
        Self {
            services: Slab::default(),
            by_key: RecordIndex::new(hasher.clone()),
            by_ticket: HashMap::with_hasher(hasher),
        }
    }

    fn find(&self, key: &ServiceKey) -> Option<u32> {
        self.by_key.find(key, |at| self.services[at].key == *key)
    }

    /// Whether the service is watched, in which case its owner core must keep sending changes.
    pub fn is_watched(&self, key: &ServiceKey) -> bool {
        self.find(key).is_some()
    }

    /// Whether an application watches the service, or has done so a moment ago.
    pub fn has_consumer(&self, key: &ServiceKey, now_ms: u64) -> bool {
        let service = self.find(key).map(|index| &self.services[index]);
        service.is_some_and(|it| it.has_waiting_consumer() || now_ms < it.consumed_until_ms)
    }

    /// Removes a waiting call. Returns the index of its service.
    fn remove_waiting_call(&mut self, ticket: u32, now_ms: u64) -> Option<u32> {
        let index = self.by_ticket.remove(&ticket)?;
        self.services[index].remember_consumers(now_ms);
        self.services[index].waiting.retain(|call| call.ticket != ticket);
        Some(index)
    }
}

#[cfg(test)]
mod tests;
