//! Ends a drain when its application has deregistered or restarted, or at its deadline.
//!
//! The protocol does not identify processes. But an SDK that loses its connection opens another
//! immediately, whereas a new process needs time to start. So every node notes when a drained
//! instance left its list, and the node on which it returns compares that with the time at which
//! the client connected. A retained instance never leaves, and a starting node has no notes, so
//! neither a redirect nor a restart of nacre ends a drain.
//!
//! After a stop hook, any new client that was not redirected is the next process. That can miss a
//! restart too, so such a drain has a deadline. Every node enforces it by its own clock, which
//! needs no quorum, and then proposes to delete the drain.

use crate::durable::drain::{DrainCommand, Target};
use crate::key::{ClientKey, ServiceKey};
use crate::limits::CLEANED_PER_TICK_MAX;
use crate::naming::host::Host;
use crate::naming::replicated::Entry;
use crate::naming::services::Service;
use crate::owner::environment::OwnerEnv;
use crate::owner::proposals::ProposalQueue;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A client that connects within this time after its instance has left is the same process.
const RECONNECT_MS: u64 = 1_000;

/// The interval at which the end of a drain is proposed until it is committed.
const RETRY_MS: u64 = 1_000;

/// The time that other nodes get to remove a deregistered instance. If its drain ended first, they
/// would serve it again.
const REMOVAL_MS: u64 = 2_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Vacancy {
    Absent { since_ms: u64 },
    Stopped { due_ms: u64 },
}

#[derive(Debug, Default)]
pub struct DrainTracker {
    /// An entry is dropped with its drain, so the limit of overrides bounds this map.
    departures: BTreeMap<(ServiceKey, Target), Vacancy>,
    /// The Unix time of the next deadline in each service that has one.
    deadlines: BTreeMap<ServiceKey, u64>,
    due_ms: u64,
}

/// Visits a client's instances whose drain ends with a restart.
fn for_each_drained(service: &Service, client: ClientKey, mut visit: impl FnMut(&Host, Target)) {
    let Some(entry) = service.replicated_entry() else { return };
    for host in service.publishers.get(client).into_iter().flat_map(|it| it.hosts()) {
        if let Some(drain) = entry.drain_of(host).filter(|drain| !drain.is_maintenance) {
            visit(host, Target::new(host, drain.revision));
        }
    }
}

impl DrainTracker {
    /// Called before a client's publication is replaced or removed.
    pub fn on_leaving(&mut self, service: &Service, client: ClientKey, now_ms: u64) {
        for_each_drained(service, client, |host, target| {
            let others = service.publishers.versioned().filter(|(other, ..)| *other != client);
            if !others.flat_map(|(.., it)| it.hosts()).any(|it| it.has_addr(host.ip(), host.port()))
            {
                let absent = Vacancy::Absent { since_ms: now_ms };
                self.departures.entry((service.key.clone(), target)).or_insert(absent);
            }
        });
    }

    /// Called before a publication is removed at its client's request.
    pub fn on_deregistering(&mut self, service: &Service, client: ClientKey, now_ms: u64) {
        for_each_drained(service, client, |_, target| {
            let stopped = Vacancy::Stopped { due_ms: now_ms + REMOVAL_MS };
            self.departures.insert((service.key.clone(), target), stopped);
        });
    }

    /// Called for a registration by a client that appeared at `unix_ms`, and was not redirected.
    pub fn on_new_client(&mut self, entry: &Entry, hosts: &[Host], unix_ms: u64) {
        for host in hosts.iter().filter(|host| host.enabled() && !host.is_mirror()) {
            if let Some(drain) = entry.drain_of(host)
                && drain.is_stopping
                && drain.since_unix_ms < unix_ms
            {
                self.stop((entry.key.clone(), Target::new(host, drain.revision)));
            }
        }
    }

    /// Called after any publication is stored. For a connection, [`Self::on_registered`] follows.
    pub fn on_stored(&mut self, service: &Service, client: ClientKey, now_ms: u64) {
        match client {
            ClientKey::Heartbeats { .. } => self.on_registered(service, client, now_ms),
            // Only the client's own node can tell that it has restarted.
            ClientKey::Remote { .. } => self.on_registered(service, client, 0),
            ClientKey::Connection { .. } => {}
        }
    }

    /// Called after a publication is stored, with the monotonic time at which its client connected.
    pub fn on_registered(&mut self, service: &Service, client: ClientKey, connected_ms: u64) {
        for_each_drained(service, client, |_, target| {
            let key = (service.key.clone(), target);
            match self.departures.remove(&key) {
                Some(Vacancy::Absent { since_ms }) if connected_ms < since_ms + RECONNECT_MS => {}
                Some(_) => self.stop(key),
                None => {}
            }
        });
    }

    /// Returns a service's entry without its expired drains, and notes its next deadline.
    pub fn apply_deadlines(
        &mut self,
        key: &ServiceKey,
        entry: Option<Arc<Entry>>,
        unix_ms: u64,
    ) -> Option<Arc<Entry>> {
        self.deadlines.remove(key);
        let stored = entry?;
        let mut current = stored.clone();

        for (at, over) in stored.overrides.iter().enumerate() {
            let Some(drain) = &over.drain else { continue };
            if drain.has_expired(unix_ms) {
                Arc::make_mut(&mut Arc::make_mut(&mut current).overrides[at]).drain = None;
                self.stop((key.clone(), Target::from_override(over, drain.revision)));
            } else if let Some(deadline_ms) = drain.deadline_unix_ms() {
                let next_ms = self.deadlines.entry(key.clone()).or_insert(deadline_ms);
                *next_ms = deadline_ms.min(*next_ms);
            }
        }
        Some(current)
    }

    /// Some of the services whose entries must pass through [`Self::apply_deadlines`] again.
    pub fn due_services(&self, unix_ms: u64) -> Vec<ServiceKey> {
        let due = self.deadlines.iter().filter(|(_, deadline_ms)| **deadline_ms <= unix_ms);
        due.map(|(key, _)| key.clone()).take(CLEANED_PER_TICK_MAX).collect()
    }

    fn stop(&mut self, key: (ServiceKey, Target)) {
        self.departures.insert(key, Vacancy::Stopped { due_ms: 0 });
        self.due_ms = 0;
    }

    pub fn tick(&mut self, now_ms: u64, env: &OwnerEnv, proposals: &mut ProposalQueue) {
        if now_ms < self.due_ms {
            return;
        }
        self.due_ms = now_ms + RETRY_MS;

        self.departures.retain(|(key, target), departure| {
            let revision = env.tables.services().get(key).and_then(|entry| {
                let over = entry.instance_override(&target.ip, target.port as i32, &target.cluster);
                Some(over?.drain.as_ref()?.revision)
            });
            let is_current = revision == Some(target.revision);
            if is_current && matches!(*departure, Vacancy::Stopped { due_ms } if due_ms <= now_ms) {
                proposals.propose_encoded(DrainCommand::to_end(key, vec![target.clone()]).encode());
            }
            is_current
        });
    }
}

#[cfg(test)]
mod simulation;
