//! Ephemeral instances that their clients keep alive with heartbeats (`naming.md` 9): one record
//! for each (service, ip, port), on the owner core of the service.
//!
//! A heartbeat only updates a timestamp, which a timer checks once per timeout, so a million
//! instances need one table and one wheel. All times are `Now::tick_ms`. The table only finds
//! the instances whose timeouts have passed in real time; [`crate::presence`] judges them.

use crate::containers::index::RecordIndex;
use crate::containers::slab::Slab;
use crate::distro::registration::Registration;
use crate::distro::{Route, address_hash};
use crate::key::ClientKey;
use crate::limits::HEARTBEATS_PER_CORE_MAX;
use crate::naming::host::HeartbeatTimes;
use crate::naming::services::ServiceId;
use crate::presence::limits::RETENTION_REPORT_MS;
use crate::wheel::{NO_TICK, Tick, Timer, Wheel};
use ahash::RandomState;

/// Deadlines are rounded up to a multiple of this, so that a core wakes at most four times a second
/// for heartbeats. Nacos checks every 5 s.
const DEADLINE_GRANULARITY_MS: u64 = 256;

/// Maximum delay between checks of an instance while expiry is suspended; Nacos' check period.
const RECHECK_MS: u64 = 5_000;

/// The heartbeat timeouts of one instance, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    /// The heartbeat interval that is sent to the client.
    pub interval: u32,
    /// Time without heartbeats after which the instance is unhealthy.
    pub timeout: u32,
    /// Time without heartbeats after which the instance is removed.
    pub delete: u32,
}

impl Timeouts {
    /// Reads the timeouts from metadata, capped at 49 days. `client_expired_ms` caps the removal
    /// timeout (`naming.md` 12).
    pub fn new(times: HeartbeatTimes, client_expired_ms: u32) -> Self {
        let ms = |time: i64| u32::try_from(time.max(0)).unwrap_or(u32::MAX);
        Self {
            interval: ms(times.interval_ms),
            timeout: ms(times.timeout_ms),
            delete: ms(times.delete_ms).min(client_expired_ms),
        }
    }

    /// The timeouts if `expire_instance` is off: an instance is removed after `client_expired_ms`.
    pub fn with_client_expiry_only(self, client_expired_ms: u32) -> Self {
        Self { delete: client_expired_ms, ..self }
    }
}

/// What is known about an instance whose heartbeats may have stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Silence {
    pub service: ServiceId,
    pub publisher: ClientKey,
    pub address_hash: u64,
    pub since_ms: u64,
    pub times: Timeouts,
    pub route: Route,
    pub healthy: bool,
}

#[derive(Debug)]
struct Record {
    service: ServiceId,
    ip: Box<str>,
    port: i32,
    /// The time of the last heartbeat.
    last_ms: u64,
    times: Timeouts,
    /// `identity` is the registration known to other nodes; `registered` is the most recent one.
    identity: Registration,
    registered: Registration,
    tick: Tick,
    /// The nodes to which the client has sent requests.
    route: Route,
    healthy: bool,
    /// Its timeout has been suspended for [`RETENTION_REPORT_MS`].
    is_overdue: bool,
}

// Keep records small: a core may hold a million. Each IP string takes 16 more bytes on the heap.
const _: () = assert!(size_of::<Record>() <= 72);

impl Record {
    fn key(&self) -> (ServiceId, &str, i32) {
        (self.service, &self.ip, self.port)
    }
}

/// An instance's heartbeat status, for the inspection API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeartbeatRow<'a> {
    pub service: ServiceId,
    pub ip: &'a str,
    pub port: i32,
    pub last_ms: u64,
    /// The time at which missed heartbeats made the instance unhealthy.
    pub unhealthy_ms: Option<u64>,
}

#[derive(Debug)]
pub struct HeartbeatTable {
    records: Slab<Record>,
    /// Index of `records` by (service, ip, port).
    index: RecordIndex,
    wheel: Wheel,
    overdue: usize,
}

