//! The table of the operators' config routes.

use super::{
    audience, batch, bulk, capacity, compare, find, gray, history, listeners, metrics, readable,
    republish, review, transfer,
};
use crate::archive::MetadataFormat;
use nacre_api::http_api::config::routes::CONFIG;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::response;
use nacre_api::http_api::route::Version;
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply::{self, Reply};

const FILTER: &str = "namespaceId dataId groupName appName configTags type ignoreCase:b";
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
    config!(batch::apply_batch)
        .authenticated()
        .content()
        .point(Point::ConfigPublish)
        .reads_configs()
        .takes(&["{} namespaceId source dryRun:b"])
        .route(Post, "/v3/admin/cs/config/batch", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/config/batch", WRITE_CONSOLE),
    reader!(batch::get_baselines).takes(&["namespaceId! groupName source"]).route(
        Get,
        "/v3/console/cs/config/baselines",
        READ_CONSOLE,
    ),
    reader!(bulk::remove_by_ids)
        .takes(&["ids! namespaceId"])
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
        .takes(&["dataId groupName namespaceId appName ids ignoreCase:b"])
        .route(Get, "/v3/admin/cs/config/export", READ_ADMIN)
        .route(Get, "/v3/console/cs/config/export2", READ_CONSOLE),
    reader!(transfer::import)
        .target(AuthTarget::ImportedConfigs)
        .content()
        .takes(&["%file namespaceId policy src_user casMd5s"])
        .route(Post, "/v3/admin/cs/config/import", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/config/import", WRITE_CONSOLE),
    reader!(transfer::preview_import)
        .target(AuthTarget::ImportedConfigs)
        .content()
        .effect(AuditEffect::Read)
        .takes(&["%file namespaceId"])
        .route(Post, "/v3/console/nacre/preview/import", WRITE_CONSOLE),
    reader!(transfer::clone_configs)
        .target(AuthTarget::ClonedConfigs)
        .takes(&["{} namespaceId sourceNamespaceId targetNamespaceId policy src_user"])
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
        .takes(&["ip! all:b 1/tenant 3/namespaceId"])
        .legacy_route(Get, "/v1/cs/listener", Console, READ)
        .auth_resource("/v1/cs/listener")
        .route(Get, "/v3/admin/cs/listener", READ_ADMIN)
        .route(Get, "/v3/console/cs/config/listener/ip", READ_CONSOLE),
    config!(listeners::get_delivery_status).exceeds_target().takes(&[CONFIG, "withNames:b"]).route(
        Get,
        "/v3/console/cs/config/delivery",
        READ_CONSOLE,
    ),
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
    reader!(history::list_recent_changes)
        .filters_rows()
        .takes(&["namespaceId opType pageSize:i"])
        .route(Get, "/v3/console/cs/history/recent", READ_CONSOLE),
    reader!(review::review_publish)
        .content()
        .effect(AuditEffect::Read)
        .takes(&[CONFIG, "&content! &before &base type baseMd5"])
        .route(Post, "/v3/console/nacre/review", READ_CONSOLE),
    // This route belongs to no single module, and searches whichever modules are enabled.
    handler!(find::find_in_all_namespaces)
        .authenticated()
        .exceeds_target()
        .reads_configs()
        .takes(&["text! namespaceId contents:b from pageSize:i"])
        .route(Get, "/v3/console/nacre/find", READ_CONSOLE),
    reader!(readable::list_readable)
        .authenticated()
        .takes(&[FILTER, "configDetail sort descending:b withoutListeners:b", PAGES])
        .route(Get, "/v3/console/nacre/configs", READ_CONSOLE),
    reader!(audience::get_listener_counts)
        .authenticated()
        .effect(AuditEffect::Read)
        .takes(&["namespaceId configs!"])
        .route(Post, "/v3/console/nacre/configs/listeners", READ_CONSOLE),
    reader!(audience::get_audience)
        .effect(AuditEffect::Read)
        .takes(&[CONFIG, "grayType grayVersion grayRuleExp"])
        .route(Get, "/v3/console/nacre/configs/audience", READ_CONSOLE)
        .route(Post, "/v3/console/nacre/configs/audience", READ_CONSOLE),
    reader!(readable::export_readable)
        .authenticated()
        .format(ReplyFormat::Zip)
        .takes(&[FILTER, "ids withoutListeners:b"])
        .route(Get, "/v3/console/nacre/configs/export", READ_CONSOLE),
    reader!(compare::compare)
        .authenticated()
        .takes(&["namespaceId with! groupName from pageSize:i"])
        .route(Get, "/v3/console/nacre/compare", READ_CONSOLE),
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
