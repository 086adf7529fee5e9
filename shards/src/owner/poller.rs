//! Subscriptions of 1.x clients: they poll the instance list of a service over HTTP and get changes
//! by UDP datagram in between (`naming.md` 14). Kept on the owner core of the service, since a
//! client's polls arrive on any core.
//!
//! Datagrams can be lost, and the address may be spoofed, so sending is bounded. A newer state
//! waits up to 500 ms for the previous datagram's ack; an unacknowledged datagram is resent after
//! 10 s; and after [`DATAGRAMS_UNACKNOWLEDGED_MAX`] unacknowledged ones the subscription is removed
//! until the client polls again. A client that gets no datagrams sees changes at its next poll.

mod delivery;

use crate::auth::Subject;
use crate::containers::index::RecordIndex;
use crate::containers::slab::Slab;
use crate::limits::{DATAGRAMS_UNACKNOWLEDGED_MAX, FIRST_PUSH_DELAY_MS, POLLERS_PER_CORE_MAX};
use crate::message::call::Poller;
use crate::naming::services::ServiceId;
use crate::naming::view::Filter;
use crate::wheel::{NO_TICK, Tick, Timer, Wheel};
use ahash::RandomState;
use std::collections::VecDeque;
use std::net::SocketAddr;

/// Maximum time that a push waits for the ack of the previous push; the same as over gRPC.
const COALESCE_MS: u64 = 500;

/// Delay before an unacknowledged datagram is resent, as in Nacos.
const RETRANSMIT_MS: u64 = 10_000;

/// A subscription expires this long after its last poll, which equals three missed polls.
const IDLE_TIMEOUT_MS: u64 = 30_000;

#[derive(Debug)]
struct Subscription {
    service: ServiceId,
    to: SocketAddr,
    filter: Filter,
    /// The authenticated user; `None` while authentication is off.
    user: Option<Box<Subject>>,
    /// The epoch of the cross-namespace sharing rules at the last poll.
    sharing_epoch: u32,
    /// Name and version of the client's software.
    agent: Box<str>,
    /// Time of the last poll, in monotonic time that excludes stalls of the process.
    seen_ms: u64,
    /// When to push merged changes, or a copy of the poll's response as Nacos does; 0 for never.
    repeat_ms: u64,
    sent_ms: u64,
    /// Number of the datagram whose acknowledgement is awaited; 0 for none.
    number: u64,
    tick: Tick,
    unacknowledged: u8,
    /// True if a newer push is waiting for the acknowledgement of the previous one.
    is_deferred: bool,
    /// True while the subscription is queued in [`Pollers::ready`].
    ready: bool,
}

#[derive(Debug)]
struct ClientAddress {
    to: SocketAddr,
    /// Indexes of the subscriptions made from this client address; never empty.
    pollers: Vec<u32>,
}

/// All subscriptions of polling clients to the services of one owner core.
#[derive(Debug)]
pub struct Pollers {
    records: Slab<Subscription>,
    addresses: Slab<ClientAddress>,
    by_address: RecordIndex,
    /// Indexes of the subscriptions to notify now. Indexes of removed subscriptions are skipped.
    ready: VecDeque<u32>,
    last_number: u64,
    pub sent: u64,
    pub acknowledged: u64,
    pub dropped: u64,
}

#[derive(Debug)]
pub struct ReadyPoller<'a> {
    pub at: u32,
    pub service: ServiceId,
    pub to: SocketAddr,
    pub filter: &'a Filter,
    pub user: Option<&'a Subject>,
    pub sharing_epoch: u32,
}

/// A polling client's subscription, for the inspection API.
#[derive(Debug, Clone, Copy)]
pub struct PollerInfo<'a> {
    pub service: ServiceId,
    pub to: SocketAddr,
    pub clusters: &'a str,
    pub agent: &'a str,
    /// Time of the last poll, in monotonic time that excludes stalls of the process.
    pub seen_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddOutcome {
    /// A new subscription with this index. The caller must add it to the service.
    New(u32),
    Existing,
    /// The limit [`POLLERS_PER_CORE_MAX`] is reached.
    Full,
}

