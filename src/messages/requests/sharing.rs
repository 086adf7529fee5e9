//! Exports and links between namespaces, other sites, and their mirrors.

use super::{NamespaceParam, PageParams, ServiceParams, form};
use crate::sharing::{
    ConfigSources, ExportRequest, LinkRequest, LinkedNames, ServiceSources, Sharing,
};
use crate::sites::{FailoverCheck, MirrorRequest, SiteRequest, Sites};
use serde_json::Value;

parameters! {
    /// Names an export or link, and the conditions of its edit.
    RuleParams {
        namespace: NamespaceParam,
        name: String,
        /// The revision that the rule must have; 0 if it must not exist.
        revision: Option<u64>,
        /// Whether to commit an edit that leaves a link without its source. By default, it is
        /// committed with a warning.
        force: Option<bool>,
    }

    LinkedFilter {
        namespace: NamespaceParam,
        search: Option<String>,
        page: PageParams,
    }

    /// The pending config changes of a mirror.
    PendingChanges {
        namespace_id: String,
        /// The listing that the caller has reviewed.
        listing: Option<String>,
    }
}

requests! {
    GetSharing() -> Sharing: Get "/v3/admin/core/sharing", Get "/v3/console/core/sharing" {
        namespace: NamespaceParam,
    }

    PutExport(ExportRequest) -> Value:
        Put "/v3/admin/core/sharing/export", Put "/v3/console/core/sharing/export"
    {
        rule: RuleParams,
    }

    DeleteExport() -> Value:
        Delete "/v3/admin/core/sharing/export", Delete "/v3/console/core/sharing/export"
    {
        rule: RuleParams,
    }

    AddConsumers() -> Value:
        Post "/v3/admin/core/sharing/export/consumers",
        Post "/v3/console/core/sharing/export/consumers"
    {
        rule: RuleParams,
        consumers: String,
    }

    RemoveConsumers() -> Value:
        Delete "/v3/admin/core/sharing/export/consumers",
        Delete "/v3/console/core/sharing/export/consumers"
    {
        rule: RuleParams,
        consumers: String,
    }

    PutLink(LinkRequest) -> Value:
        Put "/v3/admin/core/sharing/link", Put "/v3/console/core/sharing/link"
    {
        rule: RuleParams,
    }

    DeleteLink() -> Value:
        Delete "/v3/admin/core/sharing/link", Delete "/v3/console/core/sharing/link"
    {
        rule: RuleParams,
    }

    ListLinkedServices() -> LinkedNames:
        Get "/v3/admin/ns/service/linked", Get "/v3/console/ns/service/linked"
    {
        filter: LinkedFilter,
    }

    ListLinkedConfigs() -> LinkedNames:
        Get "/v3/admin/cs/config/linked", Get "/v3/console/cs/config/linked"
    {
        filter: LinkedFilter,
    }

    GetServiceSources() -> ServiceSources:
        Get "/v3/admin/ns/service/sources", Get "/v3/console/ns/service/sources"
    {
        service: ServiceParams,
    }

    GetConfigSources() -> ConfigSources:
        Get "/v3/admin/cs/config/sources", Get "/v3/console/cs/config/sources"
    {
        data_id: String,
        group_name: String,
        namespace: NamespaceParam,
    }

    ListSites() -> Sites: Get "/v3/admin/core/sites", Get "/v3/console/core/sites" {}

    PutSite(SiteRequest) -> Value: Put "/v3/admin/core/site", Put "/v3/console/core/site" {
        name: String,
    }

    DeleteSite() -> Value: Delete "/v3/admin/core/site", Delete "/v3/console/core/site" {
        name: String,
    }

    CheckFailover() -> FailoverCheck:
        Get "/v3/admin/core/sites/check", Get "/v3/console/core/sites/check"
    {
        namespace_id: String,
    }

    PutMirror(MirrorRequest) -> Value: Put "/v3/admin/core/mirror", Put "/v3/console/core/mirror" {
        namespace_id: String,
        /// As in [`RuleParams`].
        force: Option<bool>,
    }

    DeleteMirror() -> Value: Delete "/v3/admin/core/mirror", Delete "/v3/console/core/mirror" {
        namespace_id: String,
        force: bool,
    }

    /// Resumes the config changes that are paused.
    ConfirmMirror() -> Value:
        Post "/v3/admin/core/mirror/confirm", Post "/v3/console/core/mirror/confirm"
    {
        pending: PendingChanges,
    }

    /// Ends the delay of the pending config changes.
    ReleaseMirror() -> Value:
        Post "/v3/admin/core/mirror/release", Post "/v3/console/core/mirror/release"
    {
        pending: PendingChanges,
    }

    /// Ends the delay of one config.
    ReleaseMirrorConfig() -> Value:
        Post "/v3/admin/core/mirror/config/release", Post "/v3/console/core/mirror/config/release"
    {
        pending: PendingChanges,
        group_name: Option<String>,
        data_id: String,
    }

    SetMirrorInstance() -> Value:
        Put "/v3/admin/core/mirror/instance", Put "/v3/console/core/mirror/instance"
    {
        namespace_id: String,
        group_name: Option<String>,
        service_name: String,
        ip: String,
        port: u16,
        #[serde(deserialize_with = "form::required")]
        enabled: bool,
    }
}
