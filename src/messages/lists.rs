//! The responses to the administration commands that list something. Each part of a response is an
//! array of rows.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The last line of a list of services, clients or configs.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListEnd {
    /// The cursor of the remaining rows.
    pub next: Option<String>,
    #[serde(flatten)]
    pub gaps: Gaps,
}

/// The cores and nodes whose part of a response is missing.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Gaps {
    pub silent_cores: Vec<u16>,
    /// Each node with its error. The command line adds it when it asks a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent_nodes: Option<BTreeMap<String, String>>,
}

impl Gaps {
    pub fn is_empty(&self) -> bool {
        self.silent_cores.is_empty() && self.silent_nodes.as_ref().is_none_or(BTreeMap::is_empty)
    }
}

/// The node that has reported a row. The command line adds it when it asks a cluster.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RowOrigin {
    /// Null for a standalone node.
    pub node: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedService {
    pub namespace: String,
    pub group: String,
    pub service: String,
    #[cfg_attr(test, schemars(extend("enum" = ["persistent", "ephemeral"])))]
    pub kind: String,
    pub instances: u32,
    pub healthy: u32,
    pub publishers: u32,
    pub subscribers: u64,
    pub revision: u64,
    pub core: u32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ListedClient {
    pub id: String,
    pub ip: String,
    pub version: String,
    pub app: String,
    pub module: String,
    pub tenant: String,
    /// Early releases report neither the namespace nor the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    pub publishes: u32,
    pub subscribes: u32,
    pub listens: u32,
    pub silent_ms: u64,
    pub congested: bool,
    /// Null for a user without the on-call permission.
    pub core: Option<u32>,
    #[serde(flatten, skip_deserializing)]
    pub origin: Option<RowOrigin>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedConfig {
    pub namespace: String,
    pub group: String,
    pub data_id: String,
    /// Null, like the size and the time, if the config has only gray releases.
    pub md5: Option<String>,
    pub bytes: Option<usize>,
    pub modified_ms: Option<u64>,
    pub grays: usize,
    /// Null if the node is stopped.
    pub listeners: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedUser {
    pub name: String,
    pub roles: Vec<String>,
    pub administrator: bool,
}
