//! Three nodes track outages through crashes, partitions, elections, restarts and dismissals.
//!
//! The tracker, the notifier, the evidence and their encodings are the real ones. The rounds follow
//! `src/control/timeline/outages/leader.rs`, with crashes between their steps. A new table may
//! reach only some nodes, and the response of a slow one may come too late.

use crate::outages::evidence::{Evidence, Loss};
use crate::outages::notifier::{Notifier, Shortfalls};
use crate::outages::observation::Observation;
use crate::outages::tracker::{Observations, Tracker};
use crate::outages::{Dismissal, Outages, Status};
use crate::record::{Kind, Record};
use nacre_types::{Now, ResourceName};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;

const DELAY_MS: u64 = 30_000;

/// Longer than the slowest recovery notification.
const QUIET_SECONDS: u64 = 300;

#[derive(Clone, Copy, PartialEq)]
enum PlantedFault {
    OnlyOwnEvidence,
    ReceiptsBeforeQuorum,
    EvidenceNotStored,
    VersionIsReused,
}

#[derive(Debug, Default)]
struct Service {
    is_up: bool,
    has_subscriber: bool,
    is_withdrawn: bool,
    /// Whether it has crashed while it had a subscriber.
    has_crashed_in_use: bool,
    is_dismissed: bool,
    /// Whether it has recovered, or has died without a subscriber, since the last quiet period.
    has_changed: bool,
    last_event: Option<Kind>,
    /// Only a minority is known to have that event, so a later table need not follow from it.
    is_event_unconfirmed: bool,
    notified: Status,
}

impl Service {
    fn is_down(&self) -> bool {
        !self.is_up && !self.is_dismissed && (self.has_subscriber || self.has_crashed_in_use)
    }

    fn observe(&self) -> Observation {
        let mut seen = Observation { available: self.is_up.into(), ..Observation::default() };
        seen.clients.connected.count = self.has_subscriber.into();
        seen.clients.is_withdrawn = self.is_withdrawn;
        seen
    }
}

#[derive(Default)]
struct Node {
    is_stopped: bool,
    is_isolated: bool,
    table: Outages,
    evidence: Evidence,
}

struct Leader {
    node: usize,
    tracker: Tracker,
    notifier: Notifier,
}

impl Leader {
    fn new(node: usize) -> Self {
        Self { node, tracker: Tracker::default(), notifier: Notifier::new(DELAY_MS, 100) }
    }
}

struct Cluster {
    random: StdRng,
    fault: Option<PlantedFault>,
    now_ms: u64,
    is_quiet: bool,
    term: u64,
    leader: Option<Leader>,
    nodes: [Node; 3],
    services: BTreeMap<ResourceName, Service>,
}

impl Cluster {
    fn new(seed: u64, fault: Option<PlantedFault>) -> Self {
        let service = |number: u32| {
            let name = ResourceName::new("n", "g", &number.to_string());
            (name, Service { is_up: true, has_subscriber: true, ..Service::default() })
        };

        Self {
            random: StdRng::seed_from_u64(seed),
            fault,
            now_ms: 0,
            is_quiet: false,
            term: 0,
            leader: None,
            nodes: Default::default(),
            services: (0..6).map(service).collect(),
        }
    }

    fn chance(&mut self, percent: u32) -> bool {
        !self.is_quiet && self.random.random_ratio(percent, 100)
    }

    /// The running nodes that `node` reaches, including itself.
    fn reachable_from(&self, node: usize) -> Vec<usize> {
        let is_linked =
            |other: usize| !self.nodes[node].is_isolated && !self.nodes[other].is_isolated;
        let running =
            (0..3).filter(|it| !self.nodes[node].is_stopped && !self.nodes[*it].is_stopped);
        running.filter(|other| *other == node || is_linked(*other)).collect()
    }

    fn stop(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let files = serde_json::to_vec(&(&node.table, &node.evidence)).unwrap();
        (node.table, node.evidence) = serde_json::from_slice(&files).unwrap();
        node.is_stopped = true;

        if self.fault == Some(PlantedFault::EvidenceNotStored) {
            node.evidence = Evidence::default();
        }
        self.leader.take_if(|leader| leader.node == at);
    }

