//! Ephemeral instances that their clients keep alive with heartbeats (`naming.md` 9): one record
//! for each (service, ip, port), on the owner core of the service.
//!
//! A heartbeat only updates a timestamp, which a timer checks once per timeout, so a million
//! instances need one table and one wheel. All times are process run time, which excludes stalls.
//! The time during which this node is late does not count towards a timeout either.

use crate::containers::index::RecordIndex;
use crate::containers::slab::Slab;
use crate::distro::Route;
use crate::distro::registration::Registration;
use crate::distro::retention::{Cause, Retained};
use crate::key::ClientKey;
use crate::limits::HEARTBEATS_PER_CORE_MAX;
use crate::naming::host::HeartbeatTimes;
use crate::naming::services::ServiceId;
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeoutAction {
    Unhealthy,
    /// The caller must remove the instance; its heartbeat record is already removed.
    Remove,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissedHeartbeats {
    pub service: ServiceId,
    pub publisher: ClientKey,
    pub action: TimeoutAction,
}

#[derive(Debug)]
struct Record {
    service: ServiceId,
    ip: Box<str>,
    port: i32,
    /// The time of the last heartbeat, minus the table's `late_ms` at that time.
    last_ms: u64,
    times: Timeouts,
    /// `identity` is the registration known to other nodes; `registered` is the most recent one.
    identity: Registration,
    registered: Registration,
    tick: Tick,
    /// The nodes to which the client has sent requests.
    route: Route,
    healthy: bool,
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
    /// The run time for which this node has been late. As it grows, all deadlines move with it.
    late_ms: u64,
}

impl HeartbeatTable {
    pub fn new(hasher: RandomState) -> Self {
        Self { records: Slab::default(), index: RecordIndex::new(hasher), late_ms: 0 }
    }

    /// Sets the total run time for which this node has been late.
    pub fn set_late_ms(&mut self, late_ms: u64) {
        self.late_ms = late_ms;
    }

    fn on_time_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.late_ms)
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
        wheel: &mut Wheel,
    ) -> Option<u32> {
        if self.records.len() >= HEARTBEATS_PER_CORE_MAX {
            return None;
        }
        let last_ms = self.on_time_ms(now_ms);
        let at = self.records.insert(Record {
            service,
            ip: ip.into(),
            port,
            last_ms,
            times,
            identity: registered,
            registered,
            tick: NO_TICK,
            route: Route::NONE,
            healthy,
        });
        self.index.insert(&(service, ip, port), at);
        self.arm_timer(at, wheel);
        Some(at)
    }

    /// The highest index in use, plus one.
    pub fn index_bound(&self) -> u32 {
        self.records.index_bound()
    }

    pub fn inspection_row(&self, at: u32) -> Option<HeartbeatRow<'_>> {
        let record = self.records.get(at)?;
        let Record { service, ref ip, port, last_ms, times, healthy, .. } = *record;
        let last_ms = last_ms + self.late_ms;
        let unhealthy_ms = (!healthy).then(|| last_ms + u64::from(times.timeout));
        Some(HeartbeatRow { service, ip, port, last_ms, unhealthy_ms })
    }

    pub fn publisher_key(&self, at: u32) -> ClientKey {
        self.records[at].identity.client_key()
    }

    pub fn latest_registration(&self, at: u32) -> Registration {
        self.records[at].registered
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
        wheel: &mut Wheel,
    ) {
        let last_ms = self.on_time_ms(now_ms);
        let record = &mut self.records[at];
        record.registered = registered;
        record.last_ms = last_ms;
        record.times = times;
        record.healthy = healthy;
        self.arm_timer(at, wheel);
    }

    /// Sets the instance's timeouts after a metadata change. This does not count as a heartbeat.
    pub fn update_timeouts(&mut self, at: u32, times: Timeouts, wheel: &mut Wheel) {
        self.records[at].times = times;
        self.arm_timer(at, wheel);
    }

    /// Starts the timeouts one interval before `due_ms`, if the client will be silent until then.
    pub fn expect_heartbeat_at(&mut self, at: u32, due_ms: u64) {
        let due_ms = self.on_time_ms(due_ms);
        let record = &mut self.records[at];
        let Timeouts { interval, timeout, delete } = record.times;
        let interval_ms = u64::from(interval.min(timeout).min(delete));
        record.last_ms = record.last_ms.max(due_ms.saturating_sub(interval_ms));
    }

    /// Records a heartbeat. Returns true if the instance was unhealthy.
    pub fn record_heartbeat(&mut self, at: u32, now_ms: u64, wheel: &mut Wheel) -> bool {
        let now_ms = self.on_time_ms(now_ms);
        let record = &mut self.records[at];
        let is_early = now_ms < std::mem::replace(&mut record.last_ms, now_ms);
        let was_unhealthy = !std::mem::replace(&mut record.healthy, true);
        if is_early || was_unhealthy {
            self.arm_timer(at, wheel);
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

    /// Returns the data that decides whether an instance with missed heartbeats is retained. If its
    /// client has used only one node and that node is `unreachable`, the cause is the node's
    /// departure.
    pub fn retention_inputs(
        &self,
        at: u32,
        unreachable: &[Route],
        now_ms: u64,
    ) -> Option<Retained> {
        let record = self.records.get(at)?;
        let cause = match unreachable.contains(&record.route) {
            true => Cause::Departure,
            // No timeout is needed here, because the record's own timer enforces it.
            false => Cause::HeartbeatTimeout { timeout_ms: 0 },
        };
        Some(Retained::new(cause, self.on_time_ms(now_ms).saturating_sub(record.last_ms)))
    }

    pub fn remove(&mut self, at: u32) {
        let Some(record) = self.records.remove(at) else { return };
        self.index.remove(&record.key(), at);
    }

    /// When the instance becomes unhealthy or is removed: strictly after the timeout, as in Nacos.
    fn next_deadline_ms(record: &Record, late_ms: u64) -> u64 {
        let times = record.times;
        let allowed = if record.healthy { times.timeout.min(times.delete) } else { times.delete };
        (record.last_ms + late_ms + u64::from(allowed) + 1)
            .next_multiple_of(DEADLINE_GRANULARITY_MS)
    }

    fn arm_timer(&mut self, at: u32, wheel: &mut Wheel) {
        let deadline = Self::next_deadline_ms(&self.records[at], self.late_ms);
        let record = &mut self.records[at];
        if !wheel.entry_fires_by(record.tick, deadline) {
            record.tick = wheel.insert(deadline, Timer::Heartbeat(at));
        }
    }

    /// Returns the service and client key of a timer's instance, if its heartbeats are overdue.
    pub fn find_overdue(&self, at: u32, tick: Tick, now_ms: u64) -> Option<(ServiceId, ClientKey)> {
        let record = self.records.get(at).filter(|record| record.tick == tick)?;
        (Self::next_deadline_ms(record, self.late_ms) <= now_ms)
            .then(|| (record.service, record.identity.client_key()))
    }

    /// Returns the instance's service and key if peers would have expired it after `idle_ms`
    /// without a heartbeat.
    pub fn find_expired_on_peers(&self, at: u32, idle_ms: u64) -> Option<(ServiceId, ClientKey)> {
        let record = self.records.get(at).filter(|record| record.route != Route::DIRECT)?;
        let is_late = idle_ms >= u64::from(record.times.timeout);
        is_late.then(|| (record.service, record.identity.client_key()))
    }

    /// Reschedules the timer of an instance when it fires while instance expiry is suspended.
    pub fn postpone_timer(&mut self, at: u32, tick: Tick, now_ms: u64, wheel: &mut Wheel) {
        if let Some(record) = self.records.get_mut(at).filter(|record| record.tick == tick) {
            let later_ms = u64::from(record.times.interval).clamp(1_000, RECHECK_MS);
            record.tick = wheel.insert(now_ms + later_ms, Timer::Heartbeat(at));
        }
    }

    pub fn on_timer(
        &mut self,
        at: u32,
        tick: Tick,
        now_ms: u64,
        wheel: &mut Wheel,
    ) -> Option<MissedHeartbeats> {
        let record = self.records.get_mut(at).filter(|record| record.tick == tick)?;
        record.tick = NO_TICK;
        if Self::next_deadline_ms(record, self.late_ms) > now_ms {
            self.arm_timer(at, wheel);
            return None;
        }
        let (service, publisher) = (record.service, record.identity.client_key());
        if now_ms.saturating_sub(record.last_ms + self.late_ms) > u64::from(record.times.delete) {
            self.remove(at);
            return Some(MissedHeartbeats { service, publisher, action: TimeoutAction::Remove });
        }
        record.healthy = false;
        self.arm_timer(at, wheel);
        Some(MissedHeartbeats { service, publisher, action: TimeoutAction::Unhealthy })
    }
}

#[cfg(test)]
mod tests;
