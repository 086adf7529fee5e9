//! A simulated machine: the state that survives a restart of its node.

use crate::distro::item::{Items, RunId};
use crate::settings::PlantedBug;
use crate::sim::cluster::lag::HostLoad;
use crate::sim::cluster::node::Node;
use crate::sim::random::Random;

/// The revisions that a node reserves on disk in advance, and therefore skips after a crash.
const RESERVED_REVISIONS: u64 = 240_000;

pub struct SimMachine {
    pub id: u64,
    cores: u16,
    pub node: Option<Node>,
    /// The contents of the `instances` file that the node's last run saved.
    pub file: Vec<Items>,
    revision: u64,
    /// How far the host's wall clock is ahead of the simulated time.
    pub ahead_ms: u64,
    pub stalled_until_ms: u64,
    pub load: HostLoad,
}

impl SimMachine {
    pub fn new(number: usize, cores: u16, ahead_ms: u64) -> Self {
        Self {
            id: 100 + number as u64,
            cores,
            node: None,
            file: Vec::new(),
            revision: 0,
            ahead_ms,
            stalled_until_ms: 0,
            load: HostLoad::default(),
        }
    }

    pub fn nth_address(number: usize) -> String {
        format!("host-{number}")
    }

    /// Starts a node. `incarnation` must be unique to this start.
    pub fn start(&mut self, incarnation: u64, now_ms: u64, bug: Option<PlantedBug>) -> &mut Node {
        let run = RunId { node: self.id, incarnation };
        let node = Node::new(run, self.cores, now_ms, self.ahead_ms, self.revision, bug);
        self.node.insert(node)
    }

    /// Stops the process for `ms`.
    pub fn pause(&mut self, now_ms: u64, ms: u64) {
        self.stalled_until_ms = now_ms + ms;
        let servers = self.node.iter_mut().flat_map(|node| &mut node.servers);
        servers.for_each(|server| server.gap_ms += ms);
    }

    pub fn crash(&mut self, random: &mut Random) -> Option<Node> {
        let node = self.node.take()?;
        let served = node.servers.iter().map(|server| server.shard.highest_revision()).max();
        self.revision = served.unwrap_or(0) + random.pick(&[0, RESERVED_REVISIONS]);
        Some(node)
    }
}
