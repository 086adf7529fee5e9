//! Decides when the webhooks are notified of a change of the table, or of a degraded service.

use super::observation::Observation;
use super::tracker::Observations;
use super::{OUTAGES_MAX, Outage, Outages, State, Status};
use nacre_types::{Now, ResourceName};
use std::collections::BTreeMap;

/// How long an alert that is due waits for other services, to be reported together with them.
const GROUPING_MS: u64 = 15_000;

/// A service that fails within this many delays of its recovery is in a slow crash loop.
const RELAPSE_DELAYS: u64 = 5;

/// An improvement must last half as long as the failure before it, up to this many delays.
/// Kubernetes restarts a crashing container every five minutes, and it may then run for a while.
const RECOVERY_DELAYS_MAX: u64 = 3;

/// The normal number of available instances of each service that is degraded.
pub type Shortfalls = BTreeMap<ResourceName, u32>;

/// Whether a service has lost more than `loss_percent` of its available instances, but not all.
pub fn is_degraded(available: u32, expected: u32, loss_percent: u32) -> bool {
    let lost = u64::from(expected.saturating_sub(available));
    available > 0 && lost * 100 > u64::from(expected) * u64::from(loss_percent)
}

/// A status that differs from the notified one.
#[derive(Debug)]
pub struct Notification {
    pub service: ResourceName,
    pub status: Status,
    pub available: u32,
    pub expected: u32,
    pub subscribers: u64,
    age_ms: u64,
}

/// The recent statuses of a service, compared with the reported one.
struct History {
    status: Status,
    /// When `status` began.
    since_ms: u64,
    updated_ms: u64,
    /// The time with a worse status than the reported one, less the time without. It grows in a
    /// crash loop that is down for more than half of the time.
    loss_ms: u64,
    /// Whether a recovery was reported, and the service has been up since.
    has_recovered: bool,
    /// How long the service was up before it failed again, despite a reported recovery.
    relapse_ms: u64,
    /// How much longer than the delay an improvement must last, given the preceding status.
    probation_ms: u64,
}

impl History {
    /// The delay of an outage runs from its start, whichever node was the leader then.
    fn resume(record: &Outage, status: Status, now: Now) -> Self {
        let is_pending = record.state == State::Open && record.notified != Status::Down;
        let loss_ms = if is_pending { now.unix_ms.saturating_sub(record.since_ms) } else { 0 };

        Self {
            status,
            since_ms: now.tick_ms,
            updated_ms: now.tick_ms,
            loss_ms,
            has_recovered: false,
            relapse_ms: 0,
            probation_ms: 0,
        }
    }

    fn update(&mut self, status: Status, reported: Status, now_ms: u64, delay_ms: u64) {
        let elapsed_ms = now_ms.saturating_sub(self.updated_ms);
        self.updated_ms = now_ms;
        self.loss_ms = match self.status > reported {
            true => (self.loss_ms + elapsed_ms).min(grouping_deadline_ms(delay_ms)),
            false => self.loss_ms.saturating_sub(elapsed_ms),
        };

        if status != self.status {
            if std::mem::take(&mut self.has_recovered) {
                self.relapse_ms = self.status_age_ms();
            }
            let required_ms = (self.status_age_ms() / 2).min(RECOVERY_DELAYS_MAX * delay_ms);
            self.probation_ms = required_ms.saturating_sub(delay_ms);
            self.status = status;
            self.since_ms = now_ms;
        }
    }

    fn status_age_ms(&self) -> u64 {
        self.updated_ms.saturating_sub(self.since_ms)
    }

    /// The time that counts towards the delay of the next event. An improvement must be
    /// uninterrupted, and outlast the one that ended in a relapse.
    fn change_age_ms(&self, reported: Status) -> u64 {
        match self.status > reported {
            true => self.loss_ms,
            false => self.status_age_ms().saturating_sub(self.relapse_ms.max(self.probation_ms)),
        }
    }

    fn mark_reported(&mut self) {
        self.loss_ms = 0;
        self.has_recovered = self.status == Status::Up;
    }

    /// Whether the history of a service that is up can still affect an event.
    fn is_relevant(&self, delay_ms: u64) -> bool {
        self.loss_ms > 0 || self.has_recovered && self.status_age_ms() < RELAPSE_DELAYS * delay_ms
    }
}

