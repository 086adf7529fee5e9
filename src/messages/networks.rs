//! The networks from which a namespace accepts registrations: `/v3/console/nacre/networks`.

use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The value of the parameter `networks` that removes the restriction.
pub const ALL_NETWORKS: &str = "*";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NamespaceNetworks {
    pub namespace_id: String,
    /// Addresses and CIDR ranges. Empty if the namespace accepts all.
    pub networks: Vec<String>,
}

/// The current instances whose next registration would be refused.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NetworkPreview {
    /// Also counts the instances that `rows` omits.
    pub total: usize,
    pub rows: Vec<RefusedInstance>,
    /// A node has ended its search early, so there may be more than `total`.
    pub truncated: bool,
    /// The nodes that did not respond.
    pub silent: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RefusedInstance {
    pub group_name: String,
    pub service_name: String,
    /// The registered host and port.
    pub instance: String,
    /// Where the registration came from. If that is not recorded, the instance's address is judged.
    pub source: Option<IpAddr>,
    pub app_name: String,
}
