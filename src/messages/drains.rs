//! Drains: `/v3/console/ns/drain` and `/v3/client/ns/drain`.

use crate::reasons::Reason;
use crate::verdict::Verdict;
use serde::{Deserialize, Serialize};

/// The maximum of the parameter `waitSeconds`.
pub const WAIT_SECONDS_MAX: u16 = 600;

/// The maximum of the parameter `deadlineSeconds`.
pub const DEADLINE_SECONDS_MAX: u16 = 3_600;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DrainReport {
    pub instances: Vec<DrainedInstance>,
    /// The services at the address that the caller may read, but not write. They are unchanged.
    pub denied: Vec<String>,
    /// The services that may have subscribers, and are left without an available instance.
    pub emptied: Vec<String>,
    /// Null without `waitSeconds`.
    pub delivery: Option<DrainDelivery>,
    /// The addresses whose maintenance also covers later instances.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<MaintainedHost>,
    /// Why the start or the end of a maintenance does not apply to all later instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restriction: Option<MaintenanceRestriction>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MaintenanceRestriction {
    Permission,
    Limit,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct MaintainedHost {
    pub ip: String,
    /// Null for all ports.
    pub port: Option<u16>,
    /// Null for all namespaces.
    pub namespace_id: Option<String>,
    /// Whether a port, a namespace or a service of it has been undrained.
    pub partial: bool,
    pub drain: DrainDetails,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DrainedInstance {
    pub namespace_id: String,
    pub group_name: String,
    pub service_name: String,
    pub ip: String,
    pub port: i32,
    pub cluster_name: String,
    pub drain: DrainDetails,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DrainDetails {
    pub since_time: u64,
    pub user: String,
    /// Whether it lasts until an operator ends it.
    pub maintenance: bool,
    /// When a drain before a stop ends at the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_time: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DrainDelivery {
    /// Whether all gRPC subscribers on all nodes have acknowledged lists without the instances.
    pub verdict: Verdict,
    pub subscriptions: usize,
    pub acknowledged: usize,
    /// The evidence that is missing, in English.
    pub unknown: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coded_unknown: Vec<Reason>,
    /// The consumers that have not acknowledged, or cannot; up to 20 of each kind.
    pub unconfirmed: Vec<UnconfirmedConsumer>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UnconfirmedConsumer {
    /// A `watcher` uses DNS, xDS, the Consul API, the typed API or the console. A `node` is a
    /// member that is gone, and whose clients have had time to move.
    #[cfg_attr(test, schemars(extend("enum" = [
        "subscriber", "poller", "watcher", "site", "node",
    ])))]
    pub kind: String,
    /// A client's address and application, a watched service, the role of a site, or a node. Empty
    /// if the caller may not read it.
    pub name: String,
    /// How long it may keep the old list; null if there is no bound.
    pub seconds: Option<u64>,
    /// Whether the subscriber has left during the wait.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disconnected: bool,
}
