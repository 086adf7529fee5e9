//! The table of the operators' config routes.

use super::readable::require_configs;
use super::{
    audience, batch, bulk, capacity, compare, find, gray, history, listeners, metrics, readable,
    republish, review, transfer,
};
use crate::archive::MetadataFormat;
use nacre_api::http_api::config::routes::{CONFIG, FILTER};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::response;
use nacre_api::http_api::route::Version;
use nacre_messages::requests::{
    ApplyBatch, CompareNamespaces, CountListeners, ExportConfigs, Find, GetAudience, GetBaselines,
    GetConfigDelivery, ListConfigs, ListRecentChanges, PreviewImport, ReviewPublish,
};
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply::{self, Reply};

const SCOPE_PARAMS: &str = "1/group 1/tenant 3/groupName 3/namespaceId";

pub static OPERATIONS: &[Operation] = &[
    reader!(|api, input| gray::get_config_without_content(api, input))
        .v1_format(ReplyFormat::RestResult)
        .takes(&[CONFIG])
        .legacy_route(Get, "/v1/cs/configs/catalog", Admin, READ),
    reader!(republish::update_metadata).takes(&[CONFIG, "desc configTags"]).route(
        Put,
        "/v3/admin/cs/config/metadata",
        WRITE_ADMIN,
    ),
    config!(ApplyBatch => batch::apply_batch)
        .authenticated()
        .content()
        .point(Point::ConfigPublish)
        .reads_configs()
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    reader!(GetBaselines => batch::get_baselines).access(&[READ_CONSOLE]),
    reader!(bulk::remove_by_ids)
        .takes(&["ids! namespaceId groupName dataId"])
        .route(Delete, "/v3/admin/cs/config/batch", WRITE_ADMIN)
        .route(Delete, "/v3/console/cs/config/batchDelete", WRITE_CONSOLE),
    reader!(|api, input| gray::get_beta(api, input))
        .takes(&[CONFIG])
        .route(Get, "/v3/admin/cs/config/beta", READ_ADMIN)
        .route(Get, "/v3/console/cs/config/beta", READ),
    config!(gray::stop_beta)
        .exceeds_target()
        .takes(&[CONFIG])
        .route(Delete, "/v3/admin/cs/config/beta", WRITE_ADMIN)
        .route(Delete, "/v3/console/cs/config/beta", WRITE),
    reader!(|api, input| gray::get_gray(api, input))
        .takes(&[CONFIG, "grayName!"])
        .route(Get, "/v3/admin/cs/config/gray", READ_ADMIN)
        .route(Get, "/v3/console/cs/config/gray", READ_CONSOLE),
    config!(gray::publish_gray)
        .exceeds_target()
        .content()
        .point(Point::ConfigPublish)
        .takes(&[
            CONFIG,
            "&content! grayName! grayRuleExp! grayVersion! grayMatchRuleExp grayType",
            "grayPriority:i type appName srcUser encryptedDataKey comment @casMd5",
            "configTags desc use effect schema tag",
        ])
        .route(Post, "/v3/admin/cs/config/gray", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/config/gray", WRITE_CONSOLE),
    reader!(gray::remove_gray)
        .point(Point::ConfigRemove)
        .takes(&[CONFIG, "grayName!"])
        .route(Delete, "/v3/admin/cs/config/gray", WRITE_ADMIN)
        .route(Delete, "/v3/console/cs/config/gray", WRITE_CONSOLE),
    reader!(bulk::list_in_namespace)
        .takes(&["1/tenant! 23/namespaceId!"])
        .legacy_route(Get, "/v1/cs/history/configs", Console, READ)
        .legacy_route(Get, "/v2/cs/history/configs", Admin, READ)
        .route(Get, "/v3/admin/cs/history/configs", READ_ADMIN)
        .route(Get, "/v3/console/cs/history/configs", READ_CONSOLE),
    reader!(|api, input| transfer::export_configs(api, input, MetadataFormat::New).await)
        .format(ReplyFormat::Zip)
        .takes(&[FILTER, "ids"])
        .route(Get, "/v3/admin/cs/config/export", READ_ADMIN)
        .route(Get, "/v3/console/cs/config/export2", READ_CONSOLE),
    reader!(transfer::import)
        .target(AuthTarget::ImportedConfigs)
        .content()
        .takes(&["%file namespaceId namespace policy src_user casMd5s"])
        .route(Post, "/v3/admin/cs/config/import", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/config/import", WRITE_CONSOLE),
    reader!(PreviewImport => transfer::preview_import)
        .target(AuthTarget::ImportedConfigs)
        .content()
        .effect(AuditEffect::Read)
        .access(&[WRITE_CONSOLE]),
    reader!(transfer::clone_configs)
        .target(AuthTarget::ClonedConfigs)
        .takes(&[
            "{} namespaceId sourceNamespaceId targetNamespaceId policy src_user",
            "groupName dataId",
        ])
        .route(Post, "/v3/admin/cs/config/clone", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/config/clone", WRITE_CONSOLE),
    config!(listeners::list_config_listeners)
        .exceeds_target()
        .takes(&[CONFIG, "aggregation:b"])
        .legacy_route(Get, "/v1/cs/configs/listener", Console, READ)
        .route(Get, "/v3/admin/cs/config/listener", WRITE_ADMIN)
        .route(Get, "/v3/console/cs/config/listener", READ_CONSOLE),
    config!(listeners::list_listened_configs)
        .filters_rows()
        .exceeds_target()
        .takes(&["ip! all:b aggregation:b 1/tenant 3/namespaceId"])
        .legacy_route(Get, "/v1/cs/listener", Console, READ)
        .auth_resource("/v1/cs/listener")
        .route(Get, "/v3/admin/cs/listener", READ_ADMIN)
        .route(Get, "/v3/console/cs/config/listener/ip", READ_CONSOLE),
    config!(GetConfigDelivery => listeners::get_delivery_status)
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    config!(metrics::collect_client_metrics)
        .on("/v1/cs/metrics")
        .exceeds_target()
        .takes(&["ip! dataId", SCOPE_PARAMS])
        .legacy_route(Get, "/v1/cs/metrics/cluster", Admin, READ)
        .legacy_route(Get, "/v1/cs/metrics/current", Admin, READ)
        .route(Get, "/v3/admin/cs/metrics/cluster", READ_ADMIN)
        .auth_resource("/v3/admin/cs/metrics")
        .route(Get, "/v3/admin/cs/metrics/ip", READ_ADMIN)
        .auth_resource("/v3/admin/cs/metrics"),
    reader!(history::get_history_v1).takes(&[CONFIG, "search nid", PAGES]).legacy_route(
        Get,
        "/v1/cs/history",
        Console,
        READ,
    ),
    reader!(history::list_history)
        .takes(&[CONFIG, PAGES])
        .legacy_route(Get, "/v2/cs/history/list", Admin, READ)
        .route(Get, "/v3/admin/cs/history/list", READ_ADMIN)
        .route(Get, "/v3/console/cs/history/list", READ_CONSOLE),
    reader!(history::get_history_row)
        .takes(&[CONFIG, "nid!"])
        .legacy_route(Get, "/v2/cs/history", Admin, READ)
        .route(Get, "/v3/admin/cs/history", READ_ADMIN)
        .route(Get, "/v3/console/cs/history", READ_CONSOLE),
    reader!(history::get_change_detail)
        .takes(&[CONFIG, "nid!"])
        .route(Get, "/v2/cs/history/detail", READ)
        .route(Get, "/v3/console/cs/history/detail", READ_CONSOLE),
    reader!(history::get_previous_version)
        .takes(&[CONFIG, "id!"])
        .legacy_route(Get, "/v1/cs/history/previous", Console, READ)
        .legacy_route(Get, "/v2/cs/history/previous", Admin, READ)
        .route(Get, "/v3/admin/cs/history/previous", READ_ADMIN)
        .route(Get, "/v3/console/cs/history/previous", READ_CONSOLE),
    reader!(ListRecentChanges => history::list_recent_changes)
        .filters_rows()
        .access(&[READ_CONSOLE]),
    reader!(ReviewPublish => review::review_publish)
        .content()
        .effect(AuditEffect::Read)
        .access(&[READ_CONSOLE]),
    // This route belongs to no single module, and searches whichever modules are enabled.
    handler!(Find => find::find_in_all_namespaces)
        .authenticated()
        .exceeds_target()
        .reads_configs()
        .access(&[READ_CONSOLE]),
    reader!(ListConfigs => readable::list_readable)
        .authenticated()
        .if_invalid(require_configs)
        .access(&[READ_CONSOLE]),
    reader!(CountListeners => audience::get_listener_counts)
        .authenticated()
        .effect(AuditEffect::Read)
        .if_invalid(require_configs)
        .access(&[READ_CONSOLE]),
    reader!(GetAudience => audience::get_audience)
        .effect(AuditEffect::Read)
        .access(&[READ_CONSOLE, READ_CONSOLE]),
    reader!(ExportConfigs => readable::export_readable)
        .authenticated()
        .format(ReplyFormat::Zip)
        .if_invalid(require_configs)
        .access(&[READ_CONSOLE]),
    reader!(CompareNamespaces => compare::compare)
        .authenticated()
        .if_invalid(require_configs)
        .access(&[READ_CONSOLE]),
    reader!(capacity::get_quota)
        .on("/v1/cs/capacity")
        .v1_format(ReplyFormat::RestResult)
        .takes(&[SCOPE_PARAMS])
        .legacy_route(Get, "/v1/cs/capacity", Admin, NO_PERMISSION)
        .route(Get, "/v3/admin/cs/capacity", READ_ADMIN)
        .auth_resource("/v3/admin/cs/capacity"),
    config!(capacity::set_quota)
        .on("/v1/cs/capacity")
        .exceeds_target()
        .v1_format(ReplyFormat::RestResult)
        .takes(&[SCOPE_PARAMS, "quota:i maxSize:i maxAggrCount:i maxAggrSize:i"])
        .legacy_route(Post, "/v1/cs/capacity", Admin, NO_PERMISSION)
        .route(Post, "/v3/admin/cs/capacity", WRITE_ADMIN)
        .auth_resource("/v3/admin/cs/capacity"),
    config!(|_, input| reload_cache(input))
        .on("/v1/cs/ops")
        .v1_format(ReplyFormat::Text)
        .legacy_route(Post, "/v1/cs/ops/localCache", Admin, WRITE)
        .route(Post, "/v3/admin/cs/ops/localCache", WRITE_ADMIN)
        .auth_resource("/v3/admin/cs/ops"),
];

/// A no-op: Nacos reloads its cache from the database, but nacre has no separate cache.
fn reload_cache(input: &Input<'_>) -> Reply {
    match input.version {
        Version::V1 => reply::text(StatusCode::OK, "200"),
        _ => response::ok_envelope(b"\"Local cache updated from store successfully!\""),
    }
}
