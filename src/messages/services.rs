//! The console's lists of services and instances.

use crate::resource_status::ResourceStatus;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServiceRef {
    pub namespace_id: String,
    pub group_name: String,
    pub service_name: String,
}

/// The response of `/v3/console/nacre/services`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServicePage {
    pub total_count: usize,
    pub page_number: usize,
    pub pages_available: usize,
    pub page_items: Vec<ServiceSummary>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServiceSummary {
    pub name: String,
    pub group_name: String,
    pub cluster_count: usize,
    pub ip_count: usize,
    pub healthy_instance_count: usize,
    pub disabled_instance_count: usize,
    pub available_instance_count: usize,
    /// Whether the protection threshold is reached.
    #[cfg_attr(test, schemars(extend("enum" = ["true", "false"])))]
    pub trigger_flag: String,
    pub status: ResourceStatus,
}

/// The response of `/v3/console/nacre/changes`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServiceRevision {
    /// The cursor for the next request.
    pub since: u64,
}

/// The response of `/v3/console/nacre/health`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct InstanceHealthPage {
    pub total_count: usize,
    pub pages_available: usize,
    pub rows: Vec<InstanceHealth>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "InstanceCounts"))]
    pub counts: Option<InstanceCounts>,
    /// The status of the whole service. Sent with `withInstances=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "ResourceStatus"))]
    pub status: Option<ResourceStatus>,
    /// The nodes that did not respond.
    pub silent: Vec<String>,
}

/// Counts of the whole service, regardless of the filter. Sent with `withInstances=true`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InstanceCounts {
    pub all: usize,
    pub healthy: usize,
    pub disabled: usize,
    pub available: usize,
    /// The instances that are healthy and enabled, but have a weight of 0.
    pub drained: usize,
}

#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct InstanceHealth {
    pub ip: String,
    pub port: i32,
    pub cluster_name: String,
    pub healthy: bool,
    /// What decides the health; null if no node has reported the instance.
    #[cfg_attr(test, schemars(extend("enum" = ["connection", "beat", "check", "nothing", null])))]
    pub lives_by: Option<String>,
    /// The time of the last activity, heartbeat or check.
    pub last_sign: Option<u64>,
    pub unhealthy_since: Option<u64>,
    pub reason: Option<String>,
    pub client_id: Option<String>,
    pub node: Option<String>,
    #[serde(flatten)]
    pub settings: Option<InstanceSettings>,
}

/// The fields that `withInstances=true` adds.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InstanceSettings {
    pub enabled: bool,
    // Nacos writes a weight that is not finite as a string.
    #[cfg_attr(test, schemars(with = "f64"))]
    pub weight: serde_json::Value,
    pub ephemeral: bool,
    pub metadata: BTreeMap<String, String>,
}

/// The data of a successful edit of instances.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum InstancesEdited {
    Ok,
}
