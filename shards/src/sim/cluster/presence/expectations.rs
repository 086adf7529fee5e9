//! What each healthy node must list, and must not. Nodes are observed through their subscribers.

use crate::key::ServiceKey;
use crate::sim::cluster::clients::Client;
use crate::sim::cluster::world::World;
use crate::sim::reading::List;
use std::collections::BTreeMap;

/// The interval at which deadlines are checked. Each list is also checked when it arrives.
pub const CHECK_INTERVAL_MS: u64 = 250;

/// How long a run continues after the last deadline, in case a dead instance returns.
const AFTERMATH_MS: u64 = 10_000;

/// How long a thawed node may still list what its peers have removed.
pub const CATCH_UP_MS: u64 = 15_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expected {
    /// The instance is listed and healthy.
    Live,
    /// The provider runs, but subscribers never get its instance.
    Disabled,
    Dead {
        died_ms: u64,
        deadline_ms: u64,
    },
}

#[derive(Debug, Default)]
pub struct Expectations {
    /// The service and the state of each instance, by `ip:port:cluster`.
    instances: BTreeMap<String, (ServiceKey, Expected)>,
    /// A host that was frozen, and the time from which deadlines apply to it again.
    catching_up: Option<(usize, u64)>,
}

impl Expectations {
    pub fn insert(&mut self, id: String, service: ServiceKey, expected: Expected) {
        self.instances.insert(id, (service, expected));
    }

    pub fn record_death(&mut self, id: &str, died_ms: u64, deadline_ms: u64) {
        let (_, expected) = self.instances.get_mut(id).expect("every provider is expected");
        *expected = Expected::Dead { died_ms, deadline_ms };
    }

    /// Lets a dead instance stay until `until_ms`, if its deadline is earlier.
    pub fn extend_deadline(&mut self, id: &str, until_ms: u64) {
        if let Some((_, Expected::Dead { deadline_ms, .. })) = self.instances.get_mut(id) {
            *deadline_ms = until_ms.max(*deadline_ms);
        }
    }

    pub fn record_freeze(&mut self, host: usize, thaw_ms: u64) {
        self.catching_up = Some((host, thaw_ms + CATCH_UP_MS));
    }

    fn last_deadline_ms(&self) -> u64 {
        let deadlines = self.instances.values().filter_map(|(_, expected)| match expected {
            Expected::Dead { deadline_ms, .. } => Some(*deadline_ms),
            Expected::Live | Expected::Disabled => None,
        });
        deadlines.chain(self.catching_up.map(|(_, until_ms)| until_ms)).max().unwrap_or(0)
    }

    fn verify(
        &self,
        host: usize,
        service: &ServiceKey,
        list: &List,
        now_ms: u64,
    ) -> Result<(), String> {
        let is_catching_up = self.catching_up.is_some_and(|it| it.0 == host && now_ms < it.1);
        for (id, (_, expected)) in self.instances.iter().filter(|(_, it)| it.0 == *service) {
            let symptom = match (*expected, list.hosts.contains(id)) {
                (Expected::Live, false) => format!("has lost the live {id}"),
                (Expected::Live, true) if list.unhealthy.contains(id) => {
                    format!("lists as unhealthy the live {id}")
                }
                (Expected::Disabled, true) => format!("lists the disabled {id}"),
                (Expected::Dead { died_ms, deadline_ms }, true)
                    if now_ms >= deadline_ms && !is_catching_up =>
                {
                    let (age_ms, bound_ms) = (now_ms - died_ms, deadline_ms - died_ms);
                    format!("lists the dead {id} after {age_ms} ms, with a bound of {bound_ms} ms")
                }
                _ => continue,
            };
            return Err(format!("at {now_ms} ms, node {host} {symptom}"));
        }
        Ok(())
    }
}

impl World {
    /// The host whose current lists a client has. `None` unless it watches a node in service.
    fn observed_host(&self, client: &Client) -> Option<usize> {
        let at = client.watched_host.and(client.online.as_ref()).and(client.node_run)?;
        let node = self.hosts[at.host].node.as_ref()?;
        let is_in_service = node.is_serving() && node.assessment.replacements.is_empty();
        (node.run.incarnation == at.incarnation && is_in_service).then_some(at.host)
    }

    /// Checks the lists that a client has received, if it watches a node in service.
    pub(in crate::sim::cluster) fn verify_presence(&self, client: usize) -> Result<(), String> {
        let client = &self.clients[client];
        let Some((host, online)) = self.observed_host(client).zip(client.online.as_ref()) else {
            return Ok(());
        };

        online.lists.iter().try_for_each(|(service, received)| {
            self.oracle.expectations.verify(host, service, &received.list, self.clock.now_ms)
        })
    }

    /// Runs for `ms`, and checks the lists meanwhile.
    pub(super) fn watch(&mut self, ms: u64) -> Result<(), String> {
        let until_ms = self.clock.now_ms + ms;
        while self.clock.now_ms < until_ms {
            self.run_until(until_ms.min(self.clock.now_ms + CHECK_INTERVAL_MS))?;
            (0..self.clients.len()).try_for_each(|client| self.verify_presence(client))?;
        }
        Ok(())
    }

    pub(super) fn watch_randomly(&mut self, min_ms: u64, max_ms: u64) -> Result<(), String> {
        let ms = self.random.in_range(min_ms, max_ms);
        self.watch(ms)
    }

    pub(super) fn watch_until(&mut self, until_ms: u64) -> Result<(), String> {
        self.watch(until_ms.saturating_sub(self.clock.now_ms))
    }

    pub(super) fn watch_past_deadlines(&mut self) -> Result<(), String> {
        self.watch_until(self.oracle.expectations.last_deadline_ms() + AFTERMATH_MS)
    }

    /// Fails if a node is exempt from the checks, so that it cannot pass them by leaving service.
    pub(super) fn verify_all_nodes_are_checked(&self) -> Result<(), String> {
        for client in &self.clients {
            let Some(host) = client.watched_host else { continue };
            let lists = client.online.as_ref().map_or(0, |online| online.lists.len());
            if self.observed_host(client).is_none() || lists < self.services.len() {
                return Err(format!("at {} ms, node {host} serves no lists", self.clock.now_ms));
            }
        }
        Ok(())
    }
}