    fn inject_fault(&mut self) {
        let node = self.random.random_range(0..3);
        match self.random.random_range(0..12) {
            0 => (0..3).for_each(|node| self.stop(node)),
            1 | 2 => self.stop(node),
            3 | 4 => self.nodes[node].is_isolated = true,
            5 => self.leader = None,
            _ => {
                self.nodes[node].is_stopped = false;
                self.nodes[node].is_isolated = false;
            }
        }
    }

    /// An application or a user acts through a random node. The nodes that it reaches see that.
    fn change_service(&mut self) {
        let node = self.random.random_range(0..3);
        let witnesses = self.reachable_from(node);
        let choice = self.random.random_range(0..5);
        let index = self.random.random_range(0..self.services.len());
        let (name, service) = self.services.iter_mut().nth(index).unwrap();

        match choice {
            _ if witnesses.is_empty() => {}
            // Nobody can tell whether a subscriber that arrives just after a crash has preceded it.
            0 if !service.is_up && service.has_changed => {}
            0 => service.has_subscriber = !service.has_subscriber,
            1 if service.is_down() && witnesses.len() > 1 => {
                // The copies of the action may be lost.
                let Node { table, evidence, .. } = &mut self.nodes[node];
                if service.last_event == Some(Kind::ServiceDown)
                    && table.find(name.parts()).is_some()
                {
                    let dismissal = Dismissal { time: self.now_ms, user: String::new() };
                    evidence.add_dismissal(name, &dismissal, table);
                    service.is_dismissed = true;
                }
            }
            // A recovery that no leader sees does not end an outage, so it has no true result.
            _ if service.is_up && service.has_changed => {}
            _ if service.is_up => {
                service.is_up = false;
                service.is_withdrawn = choice == 2;
                service.has_crashed_in_use = !service.is_withdrawn && service.has_subscriber;
                service.has_changed = !service.has_subscriber;

                let mut loss = Loss { since_ms: self.now_ms, previous: 1, ..Loss::default() };
                loss.add_clients(&service.observe().clients);
                for node in witnesses {
                    self.nodes[node].evidence.add_loss(name.clone(), loss.clone());
                }
            }
            2 => {
                service.is_up = true;
                service.is_dismissed = false;
                service.has_changed = true;
                witnesses.into_iter().for_each(|node| self.nodes[node].evidence.add_recovery(name));
            }
            _ => {}
        }
    }

    fn copy_latest_table(&mut self, nodes: &[usize]) {
        let tables = nodes.iter().map(|node| &self.nodes[*node].table);
        let latest = tables.max_by_key(|table| table.version).unwrap().clone();
        for node in nodes {
            if self.nodes[*node].table.version < latest.version {
                self.nodes[*node].table = latest.clone();
            }
        }
    }

    fn review(&mut self) {
        let mut leader = self.leader.take().unwrap_or_else(|| {
            self.term += 1;
            Leader::new(self.random.random_range(0..3))
        });
        let mut quorum = self.reachable_from(leader.node);
        quorum.retain(|node| *node == leader.node || !self.chance(15));
        if quorum.len() < 2 {
            return;
        }

        self.copy_latest_table(&quorum);
        let mut evidence = Evidence::default();
        let mut receipts = Vec::new();
        for node in &quorum {
            if *node == leader.node || self.fault != Some(PlantedFault::OnlyOwnEvidence) {
                evidence.merge(&self.nodes[*node].evidence);
                receipts.extend(self.nodes[*node].evidence.receipts());
            }
        }

        let (table, events) = self.decide(&mut leader, &evidence);
        if self.fault == Some(PlantedFault::ReceiptsBeforeQuorum) {
            quorum.iter().for_each(|node| self.nodes[*node].evidence.confirm(&receipts));
        }

        if self.chance(10) {
            return self.stop(leader.node);
        }

        let is_changed = table != self.nodes[leader.node].table;
        if is_changed && !self.replicate(leader.node, &quorum, &table, events) {
            self.leader = Some(Leader::new(leader.node));
            return;
        }
        if self.chance(5) {
            return self.stop(leader.node);
        }

        quorum.iter().for_each(|node| self.nodes[*node].evidence.confirm(&receipts));
        self.leader = Some(leader);
    }

