//! Metrics of Distro replication: bytes by path, open core links and link failures.

use super::LinkError;
use crate::telemetry::shared_counter::{GaugeFamily, MetricSource, SharedCounter};
use crossbeam::utils::CachePadded;
use nacre_shards::key::Core;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

#[derive(Debug, Clone, Copy)]
pub enum Direction {
    Sent,
    Received,
}

const DIRECTIONS: [&str; 2] = ["sent", "received"];

/// One core's counters, indexed by direction. Only that core writes them; a scrape sums all cores.
#[derive(Debug, Default)]
struct CoreLinkCounters {
    bytes: [AtomicU64; 2],
    links: [AtomicU64; 2],
}

#[derive(Debug)]
pub struct Metrics {
    cores: Vec<CachePadded<CoreLinkCounters>>,
    link_bytes: [SharedCounter; 2],
    control_bytes: [SharedCounter; 2],
    errors: SharedCounter,
    timeouts: SharedCounter,
    overflows: SharedCounter,
}

impl Metrics {
    pub fn new(cores: usize) -> Self {
        let bytes = |path| {
            let help = "Bytes of the messages that replicate ephemeral instances, by path";
            DIRECTIONS.map(|direction| {
                SharedCounter::new(
                    "nacre_distro_bytes",
                    help,
                    [("path", path), ("direction", direction)],
                )
            })
        };
        let failures = |reason| {
            let help = "Core links that could not be opened or have broken, by reason";
            SharedCounter::new("nacre_distro_link_failures", help, [("reason", reason)])
        };
        Self {
            cores: (0..cores).map(|_| CachePadded::default()).collect(),
            link_bytes: bytes("core_link"),
            control_bytes: bytes("control"),
            errors: failures("error"),
            timeouts: failures("timeout"),
            overflows: failures("queue_full"),
        }
    }

    pub fn count_control_bytes(&self, direction: Direction, bytes: usize) {
        // The read and write need not be atomic, because only the Raft core updates this counter.
        let counter = &self.control_bytes[direction as usize];
        counter.raise_to(counter.count() + bytes as u64);
    }

    pub fn count_link_bytes(&self, core: Core, direction: Direction, bytes: usize) {
        self.cores[usize::from(core.0)].bytes[direction as usize].fetch_add(bytes as u64, Relaxed);
    }

    pub fn count_link_opened(&self, core: Core, direction: Direction) {
        self.cores[usize::from(core.0)].links[direction as usize].fetch_add(1, Relaxed);
    }

    pub fn count_link_closed(&self, core: Core, direction: Direction) {
        self.cores[usize::from(core.0)].links[direction as usize].fetch_sub(1, Relaxed);
    }

    pub fn count_link_failure(&self, error: &LinkError) {
        tracing::debug!(target: "nacre::cluster::distro", %error, "a core link has failed");
        match error {
            LinkError::Timeout => self.timeouts.inc(),
            LinkError::InboxFull => self.overflows.inc(),
            _ => self.errors.inc(),
        }
    }

    pub fn count_link_overflow(&self) {
        self.overflows.inc();
    }
}

impl MetricSource for Metrics {
    fn counters(&self) -> Vec<&SharedCounter> {
        for (direction, counter) in self.link_bytes.iter().enumerate() {
            counter
                .raise_to(self.cores.iter().map(|core| core.bytes[direction].load(Relaxed)).sum());
        }
        let failures = [&self.errors, &self.timeouts, &self.overflows];
        self.link_bytes.iter().chain(&self.control_bytes).chain(failures).collect()
    }

    fn gauges(&self) -> Vec<GaugeFamily> {
        let mut series = Vec::new();
        for (core, counts) in self.cores.iter().enumerate() {
            for (role, links) in ["sender", "receiver"].into_iter().zip(&counts.links) {
                let labels = vec![("core", core.to_string()), ("role", role.to_owned())];
                series.push((labels, links.load(Relaxed)));
            }
        }
        vec![GaugeFamily { name: "nacre_distro_links", help: "Open core links", series }]
    }
}