/// The age at which a change no longer waits for others.
fn grouping_deadline_ms(delay_ms: u64) -> u64 {
    delay_ms + delay_ms.min(GROUPING_MS)
}

pub struct Notifier {
    delay_ms: u64,
    loss_percent: u32,
    /// Those of the records, and of at most [`OUTAGES_MAX`] recent ones.
    histories: BTreeMap<ResourceName, History>,
}

impl Notifier {
    pub fn new(delay_ms: u64, loss_percent: u32) -> Self {
        Self { delay_ms, loss_percent, histories: BTreeMap::new() }
    }

    /// Returns the notifications that are due, and notes them in the table. Call it after the
    /// tracker, with the observations of all records and shortfalls.
    pub fn evaluate(
        &mut self,
        table: &mut Outages,
        shortfalls: &Shortfalls,
        observations: &Observations,
        now: Now,
    ) -> Vec<Notification> {
        let mut records = table.take_records();
        for (service, expected) in shortfalls {
            if observations.get(service).is_some_and(|it| it.clients.connected.count > 0) {
                let record = Outage::available(service, *expected, now);
                records.entry(service.clone()).or_insert(record);
            }
        }

        let mut earlier = std::mem::take(&mut self.histories);
        let mut due = Vec::new();
        records.retain(|service, record| {
            let Some(seen) = observations.get(service) else { return true };
            let status = self.status(record, seen);
            if status == Status::Up && record.notified == Status::Up {
                return record.state != State::Available;
            }

            let mut history =
                earlier.remove(service).unwrap_or_else(|| History::resume(record, status, now));
            history.update(status, record.notified, now.tick_ms, self.delay_ms);
            due.extend(record.to_notification(seen, &history));
            self.histories.insert(service.clone(), history);
            true
        });
        self.keep_recent_histories(earlier, now.tick_ms);
        self.retain_due(&mut due);

        for Notification { service, status, .. } in &due {
            self.histories.entry(service.clone()).and_modify(History::mark_reported);
            records.entry(service.clone()).and_modify(|it| it.notified = *status);
        }
        table.set_records(records);
        due
    }

    fn status(&self, record: &Outage, seen: &Observation) -> Status {
        match record.state {
            State::Open => Status::Down,
            // The service is not down, but it has not recovered either.
            _ if seen.available == 0 => record.notified,
            _ if is_degraded(seen.available, record.expected, self.loss_percent) => {
                Status::Degraded
            }
            _ => Status::Up,
        }
    }

    /// Takes the histories of the services that have no outage now.
    fn keep_recent_histories(
        &mut self,
        mut histories: BTreeMap<ResourceName, History>,
        now_ms: u64,
    ) {
        let delay_ms = self.delay_ms;
        histories.retain(|_, history| {
            history.update(Status::Up, Status::Up, now_ms, delay_ms);
            history.is_relevant(delay_ms)
        });
        self.histories.extend(histories.into_iter().take(OUTAGES_MAX));
    }

    /// Keeps the changes that have lasted for the delay, or none while they wait for the others.
    fn retain_due(&self, changes: &mut Vec<Notification>) {
        let delay_ms = self.delay_ms;
        let count = changes.len();
        changes.retain(|it| it.age_ms >= delay_ms);

        let wait_ms = grouping_deadline_ms(delay_ms);
        if changes.len() < count && changes.iter().all(|it| it.age_ms < wait_ms) {
            changes.clear();
        }
    }
}

impl Outage {
    fn available(service: &ResourceName, expected: u32, now: Now) -> Self {
        Self {
            service: service.clone(),
            state: State::Available,
            since_ms: now.unix_ms,
            expected,
            ..Self::default()
        }
    }

    fn to_notification(&self, seen: &Observation, history: &History) -> Option<Notification> {
        let mut subscribers = seen.clients.connected.count;
        if self.has_lost_subscribers && !self.ends_with_subscribers {
            subscribers = self.subscribers.count;
        }

        // An outage whose subscribers have left is about to end.
        let is_unwanted = subscribers == 0 && self.notified == Status::Up;
        if is_unwanted || history.status == self.notified {
            return None;
        }

        Some(Notification {
            service: self.service.clone(),
            status: history.status,
            available: seen.available,
            expected: self.expected,
            subscribers,
            age_ms: history.change_age_ms(self.notified),
        })
    }
}
