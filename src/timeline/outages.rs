//! The one answer to whether a service is down: a table of records, which every view reads.
//!
//! Every node notes the losses and dismissals that it sees as [`evidence`], and keeps them until a
//! quorum has the leader's decision. The leader's [`tracker`] derives the table from that evidence
//! and from the present state of the services. Its [`notifier`] only delays and merges changes of
//! the table. None of them does I/O.

pub mod evidence;
pub mod notifier;
pub mod observation;
pub mod tracker;

use crate::grouping::PROCESS_PAUSE_MS;
use crate::members::MemberTimelines;
use crate::record::is_default;
use crate::row::{first_subscribers, to_name};
use nacre_messages::timeline::{OpenOutage, ServiceOutage};
use nacre_types::ResourceName;
use observation::Subscribers;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The most open outages, and also the most losses that wait for the leader.
pub const OUTAGES_MAX: usize = 5_000;

/// Beyond [`OUTAGES_MAX`], a namespace may still have this many, so that no tenant hides another's.
pub const RESERVED_PER_NAMESPACE: usize = 100;

/// The most outages that are opened beyond [`OUTAGES_MAX`].
pub const RESERVED_MAX: usize = 1_000;

/// How long a dead service is remembered without a subscriber.
pub const EXPIRY_MS: u64 = 86_400_000;

/// What the leader has decided. All nodes store a copy.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Outages {
    /// The Raft term of the last change, and a number that rises with each change of that term.
    pub version: (u64, u64),
    /// The open outages, sorted by service.
    pub services: Vec<Outage>,
    /// The other records, sorted by service. Release 0.5.0 would take them for open outages if they
    /// were in `services`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub closed: Vec<Outage>,
    /// The members that were recorded as unreachable.
    pub nodes: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub timelines: MemberTimelines,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outage {
    pub service: ResourceName,
    #[serde(skip_serializing_if = "is_default")]
    pub state: State,
    pub since_ms: u64,
    /// The available instances before it began.
    #[serde(skip_serializing_if = "is_default")]
    expected: u32,
    /// Equal for services that have lost the same providers; 0 if unknown.
    providers: u32,
    /// Those that needed the service when the outage began.
    pub subscribers: Subscribers,
    /// False after a crash, which may have taken the subscribers with it.
    #[serde(skip_serializing_if = "is_default")]
    ends_with_subscribers: bool,
    /// Whether all subscribers have vanished too. A later one that leaves then ends nothing.
    #[serde(skip_serializing_if = "is_default")]
    is_cascade: bool,
    /// Whether it is open although no subscriber is connected.
    #[serde(skip_serializing_if = "is_default")]
    pub has_lost_subscribers: bool,
    /// What the webhooks were last sent.
    #[serde(skip_serializing_if = "is_default")]
    pub notified: Status,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// The service is down.
    #[default]
    Open,
    /// The service has lost its last instance, but no other application needs it.
    Unneeded,
    /// It stays closed until the service has had an instance again.
    Dismissed(Dismissal),
    /// The service has instances. The record remains only for a notification.
    Available,
}

/// A user has dismissed an outage, or has deleted its service or namespace.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Dismissal {
    pub time: u64,
    pub user: String,
}

/// Ordered from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Status {
    #[default]
    Up,
    Degraded,
    Down,
}

impl Outage {
    pub fn name(&self) -> [&str; 3] {
        self.service.parts()
    }

    /// Returns `None` unless the outage is open or dismissed.
    pub fn to_message(&self) -> Option<ServiceOutage> {
        let dismissal = match &self.state {
            State::Open => None,
            State::Dismissed(dismissal) => Some(dismissal),
            State::Unneeded | State::Available => return None,
        };

        Some(ServiceOutage {
            since: self.since_ms,
            subscriber_count: self.subscribers.count,
            subscribers: self.subscribers.names.clone(),
            dismissed_at: dismissal.map(|it| it.time),
            dismissed_by: dismissal.map(|it| it.user.clone()).unwrap_or_default(),
        })
    }
}

fn search<'a>(sorted: &'a [Outage], service: [&str; 3]) -> Option<&'a Outage> {
    let at = sorted.binary_search_by(|it| it.name().cmp(&service)).ok()?;
    Some(&sorted[at])
}

impl Outages {
    /// Returns the service's open outage. The service is down if and only if it has one.
    pub fn find(&self, service: [&str; 3]) -> Option<&Outage> {
        search(&self.services, service)
    }

    /// Returns the service's record in any state.
    pub fn record_of(&self, service: [&str; 3]) -> Option<&Outage> {
        self.find(service).or_else(|| search(&self.closed, service))
    }

    pub fn is_dismissed(&self, service: [&str; 3]) -> bool {
        search(&self.closed, service).is_some_and(|it| matches!(it.state, State::Dismissed(_)))
    }

    pub fn records(&self) -> impl Iterator<Item = &Outage> {
        self.services.iter().chain(&self.closed)
    }

    /// Makes a changed table newer than the one that it was copied from. `tick_ms` is the leader's
    /// monotonic time, so the table is also newer than one that only a slow node has received.
    pub fn raise_version(&mut self, term: u64, tick_ms: u64) {
        let (last_term, number) = self.version;
        self.version = (term, tick_ms).max((last_term, number.saturating_add(1)));
    }

    /// Returns the selected outages, latest first. With `merges`, those of services that have lost
    /// the same providers are one row.
    pub fn to_rows(
        &self,
        is_selected: &dyn Fn([&str; 3]) -> bool,
        merges: bool,
    ) -> Vec<OpenOutage> {
        let mut all = Vec::from_iter(self.services.iter().filter(|it| is_selected(it.name())));
        all.sort_by_key(|it| (&it.service.namespace, it.providers, it.since_ms));
        let groups = all.chunk_by(|one, next| {
            (&one.service.namespace, one.providers) == (&next.service.namespace, next.providers)
                && merges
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
