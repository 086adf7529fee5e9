//! Decides, without I/O, when the outage of a subscribed service begins and ends.
//!
//! Every node notes the services that lose their last available instance, so that any can become
//! the leader. Only the leader turns losses into [`Outages`], which all nodes store.

use crate::grouping::PROCESS_PAUSE_MS;
use crate::record::{Kind, Record, Scope};
use crate::row::{first_subscribers, to_name};
use nacre_messages::timeline::OpenOutage;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The most open outages, and also the most losses that wait for a subscriber.
pub const OUTAGES_MAX: usize = 5_000;

/// A dead service is forgotten after this time without a subscriber.
pub const UNUSED_MS: u64 = 900_000;

/// What is down now.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Outages {
    /// The Raft term of the last change, and the number of changes.
    pub version: (u64, u64),
    /// Sorted by service.
    pub services: Vec<Outage>,
    /// The members that were recorded as unreachable.
    pub nodes: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Outage {
    pub service: ResourceName,
    pub since_ms: u64,
    providers: u32,
    subscribers: Subscribers,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Subscribers {
    pub count: u64,
    pub names: Vec<String>,
}

impl Subscribers {
    pub fn add(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.names = first_subscribers(self.names.iter().chain(&other.names));
    }
}

impl Outage {
    pub fn name(&self) -> [&str; 3] {
        self.service.parts()
    }

    fn to_record(&self, kind: Kind, time: u64, available: u32) -> Record {
        let mut record = Record::new(time.max(self.since_ms), kind, Scope::Service, self.name());
        let details = &mut record.details;
        details.providers = self.providers;
        details.total = Some(available.into());

        if kind == Kind::ServiceDown {
            details.count = Some(self.subscribers.count);
            details.subscribers = self.subscribers.names.clone();
        } else {
            details.duration_ms = Some(time.saturating_sub(self.since_ms));
        }
        record
    }
}

impl Outages {
    pub fn find(&self, service: [&str; 3]) -> Option<&Outage> {
        let at = self.services.binary_search_by(|it| it.name().cmp(&service)).ok()?;
        Some(&self.services[at])
    }

    /// Returns one row for the selected services that lost the same providers, latest first.
    pub fn to_rows(&self, is_selected: &dyn Fn([&str; 3]) -> bool) -> Vec<OpenOutage> {
        let mut all = Vec::from_iter(self.services.iter().filter(|it| is_selected(it.name())));
        all.sort_by_key(|it| (&it.service.namespace, it.providers, it.since_ms));
        let groups = all.chunk_by(|one, next| {
            (&one.service.namespace, one.providers) == (&next.service.namespace, next.providers)
                && one.providers != 0
                && next.since_ms - one.since_ms <= PROCESS_PAUSE_MS
        });

        let mut rows = Vec::from_iter(groups.map(|group| OpenOutage {
            namespace_id: group[0].service.namespace.clone(),
            services: group.iter().map(|it| to_name(&it.service)).collect(),
            since: group[0].since_ms,
            subscriber_count: group.iter().map(|it| it.subscribers.count).fold(0, u64::max),
            subscribers: first_subscribers(group.iter().flat_map(|it| &it.subscribers.names)),
        }));
        rows.sort_by_key(|row| std::cmp::Reverse(row.since));
        rows
    }
}

/// A service has lost its last available instance.
#[derive(Debug, Clone, Copy)]
pub struct Loss {
    pub since_ms: u64,
    /// The available instances before.
    pub previous: u32,
    pub providers: u32,
}

/// The present state of a service.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    pub available: u32,
    /// When `available` last rose from 0.
    pub up_since_ms: u64,
    /// Those on all nodes.
    pub subscribers: Subscribers,
}

#[derive(Debug, Default)]
pub struct OutageTracker {
    losses: BTreeMap<ResourceName, Loss>,
    /// Since when each open outage has had no subscriber.
    unused_since_ms: BTreeMap<ResourceName, u64>,
    /// When operators have declared that services are gone for good.
    dismissed_ms: BTreeMap<ResourceName, u64>,
    /// The number of losses that were not tracked because of [`OUTAGES_MAX`].
    pub omitted: u64,
}

