//! Decides from samples, without I/O, when a service is down, degraded or has recovered.

use nacre_node::hooks::ServiceAlertSettings;
use nacre_node::hooks::webhook::event::ServiceAlert;
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_types::ResourceName;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::collections::{BTreeMap, BTreeSet};

/// The most services that are evaluated at a time, which also bounds the open outages.
pub const SUSPECTS_MAX: usize = 5_000;

/// After this time, fewer instances are a service's normal size. An open outage keeps the old one.
const SHRINK_MS: u64 = 600_000;

/// How long an alert that is due waits for other services, to be reported together with them.
const GROUPING_MS: u64 = 15_000;

/// An outage is forgotten after this time, unless subscribers still have no instance.
const EXPIRY_MS: u64 = 86_400_000;

/// A service that fails within this many delays of its recovery is in a slow crash loop.
const RELAPSE_DELAYS: u64 = 5;

/// An improvement must last half as long as the failure before it, up to this many delays.
/// Kubernetes restarts a crashing container every five minutes, and it may then run for a while.
const RECOVERY_DELAYS_MAX: u64 = 3;

/// A service's key, which nodes exchange as namespace, group and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name(pub ServiceKey);

impl Serialize for Name {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.parts().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let ResourceName { namespace, group, name } = ResourceName::deserialize(deserializer)?;
        let key = ServiceKey::new(&namespace, &group, &name);
        key.map(Self).map_err(|_| de::Error::custom("the service name is too long"))
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    pub instances: u32,
    pub available: u32,
    pub subscribers: u64,
}

/// One node's view of all services.
#[derive(Debug, Default)]
pub struct Sample {
    pub services: BTreeMap<Name, Counts>,
    pub is_complete: bool,
    pub tick_ms: u64,
    pub unix_ms: u64,
}

impl Sample {
    pub fn get(&self, name: &Name) -> Counts {
        self.services.get(name).copied().unwrap_or_default()
    }
}

/// Ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Status {
    Up,
    Degraded,
    Down,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Outage {
    expected: u32,
    /// The Unix time of the loss.
    since_ms: u64,
    /// `Up` until the first alert.
    reported: Status,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Outages {
    /// The Raft term of the last change, and the number of changes.
    pub version: (u64, u64),
    open: Vec<(Name, Outage)>,
}

/// A service's normal number of available instances. It follows only lasting changes.
struct Baseline {
    expected: u32,
    /// The count nearest to `expected` since `since_ms`, when the count left that value.
    nearest: u32,
    since_ms: u64,
}

impl Baseline {
    fn new(expected: u32) -> Self {
        Self { expected, nearest: expected, since_ms: 0 }
    }

    fn update(&mut self, available: u32, now_ms: u64, growth_ms: u64) {
        if available.cmp(&self.expected) != self.nearest.cmp(&self.expected) {
            self.nearest = available;
            self.since_ms = now_ms;
        } else if available.abs_diff(self.expected) < self.nearest.abs_diff(self.expected) {
            self.nearest = available;
        }

        let period_ms = if available > self.expected { growth_ms } else { SHRINK_MS };
        if now_ms >= self.since_ms + period_ms {
            self.expected = self.nearest;
        }
    }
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
    fn new(status: Status, now_ms: u64) -> Self {
        Self {
            status,
            since_ms: now_ms,
            updated_ms: now_ms,
            loss_ms: 0,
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

/// A status that differs from the reported one.
struct Change {
    name: Name,
    /// The outage as it will be once the change is reported.
    outage: Outage,
    subscribers: u64,
    age_ms: u64,
}

/// The age at which a change no longer waits for others.
fn grouping_deadline_ms(delay_ms: u64) -> u64 {
    delay_ms + delay_ms.min(GROUPING_MS)
}

pub struct Detector {
    settings: ServiceAlertSettings,
    baselines: BTreeMap<Name, Baseline>,
    /// Those of the suspects, and of at most [`SUSPECTS_MAX`] recent ones.
    histories: BTreeMap<Name, History>,
}

impl Detector {
    pub fn new(settings: ServiceAlertSettings) -> Self {
        Self { settings, baselines: BTreeMap::new(), histories: BTreeMap::new() }
    }

    /// Call it instead of [`Self::evaluate`] while the status of services is unknown.
    pub fn restart_delays(&mut self) {
        self.histories.clear();
    }

    fn status(&self, available: u32, expected: u32) -> Status {
        let lost = u64::from(expected.saturating_sub(available));
        let is_degraded = lost * 100 > u64::from(expected) * u64::from(self.settings.loss_percent);
        match available {
            0 => Status::Down,
            _ if is_degraded => Status::Degraded,
            _ => Status::Up,
        }
    }

    /// Updates the baselines. Returns the services to evaluate, and the number beyond the limit.
    pub fn observe(&mut self, sample: &Sample, outages: &Outages) -> (Vec<Name>, usize) {
        for (name, counts) in sample.services.iter().filter(|(_, it)| it.available > 0) {
            self.baselines.entry(name.clone()).or_insert(Baseline::new(counts.available));
        }
        self.baselines.retain(|name, baseline| {
            baseline.update(sample.get(name).available, sample.tick_ms, self.settings.delay_ms);
            baseline.expected > 0
        });

        let all = self.baselines.iter();
        let lost = all.filter(|(name, it)| {
            self.status(sample.get(name).available, it.expected) != Status::Up
        });
        select(outages, lost.map(|(name, _)| name), SUSPECTS_MAX)
    }

    /// Returns the services that get metrics, and the number beyond the limit.
    pub fn exported(&self, sample: &Sample, outages: &Outages) -> (Vec<Name>, usize) {
        if self.settings.metrics_max == 0 {
            return (Vec::new(), 0);
        }

        let provided = sample.services.iter().filter(|(_, it)| it.instances > 0);
        let all: BTreeSet<_> =
            provided.map(|(name, _)| name).chain(self.baselines.keys()).collect();
        select(outages, all.into_iter(), self.settings.metrics_max)
    }

    /// Updates `outages`, given the result of [`Self::observe`] with the subscribers of all nodes.
    pub fn evaluate(
        &mut self,
        sample: &Sample,
        suspects: Vec<(Name, u64)>,
        outages: &mut Outages,
        term: u64,
    ) -> Vec<ServiceAlert> {
        let mut open: BTreeMap<_, _> = outages.open.iter().cloned().collect();
        let mut earlier = std::mem::take(&mut self.histories);
        let mut changes = Vec::new();

        for (name, subscribers) in suspects {
            let expected = self.baselines.get(&name).map_or(0, |it| it.expected);
            let new = Outage { expected, since_ms: sample.unix_ms, reported: Status::Up };
            let outage = open.remove(&name).unwrap_or(new);
            let status = self.status(sample.get(&name).available, outage.expected);

            let is_old = sample.unix_ms.saturating_sub(outage.since_ms) >= EXPIRY_MS;
            let is_over = match outage.reported {
                Status::Up => status == Status::Up,
                Status::Degraded => is_old,
                Status::Down => is_old && subscribers == 0,
            };
            if is_over {
                continue;
            }

            // The delay also runs without subscribers: the 1.x SDK polls an empty service so
            // rarely that its subscription expires in between.
            let mut history = earlier.remove(&name).unwrap_or(History::new(status, sample.tick_ms));
            history.update(status, outage.reported, sample.tick_ms, self.settings.delay_ms);
            let age_ms = history.change_age_ms(outage.reported);
            self.histories.insert(name.clone(), history);
            if outage.reported == Status::Up && subscribers == 0 {
                continue;
            }

            open.insert(name.clone(), outage);
            if status != outage.reported {
                let outage = Outage { reported: status, ..outage };
                changes.push(Change { name, outage, subscribers, age_ms });
            }
        }
        self.keep_recent_histories(earlier, sample.tick_ms);
        self.retain_due(&mut changes);

        let mut alerts = Vec::new();
        for Change { name, outage, subscribers, .. } in changes {
            self.histories.entry(name.clone()).and_modify(History::mark_reported);
            match outage.reported {
                Status::Up => open.remove(&name),
                _ => open.insert(name.clone(), outage),
            };

            let event = match outage.reported {
                Status::Up => "service.recovered",
                Status::Degraded => "service.degraded",
                Status::Down => "service.down",
            };
            let available = sample.get(&name).available;
            let expected = outage.expected;
            alerts.push(ServiceAlert { event, service: name.0, available, expected, subscribers });
        }

        let open = Vec::from_iter(open);
        if open != outages.open {
            let (last_term, count) = outages.version;
            *outages = Outages { version: (term.max(last_term), count.saturating_add(1)), open };
        }
        alerts
    }

    /// Takes the histories of the services that have no outage now.
    fn keep_recent_histories(&mut self, mut histories: BTreeMap<Name, History>, now_ms: u64) {
        let delay_ms = self.settings.delay_ms;
        histories.retain(|_, history| {
            history.update(Status::Up, Status::Up, now_ms, delay_ms);
            history.is_relevant(delay_ms)
        });
        self.histories.extend(histories.into_iter().take(SUSPECTS_MAX));
    }

    /// Keeps the changes that have lasted for the delay, or none while they wait for the others.
    fn retain_due(&self, changes: &mut Vec<Change>) {
        let delay_ms = self.settings.delay_ms;
        let count = changes.len();
        changes.retain(|it| it.age_ms >= delay_ms);

        let wait_ms = grouping_deadline_ms(delay_ms);
        if changes.len() < count && changes.iter().all(|it| it.age_ms < wait_ms) {
            changes.clear();
        }
    }
}

/// Takes up to `limit` services, first those with an outage. Also returns how many are left.
fn select<'a>(
    outages: &'a Outages,
    others: impl Iterator<Item = &'a Name>,
    limit: usize,
) -> (Vec<Name>, usize) {
    let open: BTreeSet<_> = outages.open.iter().map(|(name, _)| name).collect();
    let mut all = open.iter().copied().chain(others.filter(|name| !open.contains(name)));
    (all.by_ref().take(limit).cloned().collect(), all.count())
}
