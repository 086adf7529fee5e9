//! The parameters of a simulation run, drawn from its seed, and the faults that it injects.

use crate::key::SLOTS;
use crate::sim::random::Random;

/// The parameters of a simulation run, drawn from its seed. Times are in milliseconds.
#[derive(Debug, Clone)]
pub struct FaultPlan {
    pub cores: Vec<u16>,
    pub clients: u64,
    /// HTTP clients, which send heartbeats to any node.
    pub http_clients: u64,
    pub services: u64,
    /// How long clients act before all faults end.
    pub chaos_ms: u64,
    /// Maximum pause of a client between two actions.
    pub pause_ms_max: u64,
    /// Maximum pause between two faults.
    pub fault_ms_max: u64,
    /// Maximum delay of a message between nodes, and between a node and a client.
    pub link_ms_max: u64,
    /// Messages lost between nodes, per 10,000. Each loss also breaks the message's connection.
    pub losses_per_10k: u64,
    /// Whether all clocks agree. If not, registrations on disconnected nodes have no known order.
    pub clocks_agree: bool,
    /// If true, clients can reconnect between faults, so no instance list may become empty.
    pub allows_reconnect_time: bool,
    /// When per-core replication links are enabled: before the run, during it, or never.
    pub links_from_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Kill {
        down_ms: u64,
    },
    /// The node is stopped gracefully, and restarted.
    Stop,
    /// The node tells its clients to reconnect to another node.
    Redirect,
    Stall {
        ms: u64,
    },
    /// For `ms`, the node's outgoing peer messages, its incoming ones, or both are dropped.
    Partition {
        sends: bool,
        receives: bool,
        ms: u64,
    },
    /// The node's inter-node links for hash slot `slot` are cut for `ms`; all other links work.
    CutLinks {
        slot: u16,
        ms: u64,
    },
    ClockJump {
        ms: u64,
    },
    KillAll,
}

impl FaultPlan {
    pub fn generate(random: &mut Random) -> Self {
        let nodes = random.pick(&[1, 2, 3, 3, 3, 3, 4, 5, 7]);
        let cores = (0..nodes).map(|_| random.pick(&[1, 1, 1, 2, 2, 3, 8])).collect();
        let allows_reconnect_time = random.chance(70);
        Self {
            cores,
            clients: random.in_range(2, 12),
            http_clients: random.below(4),
            services: random.in_range(1, 6),
            chaos_ms: random.in_range(8_000, 30_000),
            pause_ms_max: random.pick(&[200, 1_000, 3_000]),
            fault_ms_max: if allows_reconnect_time {
                20_000
            } else {
                random.pick(&[3_000, 10_000])
            },
            link_ms_max: random.pick(&[1, 10, 100]),
            losses_per_10k: random.pick(&[0, 0, 20, 200]),
            clocks_agree: random.chance(50),
            allows_reconnect_time,
            links_from_ms: [0, 0, random.in_range(4_000, 25_000), u64::MAX]
                [random.below(4) as usize],
        }
    }

    pub fn generate_for_maintenance(random: &mut Random) -> Self {
        let nodes = random.pick(&[3, 3, 3, 5]);
        let (clients, http_clients) = (random.in_range(6, 16), random.in_range(1, 4));
        Self {
            cores: (0..nodes).map(|_| random.pick(&[1, 1, 2])).collect(),
            clients,
            http_clients,
            services: clients + http_clients,
            pause_ms_max: 1_000,
            losses_per_10k: 0,
            clocks_agree: true,
            allows_reconnect_time: true,
            ..Self::generate(random)
        }
    }

    pub fn next_fault_delay_ms(&self, random: &mut Random) -> u64 {
        // The minimum pause exceeds the time that clients need to reconnect to another node.
        let min_ms = if self.allows_reconnect_time { 18_000 } else { 100 };
        random.in_range(min_ms, self.fault_ms_max.max(min_ms))
    }

    pub fn next_fault(&self, random: &mut Random) -> Fault {
        let ms = random.in_range(100, if self.allows_reconnect_time { 6_000 } else { 25_000 });
        match random.below(100) {
            0..7 => Fault::Redirect,
            7..35 => Fault::Kill { down_ms: random.pick(&[0, 50, ms]) },
            35..50 => Fault::Stop,
            50..62 => Fault::Stall { ms },
            62..68 => Fault::CutLinks { slot: random.below(SLOTS.into()) as u16, ms },
            68..85 => {
                let (sends, receives) = random.pick(&[(true, true), (true, false), (false, true)]);
                Fault::Partition { sends, receives, ms }
            }
            85..93 if !self.clocks_agree => Fault::ClockJump { ms: random.in_range(1, 3_600_000) },
            _ => Fault::KillAll,
        }
    }

    pub fn stop_message_loss(&mut self) {
        self.losses_per_10k = 0;
    }
}
