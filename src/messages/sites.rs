//! Other sites, and the mirrors of their exports: `/v3/admin/core/sites`.

use crate::reasons::Reason;
use crate::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// Adds a site, or changes the given fields of one. Has no `Debug`, because it holds a token.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SiteRequest {
    /// The site's nodes or load balancers, with their HTTP ports, such as `https://sh1:8848`.
    pub servers: Option<Vec<String>>,
    /// The PEM certificates of the CAs to trust; empty for the system trust store.
    pub ca: Option<String>,
    /// An API token of the site. Required with a new server or CA.
    pub token: Option<String>,
}

/// Creates a mirror, or changes the given fields of one.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MirrorRequest {
    pub site: String,
    /// The namespace at that site.
    pub source_namespace_id: String,
    /// The local namespaces that may link to the mirror.
    pub consumers: Option<Vec<String>>,
    /// How long a config change must have been in effect at the origin before it is copied.
    pub delay_seconds: Option<u32>,
    /// The local name of each of the origin's clusters that is renamed.
    pub cluster_names: Option<BTreeMap<String, String>>,
    /// The maximum bytes of the mirror's instances, and again of its configs.
    pub quota_bytes: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Sites {
    pub sites: Vec<Site>,
    pub mirrors: Vec<Mirror>,
    /// The nodes of other sites that read this cluster's exports now.
    pub readers: Vec<ExportReader>,
    /// The nodes of this cluster that did not respond.
    pub silent: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Site {
    pub name: String,
    pub servers: Vec<String>,
    /// False if the system trust store is used.
    pub has_ca: bool,
    pub user: String,
    pub modify_time: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Mirror {
    pub namespace_id: String,
    pub site: String,
    pub source_namespace_id: String,
    pub consumers: Vec<String>,
    pub delay_seconds: u32,
    pub cluster_names: BTreeMap<String, String>,
    pub quota_bytes: u64,
    /// The links that use the mirror, as `namespace/name`.
    pub links: Vec<String>,
    /// The origin's instances that this site does not use.
    #[serde(default)]
    pub disabled_instances: Vec<DisabledInstance>,
    pub user: String,
    pub modify_time: u64,
    /// The state on each node. The node that responds is first.
    pub nodes: Vec<MirrorStatus>,
}

/// The state of a mirror on one node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct MirrorStatus {
    pub namespace_id: String,
    pub site: String,
    pub source_namespace_id: String,
    /// Empty on a standalone node.
    pub node: String,
    /// `paused`: configs wait for a confirmation. `failing`: some configs cannot be stored, or
    /// an export is missing. Services are current in both states.
    #[cfg_attr(test, schemars(extend("enum" = [
        "connecting", "current", "stale", "paused", "failing",
    ])))]
    pub state: String,
    /// Why the state is not `current`, and what to do; otherwise empty.
    pub reason: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coded_reason: Option<Reason>,
    /// The time since the copy last matched the origin. Null if it never has on this node.
    pub age_ms: Option<u64>,
    /// The origin's server that this node reads; empty while it is not connected.
    pub server: String,
    pub service_count: usize,
    pub instance_count: usize,
    /// The configs that the origin exports.
    pub config_count: usize,
    /// What the instances count against the quota.
    pub instance_bytes: u64,
    pub config_bytes: u64,
    /// The most recent error, which may have ended; empty if there was none.
    pub last_error: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coded_last_error: Option<Reason>,
    pub last_error_time: u64,
    /// The number of config changes that the mirror does not have yet.
    pub pending_count: usize,
    /// The first 100 of them.
    pub pending: Vec<PendingConfig>,
    /// The origin's cluster ID; empty until the first match.
    pub origin_cluster_id: String,
    /// Identifies the origin's configs. A confirmation or release can be conditional on it.
    pub listing: String,
}

impl MirrorStatus {
    /// Sets both forms of the reason.
    pub fn set_reason(&mut self, reason: Option<Reason>) {
        self.reason = reason.as_ref().map(Reason::to_string).unwrap_or_default();
        self.coded_reason = reason;
    }

    /// Sets both forms of the last error.
    pub fn set_last_error(&mut self, error: Option<Reason>) {
        self.last_error = error.as_ref().map(Reason::to_string).unwrap_or_default();
        self.coded_last_error = error;
    }
}

/// One line with the state, age, size and last error, without the mirror's name.
impl fmt::Display for MirrorStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}, {}", self.site, self.source_namespace_id, self.state)?;
        if let Some(age_ms) = self.age_ms {
            write!(f, ", age {} s", age_ms / 1_000)?;
        }

        write!(f, ", instances {}, configs {}", self.instance_count, self.config_count)?;
        if self.pending_count > 0 {
            write!(f, ", pending {}", self.pending_count)?;
        }

        match (&*self.reason, &*self.last_error) {
            ("", "") => Ok(()),
            ("", error) => write!(f, "; last error: {error}"),
            (reason, _) => write!(f, ": {reason}"),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PendingConfig {
    pub group_name: String,
    pub data_id: String,
    #[cfg_attr(test, schemars(extend("enum" = ["publish", "delete"])))]
    pub action: String,
    #[cfg_attr(test, schemars(extend("enum" = ["confirmation", "delay", "write"])))]
    pub waits_for: String,
    /// The rest of the delay.
    pub remaining_ms: u64,
}

/// A stream from this cluster to a node of another site.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ExportReader {
    pub namespace_id: String,
    pub role: String,
    /// The name of the API token.
    pub token: String,
    pub address: String,
    /// The node of this cluster that serves the stream; empty on a standalone node.
    pub node: String,
    pub since_time: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DisabledInstance {
    pub group_name: String,
    pub service_name: String,
    pub ip: String,
    pub port: u32,
}

/// Whether other sites could take over the services that a namespace's clients use.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct FailoverCheck {
    pub namespace_id: String,
    pub verdict: Verdict,
    /// Those that cannot fail over are first.
    pub services: Vec<ServiceFailover>,
    /// The links that cannot work, and why the check is incomplete.
    pub problems: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coded_problems: Vec<Reason>,
    /// The number of local services that were not checked, because they have no known client.
    pub unused_count: usize,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServiceFailover {
    pub group_name: String,
    /// The service, or the interface if the cause is `dubbo-mapping`.
    pub name: String,
    pub verdict: Verdict,
    /// Empty if the verdict is `yes`.
    #[cfg_attr(test, schemars(extend("enum" = [
        "", "no-link", "not-exported", "stale-mirror", "no-instances", "unavailable",
        "same-instances", "cluster", "dubbo-mapping", "dubbo-metadata", "dubbo-interface",
        "protection", "unchecked",
    ])))]
    pub cause: String,
    /// What is wrong and how to repair it, or which mirrors would take over.
    pub message: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coded_message: Option<Reason>,
    /// The namespace's own available instances.
    pub local_count: usize,
    /// The available instances in the linked mirrors.
    pub remote_count: usize,
}