    /// Sends a table with its events. The leader keeps it only if a peer confirms it in time.
    fn replicate(
        &mut self,
        leader: usize,
        quorum: &[usize],
        table: &Outages,
        events: Vec<Record>,
    ) -> bool {
        let peers = quorum.iter().copied().filter(|node| *node != leader);
        let mut receivers: Vec<usize> = peers.filter(|_| !self.chance(30)).collect();
        let is_confirmed = receivers.iter().any(|_| !self.chance(30));
        receivers.extend(is_confirmed.then_some(leader));

        for event in events.iter().filter(|_| !receivers.is_empty()) {
            let service = self.services.get_mut(&event.name).unwrap();
            service.last_event = Some(event.kind);
            service.is_event_unconfirmed = !is_confirmed;
        }
        for node in receivers {
            if self.nodes[node].table.version < table.version {
                self.nodes[node].table = table.clone();
            }
        }
        is_confirmed
    }

    fn decide(&mut self, leader: &mut Leader, evidence: &Evidence) -> (Outages, Vec<Record>) {
        let now = Now { tick_ms: self.now_ms, unix_ms: self.now_ms };
        let seen: Observations =
            self.services.iter().map(|(name, it)| (name.clone(), it.observe())).collect();
        let mut table = self.nodes[leader.node].table.clone();

        let events = leader.tracker.evaluate(&mut table, evidence, &seen, now).events;
        for sent in leader.notifier.evaluate(&mut table, &Shortfalls::new(), &seen, now) {
            self.services.get_mut(&sent.service).unwrap().notified = sent.status;
        }

        if table != self.nodes[leader.node].table {
            let is_counted = self.fault == Some(PlantedFault::VersionIsReused);
            table.raise_version(self.term, if is_counted { 0 } else { self.now_ms });
        }
        (table, events)
    }

    /// Nodes compare only versions, so two tables with the same one would stay different.
    fn check_versions(&self) -> Result<(), String> {
        for (one, other) in [(0, 1), (0, 2), (1, 2)] {
            let (one, other) = (&self.nodes[one].table, &self.nodes[other].table);
            if one.version == other.version && one != other {
                return Err(format!("two tables have the version {:?}", one.version));
            }
        }
        Ok(())
    }

    fn run(&mut self, seconds: u64) -> Result<(), String> {
        for _ in 0..seconds {
            self.now_ms += 1_000;
            if self.chance(15) {
                self.inject_fault();
            }
            if self.chance(20) {
                self.change_service();
            }
            if self.now_ms.is_multiple_of(5_000) {
                self.review();
                self.check_versions()?;
            }
        }
        Ok(())
    }

    fn settle_and_check(&mut self) -> Result<(), String> {
        for node in &mut self.nodes {
            node.is_stopped = false;
            node.is_isolated = false;
        }
        self.is_quiet = true;
        self.run(QUIET_SECONDS)?;
        self.is_quiet = false;

        for (name, service) in &mut self.services {
            let is_down = service.is_down();
            let tables_agree = self.nodes.iter().all(|it| it.table == self.nodes[0].table)
                && self.nodes[0].table.find(name.parts()).is_some() == is_down;
            let timeline_agrees = service.is_event_unconfirmed
                || (service.last_event == Some(Kind::ServiceDown)) == is_down;
            let is_notified = !is_down || service.notified == Status::Down;
            if !tables_agree || !timeline_agrees || !is_notified {
                return Err(format!(
                    "{service:?} has {:?}; the tables agree: {tables_agree}",
                    self.nodes[0].table.record_of(name.parts())
                ));
            }

            service.has_changed = false;
            if service.is_up {
                service.notified = Status::Up;
            }
        }
        Ok(())
    }
}

fn simulate(seed: u64, fault: Option<PlantedFault>) -> Result<(), String> {
    let mut cluster = Cluster::new(seed, fault);
    (0..4).try_for_each(|_| {
        cluster.run(120)?;
        cluster.settle_and_check()
    })
}

#[test]
fn outage_invariants() {
    let seeds = std::env::var("NACRE_OUTAGE_SEEDS").map_or(100, |it| it.parse().unwrap());
    for seed in 0..seeds {
        assert_eq!(simulate(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn planted_faults_are_caught() {
    use PlantedFault::{EvidenceNotStored, OnlyOwnEvidence, ReceiptsBeforeQuorum, VersionIsReused};
    for fault in [OnlyOwnEvidence, ReceiptsBeforeQuorum, EvidenceNotStored, VersionIsReused] {
        assert!((0..100).any(|seed| simulate(seed, Some(fault)).is_err()), "{}", fault as u8);
    }
}
