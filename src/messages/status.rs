//! The responses to the administration commands `status` and `store`.

use crate::expiry::Expiry;
use crate::health::HealthFinding;
use crate::sites::MirrorStatus;
use crate::timeline::OpenOutages;
use crate::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The `state` of a node that serves clients, and of a member that responds.
pub const STATE_UP: &str = "up";

/// The other states of a member.
pub const THIS_NODE: &str = "this node";
pub const UNREACHABLE: &str = "DOES NOT ANSWER";

/// An overview of a running node.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct NodeStatus {
    /// False if something needs attention.
    pub fine: bool,
    pub verdict: Option<Verdict>,
    pub findings: Option<Vec<HealthFinding>>,
    pub alerts: BTreeMap<String, String>,
    pub version: String,
    pub cluster_version: Option<u16>,
    pub cluster_version_supported: Option<u16>,
    /// The highest version that this node's `nacre.cluster.max-version` allows.
    pub cluster_version_allowed: Option<u16>,
    #[cfg_attr(test, schemars(extend("enum" = ["starting", "up", "stopping", "not ready"])))]
    pub state: String,
    pub pid: u32,
    pub uptime_s: u64,
    /// The data directory.
    pub data: String,
    pub http: Vec<String>,
    pub grpc: Vec<String>,
    pub engine: String,
    /// Why io_uring was not selected.
    pub engine_why: Option<String>,
    pub auth: String,
    /// Null unless the node is in the observe mode.
    pub unenforced_namespaces: Option<Vec<String>>,
    /// The users with a well-known password.
    pub known_passwords: Vec<String>,
    pub generated_signing_key: bool,
    /// Soonest first.
    pub expiry: Vec<Expiry>,
    pub client_problems: usize,
    /// Only on the local socket, because users may not read all services.
    pub outages: Option<OpenOutages>,
    pub memory_bytes: u64,
    pub clients: u64,
    pub http_connections: u64,
    pub services: usize,
    pub instances: usize,
    pub persistent: usize,
    /// The instances that send heartbeats.
    pub beating: usize,
    /// The instances that stay listed until their clients have reconnected.
    pub retained: usize,
    pub subscriptions: usize,
    pub pollers: usize,
    pub configs: usize,
    pub listeners: usize,
    pub long_polls: usize,
    pub pushes_waiting: usize,
    pub cores: Vec<CoreStatus>,
    /// Null until the store is open.
    pub store: Option<StoreStatus>,
    pub database: Option<String>,
    pub members: Vec<MemberState>,
    pub mirrors: Vec<MirrorStatus>,
    pub limits: Vec<LimitUsage>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CoreStatus {
    pub core: usize,
    /// Whether the core has responded. If not, it has no counts.
    pub answers: bool,
    #[serde(flatten)]
    pub counts: Option<CoreCounts>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CoreCounts {
    pub clients: usize,
    pub services: usize,
    pub instances: usize,
    pub subscriptions: usize,
    pub listeners: usize,
    pub pushes_waiting: usize,
    /// The queued requests to other cores.
    pub asks_waiting: usize,
}

/// A member, as the reporting node sees it.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MemberState {
    pub address: String,
    pub node: String,
    #[cfg_attr(test, schemars(extend("enum" = ["this node", "up", "DOES NOT ANSWER"])))]
    pub state: String,
    pub leads: bool,
    pub voter: Option<bool>,
    /// The log entries that the member lacks.
    pub lag: Option<u64>,
    /// The slots whose instances are not synchronized.
    pub slots_differ: Option<usize>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LimitUsage {
    pub name: String,
    pub used: u64,
    pub max: u64,
    pub near: bool,
}

/// The log, the checkpoint and the members of the Raft group.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct StoreStatus {
    pub state: String,
    /// Why writes are rejected.
    pub why: Option<String>,
    pub role: String,
    pub term: u64,
    pub leader: Option<String>,
    pub node: String,
    pub cluster: String,
    pub members: Vec<StoreMember>,
    pub invitations: Vec<Invitation>,
    pub log_last: Option<u64>,
    pub log_purged: Option<u64>,
    pub applied: Option<u64>,
    pub lag: u64,
    pub checkpointed: Option<u64>,
    pub checkpoint_lag: u64,
    pub free_bytes: u64,
    pub log_bytes: u64,
    pub state_bytes: u64,
    pub state_used_bytes: u64,
    pub state_allocated_bytes: u64,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StoreMember {
    pub node: String,
    pub address: String,
    pub votes: bool,
}

/// A node that may join the cluster.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Invitation {
    pub address: String,
    pub replaces: Option<String>,
}