impl HeartbeatTable {
    pub fn new(hasher: RandomState) -> Self {
        Self {
            records: Slab::default(),
            index: RecordIndex::new(hasher),
            wheel: Wheel::default(),
            overdue: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.records.len()
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub fn find(&self, service: ServiceId, ip: &str, port: i32) -> Option<u32> {
        let key = (service, ip, port);
        self.index.find(&key, |at| self.records[at].key() == key)
    }

    /// Adds a new instance with a heartbeat at `now_ms`. `None` at [`HEARTBEATS_PER_CORE_MAX`].
    pub fn insert(
        &mut self,
        (service, ip, port): (ServiceId, &str, i32),
        registered: Registration,
        healthy: bool,
        times: Timeouts,
        now_ms: u64,
    ) -> Option<u32> {
        if self.records.len() >= HEARTBEATS_PER_CORE_MAX {
            return None;
        }
        let at = self.records.insert(Record {
            service,
            ip: ip.into(),
            port,
            last_ms: now_ms,
            times,
            identity: registered,
            registered,
            tick: NO_TICK,
            route: Route::NONE,
            healthy,
            is_overdue: false,
        });
        self.index.insert(&(service, ip, port), at);
        self.arm_timer(at);
        Some(at)
    }

    /// The highest index in use, plus one.
    pub fn index_bound(&self) -> u32 {
        self.records.index_bound()
    }

    pub fn inspection_row(&self, at: u32) -> Option<HeartbeatRow<'_>> {
        let record = self.records.get(at)?;
        let Record { service, ref ip, port, last_ms, times, healthy, .. } = *record;
        let unhealthy_ms = (!healthy).then(|| last_ms + u64::from(times.timeout));
        Some(HeartbeatRow { service, ip, port, last_ms, unhealthy_ms })
    }

    pub fn publisher_key(&self, at: u32) -> ClientKey {
        self.records[at].identity.client_key()
    }

    pub fn latest_registration(&self, at: u32) -> Registration {
        self.records[at].registered
    }

    pub fn set_latest_registration(&mut self, at: u32, registration: Registration) {
        self.records[at].registered = registration;
    }

    /// The registration that other nodes know. It is older than the latest one after a repeat.
    pub fn replicated_registration(&self, at: u32) -> Registration {
        self.records[at].identity
    }

    /// Derives the instance's client key from its latest registration, and returns the new key.
    pub fn update_client_key(&mut self, at: u32) -> ClientKey {
        let record = &mut self.records[at];
        record.identity = record.registered;
        record.identity.client_key()
    }

    pub fn interval_ms(&self, at: u32) -> u32 {
        self.records[at].times.interval
    }

    /// Handles a repeated registration: resets the instance's timeouts and health.
    pub fn renew_registration(
        &mut self,
        at: u32,
        registered: Registration,
        healthy: bool,
        times: Timeouts,
        now_ms: u64,
    ) {
        let record = &mut self.records[at];
        record.registered = registered;
        record.last_ms = now_ms;
        record.times = times;
        record.healthy = healthy;
        self.arm_timer(at);
    }

    /// Sets the instance's timeouts after a metadata change. This does not count as a heartbeat.
    pub fn update_timeouts(&mut self, at: u32, times: Timeouts) {
        self.records[at].times = times;
        self.arm_timer(at);
    }

    /// Starts the timeouts one interval before `due_ms`, if the client will be silent until then.
    pub fn expect_heartbeat_at(&mut self, at: u32, due_ms: u64) {
        let record = &mut self.records[at];
        let Timeouts { interval, timeout, delete } = record.times;
        let interval_ms = u64::from(interval.min(timeout).min(delete));
        record.last_ms = record.last_ms.max(due_ms.saturating_sub(interval_ms));
    }

    /// Records a heartbeat. Returns true if the instance was unhealthy.
    pub fn record_heartbeat(&mut self, at: u32, now_ms: u64) -> bool {
        let record = &mut self.records[at];
        let is_early = now_ms < std::mem::replace(&mut record.last_ms, now_ms);
        let was_unhealthy = !std::mem::replace(&mut record.healthy, true);
        if is_early || was_unhealthy {
            self.arm_timer(at);
        }
        was_unhealthy
    }

    /// Records the node to which the client sent a request. Returns true if its route changed.
    pub fn merge_route(&mut self, at: u32, via: Route) -> bool {
        let route = &mut self.records[at].route;
        let added = route.merge(via);
        std::mem::replace(route, added) != added
    }

    pub fn route(&self, at: u32) -> Route {
        self.records[at].route
    }

    pub fn remove(&mut self, at: u32) {
        let Some(record) = self.records.remove(at) else { return };
        self.index.remove(&record.key(), at);
        self.overdue -= usize::from(record.is_overdue);
    }

    /// When the instance becomes unhealthy or is removed: strictly after the timeout, as in Nacos.
    fn next_deadline_ms(record: &Record) -> u64 {
        let times = record.times;
        let allowed = if record.healthy { times.timeout.min(times.delete) } else { times.delete };
        (record.last_ms + u64::from(allowed) + 1).next_multiple_of(DEADLINE_GRANULARITY_MS)
    }

    fn arm_timer(&mut self, at: u32) {
        let record = &mut self.records[at];
        let deadline = Self::next_deadline_ms(record);
        if !self.wheel.entry_fires_by(record.tick, deadline) {
            record.tick = self.wheel.insert(deadline, Timer::Heartbeat(at));
        }
    }

    pub fn next_due_ms(&self) -> Option<u64> {
        self.wheel.next_due_ms()
    }

    /// Handles the next due timer; `None` if there is none. Returns its instance if that has timed
    /// out. The caller must then remove it, mark it unhealthy, or postpone its timer.
    pub fn pop_due(&mut self, now_ms: u64) -> Option<Option<u32>> {
        let (Timer::Heartbeat(at), tick) = self.wheel.pop_due(now_ms)? else { return Some(None) };
        let Some(record) = self.records.get_mut(at).filter(|record| record.tick == tick) else {
            return Some(None);
        };
        record.tick = NO_TICK;

        let deadline_ms = Self::next_deadline_ms(record);
        self.overdue -= usize::from(std::mem::take(&mut record.is_overdue));
        if deadline_ms > now_ms {
            record.tick = self.wheel.insert(deadline_ms, Timer::Heartbeat(at));
        }
        Some((deadline_ms <= now_ms).then_some(at))
    }

    pub fn silence(&self, at: u32) -> Option<Silence> {
        let Record { service, ref ip, port, identity, last_ms, times, route, healthy, .. } =
            *self.records.get(at)?;
        let (publisher, address_hash) = (identity.client_key(), address_hash(ip, port));
        Some(Silence { service, publisher, address_hash, since_ms: last_ms, times, route, healthy })
    }

    pub fn mark_unhealthy(&mut self, at: u32) {
        self.records[at].healthy = false;
        self.arm_timer(at);
    }

    /// Checks an instance again after at most `wait_ms`. It has been silent for `silent_ms`.
    pub fn postpone_timer(&mut self, at: u32, now_ms: u64, wait_ms: u64, silent_ms: u64) {
        let record = &mut self.records[at];
        let recheck_ms = u64::from(record.times.interval).clamp(1_000, RECHECK_MS);
        let due_ms = (now_ms + wait_ms.min(recheck_ms)).next_multiple_of(DEADLINE_GRANULARITY_MS);
        record.tick = self.wheel.insert(due_ms, Timer::Heartbeat(at));

        record.is_overdue = silent_ms >= u64::from(record.times.delete) + RETENTION_REPORT_MS;
        self.overdue += usize::from(record.is_overdue);
    }

    /// The number of instances whose removal has been suspended for too long.
    pub fn overdue_count(&self) -> usize {
        self.overdue
    }
}

#[cfg(test)]
mod tests;