impl Pollers {
    pub fn new(hasher: RandomState) -> Self {
        Self {
            records: Slab::default(),
            addresses: Slab::default(),
            by_address: RecordIndex::new(hasher),
            ready: VecDeque::new(),
            last_number: 0,
            sent: 0,
            acknowledged: 0,
            dropped: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.records.len()
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// The highest index in use, plus one.
    pub fn index_bound(&self) -> u32 {
        self.records.index_bound()
    }

    pub fn info(&self, at: u32) -> Option<PollerInfo<'_>> {
        let record = self.records.get(at)?;
        let Subscription { service, to, seen_ms, ref filter, ref agent, .. } = *record;
        let clusters = filter.clusters.as_deref().unwrap_or("");
        Some(PollerInfo { service, to, clusters, agent, seen_ms })
    }

    /// Adds or refreshes the subscription of a client that polled with a UDP port. As in Nacos, a
    /// new subscription or filter triggers a push, delayed because it repeats the poll's response.
    pub fn add(
        &mut self,
        service: ServiceId,
        Poller { to, user, agent }: Poller,
        filter: &Filter,
        sharing_epoch: u32,
        now_ms: u64,
        wheel: &mut Wheel,
    ) -> AddOutcome {
        let address = self.find_address(to);
        let existing =
            self.indexes_for_address(address).find(|at| self.records[*at].service == service);
        if let Some(at) = existing {
            let record = &mut self.records[at];
            record.seen_ms = now_ms;
            record.user = user;
            record.sharing_epoch = sharing_epoch;
            if record.filter.clusters != filter.clusters {
                record.filter.clusters.clone_from(&filter.clusters);
                record.repeat_ms = now_ms + u64::from(FIRST_PUSH_DELAY_MS);
                self.arm_timer(at, wheel);
            }
            return AddOutcome::Existing;
        }
        if self.records.len() >= POLLERS_PER_CORE_MAX {
            return AddOutcome::Full;
        }
        let at = self.records.insert(Subscription {
            service,
            to,
            filter: Filter { clusters: filter.clusters.clone(), healthy_only: false },
            user,
            sharing_epoch,
            agent,
            seen_ms: now_ms,
            repeat_ms: now_ms + u64::from(FIRST_PUSH_DELAY_MS),
            sent_ms: 0,
            number: 0,
            tick: NO_TICK,
            unacknowledged: 0,
            is_deferred: false,
            ready: false,
        });
        match address {
            Some(address) => self.addresses[address].pollers.push(at),
            None => {
                let address = self.addresses.insert(ClientAddress { to, pollers: vec![at] });
                self.by_address.insert(&to, address);
            }
        }
        self.arm_timer(at, wheel);
        AddOutcome::New(at)
    }

    /// Queues a datagram for a subscription, or defers it until the previous one is acknowledged.
    pub fn queue_datagram(&mut self, at: u32, now_ms: u64, wheel: &mut Wheel) {
        let record = &mut self.records[at];
        let last = record.unacknowledged >= DATAGRAMS_UNACKNOWLEDGED_MAX;
        if record.number != 0 && (last || now_ms < record.sent_ms + COALESCE_MS) {
            record.is_deferred = true;
            return self.arm_timer(at, wheel);
        }
        if !std::mem::replace(&mut record.ready, true) {
            self.ready.push_back(at);
        }
    }

    /// Schedules a datagram with the latest state for `due_ms`, unless one is sent earlier.
    fn schedule_datagram(&mut self, at: u32, due_ms: u64, wheel: &mut Wheel) {
        let record = &mut self.records[at];
        if record.repeat_ms == 0 || due_ms < record.repeat_ms {
            record.repeat_ms = due_ms;
            self.arm_timer(at, wheel);
        }
    }

    /// Dequeues the next subscription to which a datagram must be sent.
    pub fn next_ready(&mut self) -> Option<ReadyPoller<'_>> {
        loop {
            let at = self.ready.pop_front()?;
            let is_ready = |record: &mut Subscription| std::mem::replace(&mut record.ready, false);
            if self.records.get_mut(at).is_some_and(is_ready) {
                let record = &self.records[at];
                let Subscription { service, to, ref filter, ref user, sharing_epoch, .. } = *record;
                let user = user.as_deref();
                return Some(ReadyPoller { at, service, to, filter, user, sharing_epoch });
            }
        }
    }

