//! Providers that die while a node stutters, is overloaded or is frozen.

use crate::limits::MEMBER_TIMEOUT_MS;
use crate::sim::cluster::clients::Client;
use crate::sim::cluster::faults::Fault;
use crate::sim::cluster::lag::Slowness;
use crate::sim::cluster::presence::expectations::CHECK_INTERVAL_MS;
use crate::sim::cluster::presence::java_http::Timeouts;
use crate::sim::cluster::presence::providers::{Death, SETTLED_CONNECTION_MS};
use crate::sim::cluster::sdk::Sdk;
use crate::sim::cluster::world::World;

/// A stall that is shorter than every SDK's timeout.
const STALL_MS: u64 = 1_500;

/// How long a dead provider may stay during such stalls, without the longest pause of its SDK.
const STUTTER_BOUND_MS: u64 = 45_000;

/// The providers of each protocol that die during the stalls.
const STUTTER_VICTIMS: usize = 4;

/// Longer than any run.
const FOREVER_MS: u64 = 3_600_000;

/// The longest retention, and the margin for timers and pushes.
const CEILING_MS: u64 = 900_000;
const CEILING_MARGIN_MS: u64 = 2_000;

/// How long after an overload its nodes are back in service.
const RECOVERY_MS: u64 = 30_000;

/// How long the nodes that run may list a provider that has ended on one of them.
const ENDING_BOUND_MS: u64 = 2_000;

impl World {
    pub(super) fn run_stutter(&mut self, slow: usize) -> Result<(), String> {
        // Short periods are the hardest, so they are the likeliest.
        let longest_ms = self.random.pick(&[3_000, 8_000, 30_000]);
        let run_ms = self.random.in_range(1_600, longest_ms) - STALL_MS;
        self.kill_providers_during(slow, Slowness::Stutter { pause_ms: STALL_MS, run_ms })
    }

    pub(super) fn run_bursts(&mut self, slow: usize) -> Result<(), String> {
        self.kill_providers_during(slow, Slowness::Bursts { ms: 2_000, period_ms: 10_000 })
    }

    fn kill_providers_during(&mut self, slow: usize, slowness: Slowness) -> Result<(), String> {
        // The first providers are the victims. Most use the slow node.
        for number in 0..2 * STUTTER_VICTIMS {
            let host = if number % 4 == 3 { (slow + 1) % self.hosts.len() } else { slow };
            self.add_random_provider(host);
            let service = self.random.pick(&self.services);
            self.add_http_provider(service, Timeouts::DEFAULT);
        }
        self.clients.push(Client::new_lock_holder(slow));
        self.start_cluster()?;

        self.slow_down(slow, slowness, FOREVER_MS);
        for victim in 0..STUTTER_VICTIMS {
            self.watch_randomly(0, 20_000)?;
            let death = self.random.pick(&[Death::Close, Death::Silence]);
            let bound_ms = STUTTER_BOUND_MS + self.clients[victim].sdk.longest_pause_ms();
            self.kill_provider(victim, death, bound_ms);

            self.watch_randomly(0, 10_000)?;
            self.kill_http_provider(victim, self.clock.now_ms + STUTTER_BOUND_MS);
        }
        Ok(())
    }

    pub(super) fn run_ceiling(&mut self, slow: usize) -> Result<(), String> {
        let victim = self.add_random_provider(slow);
        // The victim must not move to another node before it dies.
        self.clients[victim].has_timeouts = false;
        self.add_random_provider(slow);
        self.add_random_provider((slow + 1) % self.hosts.len());
        self.add_http_provider(self.services[0].clone(), Timeouts::DEFAULT);
        self.start_cluster()?;

        let ms = self.random.in_range(3_100, 4_500);
        let duration_ms = CEILING_MS + 60_000;
        let until_ms = self.clock.now_ms + duration_ms;
        let is_everywhere = self.random.chance(50);
        for host in (0..self.hosts.len()).filter(|host| is_everywhere || *host == slow) {
            self.slow_down(host, Slowness::Backlog { ms }, duration_ms);
        }
        self.watch_randomly(10_000, 20_000)?;

        // The close waits in the backlog once, and the removal for two round trips of its link.
        // If all nodes are that slow, none has a quorum, so the ceiling applies only afterwards.
        let bound_ms = match is_everywhere {
            true => until_ms + RECOVERY_MS - self.clock.now_ms,
            false => 3 * ms + CEILING_MS + CEILING_MARGIN_MS,
        };
        self.kill_provider(victim, Death::Close, bound_ms);
        self.watch_until(until_ms + RECOVERY_MS)
    }

    /// Providers that have not ended by the thaw keep running, and must stay listed.
    pub(super) fn run_thaw(&mut self, frozen: usize) -> Result<(), String> {
        let sdks = [Sdk::FastReconnect; 2].into_iter().chain(Sdk::ALL);
        let mut unmoved: Vec<usize> = sdks.map(|sdk| self.add_provider(frozen, sdk)).collect();
        self.add_random_provider((frozen + 1) % self.hosts.len());
        self.start_cluster()?;

        let ms = self.random.in_range(12_000, 60_000);
        let thaw_ms = self.clock.now_ms + ms;
        self.inject_fault(frozen, Fault::Stall { ms });
        self.oracle.expectations.record_freeze(frozen, thaw_ms);

        // Until the peers notice the freeze, the old publication counts as that of a live client.
        self.watch(MEMBER_TIMEOUT_MS + CHECK_INTERVAL_MS)?;

        let mut endings = Vec::new();
        while self.clock.now_ms + ENDING_BOUND_MS < thaw_ms {
            let now_ms = self.clock.now_ms;
            let moved = unmoved.extract_if(.., |client| self.has_moved(*client, frozen));
            for client in moved.collect::<Vec<_>>() {
                let is_killed = self.random.chance(50);
                let earliest_ms = now_ms + if is_killed { SETTLED_CONNECTION_MS } else { 0 };
                endings.push((earliest_ms + self.random.below(4_000), client, is_killed));
            }
            for (_, client, is_killed) in endings.extract_if(.., |(at_ms, ..)| *at_ms <= now_ms) {
                match is_killed {
                    // The provider has replaced its connection again.
                    _ if !self.has_moved(client, frozen) => {}
                    true => self.kill_provider(client, Death::Close, ENDING_BOUND_MS),
                    false => self.withdraw_provider(client, ENDING_BOUND_MS),
                }
            }
            self.watch(CHECK_INTERVAL_MS)?;
        }
        Ok(())
    }

    /// Whether a node other than `from` has confirmed a provider's registration.
    fn has_moved(&self, client: usize, from: usize) -> bool {
        let is_elsewhere = self.clients[client].node_run.is_some_and(|at| at.host != from);
        is_elsewhere && self.is_registered(client)
    }
}
