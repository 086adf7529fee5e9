//! The console's lists, searches and comparisons of configs.

use crate::services::ServiceRef;
use serde::{Deserialize, Serialize};

/// The response of `/v3/console/nacre/configs`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConfigPage {
    pub total_count: usize,
    pub page_number: usize,
    pub pages_available: usize,
    pub page_items: Vec<ConfigSummary>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConfigSummary {
    pub id: String,
    pub namespace_id: String,
    pub group_name: String,
    pub data_id: String,
    pub md5: String,
    pub r#type: String,
    pub app_name: String,
    pub create_time: u64,
    pub modify_time: u64,
    pub gray_count: usize,
    /// True if tools must not modify the config.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "bool"))]
    pub projection: Option<bool>,
}

/// The response of `/v3/console/nacre/find`.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SearchResult {
    pub configs: Vec<ConfigMatch>,
    /// The cursor at which the search of configs continues.
    pub next: Option<String>,
    /// The number of configs that were searched so far, out of `total`.
    pub searched: usize,
    pub total: usize,
    pub services: Vec<ServiceRef>,
    pub services_truncated: bool,
    /// If the text is an IP address, with or without a port: the instances there.
    pub instances: Vec<InstanceMatch>,
    pub instances_truncated: bool,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InstanceMatch {
    #[serde(flatten)]
    pub service: ServiceRef,
    pub ip: String,
    pub port: u32,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConfigMatch {
    pub namespace_id: String,
    pub group_name: String,
    pub data_id: String,
    #[serde(flatten)]
    pub content: Option<ContentMatch>,
}

/// The first match in a content.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ContentMatch {
    pub line: usize,
    pub column: usize,
    /// A part of that line.
    pub text: String,
    /// The size of the content.
    pub bytes: usize,
    /// The number of matches.
    pub places: usize,
}

/// The response of `/v3/console/nacre/compare`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Comparison {
    pub items: Vec<ConfigDifference>,
    /// The number of equal configs in this part.
    pub same: usize,
    pub next: Option<String>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConfigDifference {
    pub group_name: String,
    pub data_id: String,
    pub here: Option<ComparedConfig>,
    pub there: Option<ComparedConfig>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ComparedConfig {
    pub md5: String,
    pub r#type: String,
    pub modify_time: u64,
    pub src_user: String,
}

/// The response of `/v3/console/nacre/preview/import`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum ArchivePreview {
    Configs(Vec<ImportPreview>),
    Failure(ImportFailure),
}

/// As in Nacos, an archive that cannot be imported gets HTTP 200, with an error in the envelope.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ImportFailure {
    pub succ_count: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unrecognized_count: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unrecognized_data: Option<Vec<UnrecognizedItem>>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UnrecognizedItem {
    pub item_name: String,
    pub reason: String,
}

/// One config of an archive.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ImportPreview {
    pub data_id: String,
    pub group: String,
    pub exists: bool,
    /// The MD5 of the existing config, if the caller may read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "String"))]
    pub md5: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "ImportedConfig"))]
    pub after: Option<ImportedConfig>,
}

/// What would replace an existing config. Omitted for large contents, and after many items.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ImportedConfig {
    pub content: String,
    pub r#type: String,
    pub app_name: String,
    pub desc: String,
    pub config_tags: String,
}