    /// Puts a subscription taken by [`Pollers::next_ready`] back at the front of the queue.
    pub fn requeue_front(&mut self, at: u32) {
        self.records[at].ready = true;
        self.ready.push_front(at);
    }

    /// Returns a new datagram sequence number. It increases with time, like Nacos' timestamp, and
    /// stays below 2^53, because clients parse it as a double.
    pub fn next_datagram_number(&mut self, unix_ms: u64) -> u64 {
        self.last_number = (self.last_number + 1).max(unix_ms << 10);
        self.last_number
    }

    pub fn record_sent(&mut self, at: u32, number: u64, now_ms: u64, wheel: &mut Wheel) {
        self.sent += 1;
        let record = &mut self.records[at];
        record.number = number;
        record.repeat_ms = 0;
        record.sent_ms = now_ms;
        record.is_deferred = false;
        record.unacknowledged += 1;
        self.arm_timer(at, wheel);
    }

    pub fn record_ack(&mut self, from: SocketAddr, number: u64, now_ms: u64, wheel: &mut Wheel) {
        let matching = self.indexes_for_address(self.find_address(from));
        let matching: Vec<u32> = matching.filter(|at| self.records[*at].number == number).collect();
        for at in matching {
            self.acknowledged += 1;
            let record = &mut self.records[at];
            record.number = 0;
            record.unacknowledged = 0;
            if std::mem::take(&mut record.is_deferred) {
                self.queue_datagram(at, now_ms, wheel);
            }
        }
    }

    /// Handles a subscription's timer. If the subscription has expired, returns its service, from
    /// which the caller must remove it.
    pub fn on_timer(
        &mut self,
        at: u32,
        tick: Tick,
        now_ms: u64,
        wheel: &mut Wheel,
    ) -> Option<ServiceId> {
        let record = self.records.get_mut(at).filter(|record| record.tick == tick)?;
        record.tick = NO_TICK;
        let waits = record.number != 0;
        let late = waits && now_ms >= record.sent_ms + RETRANSMIT_MS;
        let newer = waits && record.is_deferred && now_ms >= record.sent_ms + COALESCE_MS;
        let is_dropped = (late || newer) && record.unacknowledged >= DATAGRAMS_UNACKNOWLEDGED_MAX;
        if is_dropped || now_ms >= record.seen_ms + IDLE_TIMEOUT_MS {
            self.dropped += u64::from(is_dropped);
            return self.remove(at);
        }
        if late || newer {
            record.number = 0;
        }
        let repeats = record.repeat_ms != 0 && now_ms >= record.repeat_ms;
        if repeats {
            record.repeat_ms = 0;
        }
        if late || newer || repeats {
            self.queue_datagram(at, now_ms, wheel);
        }
        self.arm_timer(at, wheel);
        None
    }

    fn remove(&mut self, at: u32) -> Option<ServiceId> {
        let record = self.records.remove(at)?;
        let address = self.find_address(record.to).expect("it lists this subscription");
        let pollers = &mut self.addresses[address].pollers;
        pollers.retain(|other| *other != at);
        if pollers.is_empty() {
            self.addresses.remove(address);
            self.by_address.remove(&record.to, address);
        }
        Some(record.service)
    }

    fn find_address(&self, to: SocketAddr) -> Option<u32> {
        self.by_address.find(&to, |at| self.addresses[at].to == to)
    }

    fn indexes_for_address(&self, address: Option<u32>) -> impl Iterator<Item = u32> {
        let address = address.and_then(|at| self.addresses.get(at));
        address.into_iter().flat_map(|address| address.pollers.iter().copied())
    }

    fn arm_timer(&mut self, at: u32, wheel: &mut Wheel) {
        let record = &mut self.records[at];
        let mut deadline = record.seen_ms + IDLE_TIMEOUT_MS;
        if record.number != 0 {
            let wait = if record.is_deferred { COALESCE_MS } else { RETRANSMIT_MS };
            deadline = deadline.min(record.sent_ms + wait);
        }
        if record.repeat_ms != 0 {
            deadline = deadline.min(record.repeat_ms);
        }
        if !wheel.entry_fires_by(record.tick, deadline) {
            record.tick = wheel.insert(deadline, Timer::Poller(at));
        }
    }
}

#[cfg(test)]
mod tests;