impl OutageTracker {
    /// Adds new losses. At the limit, they replace the oldest, which have found no subscriber.
    pub fn add_losses(&mut self, losses: Vec<(ResourceName, Loss)>) {
        self.losses.extend(losses);

        let excess = self.losses.len().saturating_sub(OUTAGES_MAX);
        if excess > 0 {
            let mut all = Vec::from_iter(std::mem::take(&mut self.losses));
            all.sort_by_key(|(_, loss)| loss.since_ms);
            self.losses.extend(all.into_iter().skip(excess));
            self.omitted += excess as u64;
        }
    }

    pub fn expire_losses(&mut self, now_ms: u64) {
        self.losses.retain(|_, loss| now_ms < loss.since_ms + UNUSED_MS);
        self.dismissed_ms.retain(|_, time| now_ms < *time + UNUSED_MS);
    }

    /// Retires an outage of the service that has begun by `time`, at its next evaluation.
    pub fn dismiss(&mut self, name: ResourceName, time: u64) {
        if self.dismissed_ms.len() >= OUTAGES_MAX {
            self.dismissed_ms.pop_first();
        }
        self.dismissed_ms.insert(name, time);
    }

    /// On a follower: forgets the losses that have ended, or that the leader has recorded.
    pub fn follow(&mut self, recovered: &[ResourceName], outages: &Outages) {
        for name in recovered.iter().chain(outages.services.iter().map(|it| &it.service)) {
            self.losses.remove(name);
        }
        self.unused_since_ms.clear();
    }

    pub fn has_loss(&self, name: &ResourceName) -> bool {
        self.losses.contains_key(name)
    }

    /// The services whose state the leader must check from time to time.
    pub fn suspects(&self, outages: &Outages) -> BTreeSet<ResourceName> {
        self.losses.keys().chain(outages.services.iter().map(|it| &it.service)).cloned().collect()
    }

    /// On the leader: updates the outages, and returns the records of the changes.
    pub fn evaluate(
        &mut self,
        outages: &mut Outages,
        observations: Vec<(ResourceName, Observation)>,
        now_ms: u64,
    ) -> Vec<Record> {
        let mut open =
            BTreeMap::from_iter(outages.services.drain(..).map(|it| (it.service.clone(), it)));
        let mut records = Vec::new();

        for (name, Observation { available, up_since_ms, subscribers }) in observations {
            let is_used = subscribers.count > 0;
            let is_decided = is_used || available > 0 || open.contains_key(&name);
            let loss = is_decided.then(|| self.losses.remove(&name)).flatten();

            match loss.filter(|_| is_used && !open.contains_key(&name)) {
                Some(_) if open.len() >= OUTAGES_MAX => self.omitted += 1,
                Some(Loss { since_ms, previous, providers }) => {
                    let outage = Outage { service: name.clone(), since_ms, providers, subscribers };
                    records.push(outage.to_record(Kind::ServiceDown, since_ms, previous));
                    open.insert(name.clone(), outage);
                }
                None => {}
            }

            let Some(outage) = open.get(&name) else { continue };
            let unused_since_ms = self.unused_since_ms.remove(&name).unwrap_or(now_ms);
            if available > 0 {
                records.push(outage.to_record(Kind::ServiceRecovered, up_since_ms, available));
                open.remove(&name);
            } else if self.dismissed_ms.get(&name).is_some_and(|time| *time >= outage.since_ms) {
                let mut record = outage.to_record(Kind::ServiceRetired, now_ms, 0);
                record.details.cause = "operator".to_owned();
                records.push(record);
                open.remove(&name);
            } else if !is_used && now_ms >= unused_since_ms + UNUSED_MS {
                records.push(outage.to_record(Kind::ServiceRetired, now_ms, 0));
                open.remove(&name);
            } else if !is_used {
                self.unused_since_ms.insert(name, unused_since_ms);
            }
        }

        outages.services.extend(open.into_values());
        records
    }
}
