//! Connected clients: `/v3/console/nacre/clients`. Nodes also send these to each other.

use crate::services::ServiceRef;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientPage {
    pub rows: Vec<ClientPageRow>,
    /// The cursor of the next page.
    pub next: Option<String>,
    /// The nodes that did not respond.
    pub silent: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientPageRow {
    #[serde(flatten)]
    pub client: ClientSummary,
    /// Empty on a standalone node.
    pub node: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub struct ClientSummary {
    pub client_id: String,
    pub ip: String,
    pub app_name: String,
    pub version: String,
    pub namespace_id: String,
    pub namespace: String,
    pub user: String,
    pub module: String,
    pub publishes: u32,
    pub subscribes: u32,
    pub listens: u32,
    pub silent_ms: u64,
    /// Whether the client has stopped reading its socket.
    pub does_not_read: bool,
}

/// The response of `/v3/console/nacre/clients/one`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FoundClient {
    #[serde(flatten)]
    pub client: ClientDetails,
    /// Empty on a standalone node.
    pub node: String,
    /// The nodes that did not respond.
    pub silent: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ClientDetails {
    pub client_id: String,
    pub ip: String,
    /// The time of the last activity.
    pub last_sign: Option<u64>,
    pub does_not_read: bool,
    #[serde(flatten)]
    pub connection: Option<ConnectionDetails>,
    pub publishes: Vec<ServiceUsage>,
    pub subscribes: Vec<ServiceUsage>,
    pub listens: Vec<ConfigUsage>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConnectionDetails {
    pub user: Option<String>,
    pub app_name: String,
    pub version: String,
    pub connected_time: u64,
}

/// A publication or a subscription. Only a subscription over gRPC has no address.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServiceUsage {
    #[serde(flatten)]
    pub service: ServiceRef,
    #[serde(flatten)]
    pub address: Option<InstanceAddress>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct InstanceAddress {
    pub ip: String,
    pub port: i32,
    pub cluster_name: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConfigUsage {
    pub namespace_id: String,
    pub group_name: String,
    pub data_id: String,
    pub has_newest: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "bool"))]
    pub exists: Option<bool>,
}

/// The result of enabling or disabling all instances of a client.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientEdit {
    pub changed: Vec<ServiceRef>,
    /// The services that the caller may not write.
    pub refused: Vec<ServiceRef>,
    pub node: String,
}
