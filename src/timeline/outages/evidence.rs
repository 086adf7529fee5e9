//! The losses and dismissals that a node has seen, until the leader has decided on them.

use super::observation::{Clients, Subscribers};
use super::{Dismissal, EXPIRY_MS, OUTAGES_MAX, Outages};
use crate::record::is_default;
use ahash::AHashSet;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Two nodes' losses of a service are the same one if their times are closer than this.
const SAME_LOSS_MS: u64 = 60_000;

/// A service has lost its last available instance.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Loss {
    pub since_ms: u64,
    /// The available instances before.
    pub previous: u32,
    pub providers: u32,
    /// The node's subscribers at that time, which may be gone when a leader asks.
    #[serde(skip_serializing_if = "is_default")]
    pub subscribers: Subscribers,
    #[serde(skip_serializing_if = "is_default")]
    pub is_withdrawn: bool,
}

impl Loss {
    pub fn add_clients(&mut self, clients: &Clients) {
        self.subscribers.include(&clients.connected);
        self.subscribers.include(&clients.vanished);
        if clients.has_timed_out {
            self.subscribers.include(&clients.vanished_earlier);
        }
        self.is_withdrawn |= clients.is_withdrawn;
    }

    fn merge(&mut self, other: &Self) {
        if self.since_ms.abs_diff(other.since_ms) < SAME_LOSS_MS {
            self.subscribers.add(&other.subscribers);
            self.is_withdrawn |= other.is_withdrawn;
        } else if other.since_ms > self.since_ms {
            *self = other.clone();
        }
    }
}

/// Identifies one node's entry about one service, so that a later entry is not confirmed with it.
pub type Receipt = u32;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Entry {
    #[serde(skip_serializing_if = "is_default")]
    pub loss: Option<Loss>,
    #[serde(skip_serializing_if = "is_default")]
    pub dismissal: Option<Dismissal>,
}

impl Entry {
    fn times(&self) -> [u64; 2] {
        let lost_ms = self.loss.as_ref().map_or(0, |it| it.since_ms);
        let dismissed_ms = self.dismissal.as_ref().map_or(0, |it| it.time);
        [lost_ms, dismissed_ms]
    }

    fn latest_ms(&self) -> u64 {
        self.times().into_iter().fold(0, u64::max)
    }

    fn receipt(&self, service: &ResourceName) -> Receipt {
        let times = crc32c::crc32c(self.times().map(u64::to_le_bytes).as_flattened());
        service.parts().map(str::as_bytes).into_iter().fold(times, crc32c::crc32c_append)
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Evidence(BTreeMap<ResourceName, Entry>);

/// A list of pairs, because the keys of a JSON object are strings.
impl Serialize for Evidence {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(&self.0)
    }
}

impl<'de> Deserialize<'de> for Evidence {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::deserialize(deserializer).map(|pairs| Self(BTreeMap::from_iter(pairs)))
    }
}

impl Evidence {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn services(&self) -> impl Iterator<Item = &ResourceName> {
        self.0.keys()
    }

    pub fn contains(&self, service: &ResourceName) -> bool {
        self.0.contains_key(service)
    }

    pub(super) fn get(&self, service: &ResourceName) -> Option<&Entry> {
        self.0.get(service)
    }

    pub fn add_loss(&mut self, service: ResourceName, loss: Loss) {
        self.0.entry(service).or_default().loss = Some(loss);
    }

    /// Call this when a service has an available instance again.
    pub fn add_recovery(&mut self, service: &ResourceName) {
        self.0.remove(service);
    }

    /// Dismisses the outage of a service or, if `target` has only a namespace, all outages in it.
    pub fn add_dismissal(&mut self, target: &ResourceName, dismissal: &Dismissal, table: &Outages) {
        let mut services = vec![target.clone()];
        if target.name.is_empty() {
            let known = table.records().map(|it| &it.service).chain(self.services());
            services = known.filter(|it| it.namespace == target.namespace).cloned().collect();
        }

        for service in services {
            let since_ms = table.record_of(service.parts()).map_or(0, |it| it.since_ms);
            let entry = self.0.entry(service).or_default();
            // It follows all that this node knows, even if the clock of its own node is behind.
            let time = dismissal.time.max(since_ms).max(entry.latest_ms());
            entry.dismissal = Some(Dismissal { time, user: dismissal.user.clone() });
        }
    }

    /// Drops expired entries, and those beyond the limit. Returns the number of the latter.
    pub fn enforce_limits(&mut self, now_ms: u64) -> u64 {
        self.0.retain(|_, entry| now_ms.saturating_sub(entry.latest_ms()) < EXPIRY_MS);

        let excess = self.0.len().saturating_sub(OUTAGES_MAX);
        if excess > 0 {
            let mut all = Vec::from_iter(std::mem::take(&mut self.0));
            let mut counts = BTreeMap::<String, usize>::new();
            for (service, _) in &all {
                *counts.entry(service.namespace.clone()).or_default() += 1;
            }

            all.sort_by_cached_key(|(service, entry)| {
                let is_unused = entry.loss.as_ref().is_some_and(|it| it.subscribers.count == 0);
                (!is_unused, Reverse(counts[&service.namespace]), entry.latest_ms())
            });
            self.0.extend(all.into_iter().skip(excess));
        }
        excess as u64
    }

    /// Adds the evidence of another node.
    pub fn merge(&mut self, other: &Self) {
        for (service, Entry { loss, dismissal }) in &other.0 {
            let own = self.0.entry(service.clone()).or_default();
            match (&mut own.loss, loss) {
                (Some(own), Some(other)) => own.merge(other),
                (Some(_), None) => {}
                (own @ None, other) => own.clone_from(other),
            }

            if dismissal.as_ref().map(|it| it.time) > own.dismissal.as_ref().map(|it| it.time) {
                own.dismissal.clone_from(dismissal);
            }
        }
    }

    pub fn receipts(&self) -> impl Iterator<Item = Receipt> {
        self.0.iter().map(|(service, entry)| entry.receipt(service))
    }

    /// Forgets the entries on which the leader has decided.
    pub fn confirm(&mut self, receipts: &[Receipt]) {
        let receipts = AHashSet::from_iter(receipts);
        self.0.retain(|service, entry| !receipts.contains(&entry.receipt(service)));
    }
}
