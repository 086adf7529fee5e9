//! Slow hosts: they run only between pauses, or their input waits in a queue.

use crate::sim::cluster::events::{Event, NodeRun};
use crate::sim::cluster::world::World;

/// The timeout of the probes from which a node assesses its cluster.
const PROBE_TIMEOUT_MS: u64 = 2_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Slowness {
    /// Input from clients and peers waits for up to `ms`, as under a CPU limit. Timers are on time.
    Backlog { ms: u64 },
    /// The process runs for only `run_ms` after each pause, as on a host that swaps.
    Stutter { pause_ms: u64, run_ms: u64 },
    /// Once in each period, work for `ms` arrives together, and other input waits behind it.
    Bursts { ms: u64, period_ms: u64 },
}

#[derive(Debug, Clone, Copy, Default)]
pub struct HostLoad {
    slowness: Option<Slowness>,
    since_ms: u64,
    until_ms: u64,
    /// When the last input in the queue is served.
    drained_ms: u64,
}

impl HostLoad {
    /// How long input waits that arrives now. A backlog builds up and drains gradually.
    pub fn backlog_ms(&self, now_ms: u64) -> u64 {
        let backlog_ms = match self.slowness {
            Some(Slowness::Backlog { ms }) if now_ms < self.until_ms => {
                ms.min((now_ms - self.since_ms) / 2)
            }
            Some(Slowness::Bursts { ms, period_ms }) if now_ms < self.until_ms => {
                ms.saturating_sub((now_ms - self.since_ms) % period_ms)
            }
            _ => 0,
        };
        backlog_ms.max(self.drained_ms.saturating_sub(now_ms))
    }

    pub fn is_slow(&self, now_ms: u64) -> bool {
        now_ms < self.until_ms.max(self.drained_ms)
    }
}

impl World {
    pub(super) fn slow_down(&mut self, host: usize, slowness: Slowness, ms: u64) {
        let now_ms = self.clock.now_ms;
        self.log(|_| format!("node {host}: {slowness:?} for {ms} ms"));
        self.summary.slowdowns += 1;

        let load = &mut self.hosts[host].load;
        *load =
            HostLoad { slowness: Some(slowness), since_ms: now_ms, until_ms: now_ms + ms, ..*load };
        self.pause_again(host);
    }

    /// Begins the next pause of a host that stutters.
    pub(super) fn pause_again(&mut self, host: usize) {
        let (now_ms, load) = (self.clock.now_ms, self.hosts[host].load);
        if let Some(Slowness::Stutter { pause_ms, run_ms }) = load.slowness
            && now_ms < load.until_ms
        {
            self.hosts[host].pause(now_ms, pause_ms);
            self.clock.push(now_ms + pause_ms + run_ms, Event::Pause { host });
        }
    }

    /// Puts input from the network into its host's queue. Returns it if it need not wait.
    pub(super) fn queue_if_backlogged(&mut self, at: NodeRun, event: Event) -> Option<Event> {
        let (now_ms, load) = (self.clock.now_ms, &mut self.hosts[at.host].load);
        let backlog_ms = load.backlog_ms(now_ms);
        if !event.is_network_input() || backlog_ms == 0 && now_ms > load.drained_ms {
            return Some(event);
        }

        load.drained_ms = now_ms + backlog_ms;
        self.clock.push(load.drained_ms, Event::Queued(Box::new(event)));
        None
    }

    /// How long a request that reaches the host now waits before it is read.
    pub(super) fn wait_ms(&self, host: usize) -> u64 {
        let (now_ms, host) = (self.clock.now_ms, &self.hosts[host]);
        host.stalled_until_ms.saturating_sub(now_ms) + host.load.backlog_ms(now_ms)
    }

    /// Whether a probe between two running nodes gets its response in time.
    pub(super) fn is_probe_on_time(&self, from: usize, to: usize) -> bool {
        let (now_ms, target) = (self.clock.now_ms, &self.hosts[to]);
        let is_frozen = now_ms < target.stalled_until_ms && !target.load.is_slow(now_ms);
        !is_frozen && self.wait_ms(from) + self.wait_ms(to) < PROBE_TIMEOUT_MS
    }
}
