//! Lists, searches, batches, reviews and listeners of configs, and their keys.

use super::form::{self, Upload};
use super::{ConfigParams, NamespaceParam, PageParams};
use crate::applications::RestartReport;
use crate::audience::{ConfigAudience, ListenerCounts};
use crate::configs::{ArchivePreview, Comparison, ConfigPage, SearchResult};
use crate::delivery::DeliveryStatus;
use crate::keys::{
    KeyComparison, KeyDiff, KeyDiffRequest, KeyEditRequest, KeyEditResult, KeyHistory, KeyList,
    KeyReplaceRequest, KeyReplacement, KeySearchResult, KeySource,
};
use crate::review::Review;
use serde_json::Value;

parameters! {
    /// The filter of a list or an export. Nacos' routes have the same one.
    ConfigFilter {
        namespace: NamespaceParam,
        data_id: Option<String>,
        #[serde(deserialize_with = "form::aliased")]
        group_name: Option<String>,
        app_name: Option<String>,
        #[serde(deserialize_with = "form::aliased")]
        config_tags: Option<String>,
        #[serde(deserialize_with = "form::aliased")]
        r#type: Option<String>,
        /// A text in the content. An export ignores it.
        #[serde(deserialize_with = "form::aliased")]
        config_detail: Option<String>,
        ignore_case: bool,
        /// Includes the groups of the AI registry.
        include_internal: bool,
    }
}

requests! {
    ListConfigs() -> ConfigPage: Get "/v3/console/nacre/configs" {
        filter: ConfigFilter,
        sort: Option<String>,
        descending: bool,
        without_listeners: bool,
        page: PageParams,
    }

    ExportConfigs() -> Value: Get "/v3/console/nacre/configs/export" {
        filter: ConfigFilter,
        ids: Option<String>,
        without_listeners: bool,
    }

    PreviewImport() -> ArchivePreview: Post "/v3/console/nacre/preview/import" {
        file: Upload,
        /// Overrides `namespaceId`, as in Nacos' import.
        namespace: Option<String>,
        target: NamespaceParam,
        /// With the policy of the import, the server also checks its writes.
        policy: Option<String>,
    }

    /// Searches services, instances and configs.
    Find() -> SearchResult: Get "/v3/console/nacre/find" {
        text: String,
        namespace_id: Option<String>,
        contents: bool,
        from: Option<String>,
        page_size: Option<i32>,
    }

    CompareNamespaces() -> Comparison: Get "/v3/console/nacre/compare" {
        namespace: NamespaceParam,
        with: String,
        group_name: Option<String>,
        from: Option<String>,
        page_size: Option<i32>,
    }

    /// The body has `items`, and may have `apply`.
    ApplyBatch(Value) -> Value:
        Post "/v3/admin/cs/config/batch", Post "/v3/console/cs/config/batch"
    {
        namespace: NamespaceParam,
        source: Option<String>,
        #[serde(deserialize_with = "form::verbatim")]
        dry_run: bool,
        /// For a dry run: the configs and the stored bytes that the preceding batches would add.
        earlier_configs: Option<i32>,
        earlier_bytes: Option<u64>,
    }

    GetBaselines() -> Value: Get "/v3/console/cs/config/baselines" {
        namespace_id: String,
        group_name: Option<String>,
        source: Option<String>,
    }

    ListRecentChanges() -> Value: Get "/v3/console/cs/history/recent" {
        namespace: NamespaceParam,
        op_type: Option<String>,
        page_size: Option<i32>,
    }

    ReviewPublish() -> Review: Post "/v3/console/nacre/review" {
        config: ConfigParams,
        #[serde(deserialize_with = "form::content")]
        content: String,
        /// The old side of the diff; by default, the published content.
        #[serde(deserialize_with = "form::content")]
        before: Option<String>,
        /// The merge base. It overrides `grayName`, which overrides `baseMd5`.
        #[serde(deserialize_with = "form::content")]
        base: Option<String>,
        r#type: Option<String>,
        base_md5: Option<String>,
        gray_name: Option<String>,
    }

    GetConfigDelivery() -> DeliveryStatus: Get "/v3/console/cs/config/delivery" {
        config: ConfigParams,
        outdated_polls: bool,
        /// True by default.
        with_names: Option<bool>,
    }

    GetConfigRestarts() -> RestartReport: Get "/v3/console/cs/config/restarts" {
        namespace_id: Option<String>,
        group_name: Option<String>,
        data_id: String,
    }

    CountListeners() -> ListenerCounts: Post "/v3/console/nacre/configs/listeners" {
        namespace: NamespaceParam,
        /// A list of `group/dataId`, separated by commas.
        configs: String,
    }

    GetAudience() -> ConfigAudience:
        Get "/v3/console/nacre/configs/audience", Post "/v3/console/nacre/configs/audience"
    {
        config: ConfigParams,
        gray_type: Option<String>,
        /// Required with `grayRuleExp`.
        gray_version: Option<String>,
        gray_rule_exp: Option<String>,
    }

    ListKeys(KeySource) -> KeyList: Post "/v3/console/nacre/keys/list" { show_secrets: bool }

    DiffKeys(KeyDiffRequest) -> KeyDiff: Post "/v3/console/nacre/keys/diff" { show_secrets: bool }

    CompareKeys() -> KeyComparison: Get "/v3/console/nacre/keys/compare" {
        namespace: NamespaceParam,
        with: String,
        group_name: Option<String>,
        data_id: Option<String>,
        from: Option<String>,
        show_secrets: bool,
    }

    PreviewKeyEdits(KeyEditRequest) -> KeyEditResult: Post "/v3/console/nacre/keys/edit" {
        show_secrets: bool,
    }

    GetKeyHistory() -> KeyHistory: Get "/v3/console/nacre/keys/history" {
        data_id: String,
        group_name: String,
        namespace: NamespaceParam,
        key: String,
        from: Option<String>,
        show_secrets: bool,
    }

    SearchKeys() -> KeySearchResult: Get "/v3/console/nacre/keys/search" {
        key: String,
        namespace_id: Option<String>,
        group_name: Option<String>,
        from: Option<String>,
        show_secrets: bool,
    }

    PreviewKeyReplacement(KeyReplaceRequest) -> KeyReplacement:
        Post "/v3/console/nacre/keys/replace"
    {
        show_secrets: bool,
    }
}
