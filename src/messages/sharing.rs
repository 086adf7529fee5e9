//! Exports and links between namespaces: `/v3/admin/core/sharing`.

use crate::reasons::Reason;
use crate::sites::ExportReader;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExportRequest {
    #[cfg_attr(test, schemars(extend("enum" = ["service", "config"])))]
    pub kind: String,
    pub group_name: String,
    pub pattern: String,
    #[serde(default)]
    pub comment: String,
    #[serde(default)]
    pub consumers: Vec<String>,
    /// The roles whose API tokens other sites may read the export with.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<String>,
    /// Includes the Dubbo metadata of the services.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dubbo: bool,
    /// The pattern of the interfaces whose Dubbo mappings are included.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub dubbo_interfaces: String,
    /// True by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count_in_rollouts: Option<bool>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LinkRequest {
    #[cfg_attr(test, schemars(extend("enum" = ["service", "config"])))]
    pub kind: String,
    pub group_name: String,
    pub pattern: String,
    #[serde(default)]
    pub comment: String,
    pub sources: Vec<SourceRequest>,
    /// `fallback`, the default, or `merge`.
    pub mode: Option<String>,
    pub min_available: Option<u32>,
    pub stable_seconds: Option<u32>,
    /// Includes the Dubbo metadata of the services.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dubbo: bool,
    #[serde(default)]
    pub bypass_approval: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SourceRequest {
    pub namespace_id: String,
    /// The requested group by default.
    pub group_name: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Sharing {
    pub exports: Vec<Export>,
    pub links: Vec<Link>,
    /// The exports of other namespaces that this one may use.
    pub offers: Vec<SharingRule>,
    /// The nodes that did not report their readers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent: Vec<String>,
}

/// The fields that exports and links have in common.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SharingRule {
    pub namespace_id: String,
    pub name: String,
    #[cfg_attr(test, schemars(extend("enum" = ["service", "config"])))]
    pub kind: String,
    pub group_name: String,
    pub pattern: String,
    pub comment: String,
    pub user: String,
    pub modify_time: u64,
    pub revision: u64,
    /// Includes the Dubbo metadata of the services.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dubbo: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Export {
    #[serde(flatten)]
    pub rule: SharingRule,
    pub consumers: Vec<String>,
    #[serde(default)]
    pub roles: Vec<String>,
    /// The pattern of the interfaces whose Dubbo mappings are included.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub dubbo_interfaces: String,
    /// Absent means true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count_in_rollouts: Option<bool>,
    pub dependents: Vec<DependentLink>,
    /// The nodes of other sites that read it now.
    #[serde(default)]
    pub readers: Vec<ExportReader>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DependentLink {
    pub namespace_id: String,
    pub name: String,
    pub group_name: String,
    pub pattern: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Link {
    #[serde(flatten)]
    pub rule: SharingRule,
    pub sources: Vec<LinkSource>,
    #[cfg_attr(test, schemars(extend("enum" = ["fallback", "merge"])))]
    pub mode: String,
    pub min_available: u32,
    pub stable_seconds: u32,
    pub bypass_approval: bool,
}

/// The namespace and group from which a linked name is served.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Source {
    pub namespace_id: String,
    /// Empty in a link that keeps the requested group.
    pub group_name: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LinkSource {
    #[serde(flatten)]
    pub source: Source,
    pub exported: bool,
    /// What the source, or a mirror's origin, does not export.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coded_problem: Option<Reason>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LinkedNames {
    pub total_count: usize,
    pub page_items: Vec<LinkedName>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LinkedName {
    pub group_name: String,
    pub name: String,
    pub link: Option<String>,
    pub source: Source,
    /// False while the namespace's own config or instances take precedence.
    pub active: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConfigSources {
    pub link: Option<String>,
    pub sources: Vec<ConfigSource>,
    /// The source that clients would receive if the namespace's own config were deleted.
    pub activated_by_deletion: Option<Source>,
    /// The number of linked names that have this config as a source.
    pub dependent_count: usize,
    /// The content of the active source.
    pub content: Option<String>,
    pub r#type: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConfigSource {
    #[serde(flatten)]
    pub source: Source,
    pub active: bool,
    /// Null if the source has no such config.
    pub md5: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServiceSources {
    pub link: Option<String>,
    /// `fallback` or `merge`.
    pub mode: Option<String>,
    pub min_available: Option<u32>,
    pub sources: Vec<ServiceSource>,
    pub activated_by_deletion: Option<Source>,
    pub dependent_count: usize,
    /// The namespace's own available instances.
    pub available_count: usize,
    pub instance_count: usize,
    /// At most 1,000 of the instances that clients receive.
    pub instances: Vec<SourcedInstance>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServiceSource {
    #[serde(flatten)]
    pub source: Source,
    pub active: bool,
    /// The source is a stale mirror, which is used only if no other instance is available.
    #[serde(default)]
    pub stale: bool,
    pub instance_count: usize,
    pub available_count: usize,
}

/// An instance in Nacos' format, with its source.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SourcedInstance {
    #[serde(flatten)]
    pub instance: Map<String, Value>,
    /// Null for the namespace's own instances.
    pub source: Option<Source>,
}
