//! The routes of shared services and configs (`docs/sharing.md`).

pub(super) mod coverage;
mod records;
mod sources;

use crate::namespace::validate_namespace;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_messages::sharing::{ExportRequest, LinkRequest};
use nacre_shards::config::sharing::record::{Kind, Side};
use nacre_shards::key::PUBLIC;
use nacre_shards::message::result::CallError;
pub(super) use records::{commit_sharing_command, user_name};

/// The permission resource of these routes. Its prefix restricts them to administrators.
const RESOURCE: &str = "console/sharing";
const RECORD_PARAMS: &str = "namespaceId name! revision:i";
const LIST_PARAMS: &str = "namespaceId search";

pub static OPERATIONS: &[Operation] = &[
    handler!(records::list_exports_and_links)
        .on(RESOURCE)
        .reads_configs()
        .takes(&["namespaceId"])
        .route(Get, "/v3/admin/core/sharing", READ_ADMIN)
        .route(Get, "/v3/console/core/sharing", READ_CONSOLE),
    handler!(records::put_export)
        .accepts::<ExportRequest>()
        .on(RESOURCE)
        .exceeds_target()
        .takes(&["{}", RECORD_PARAMS, "force:b"])
        .route(Put, "/v3/admin/core/sharing/export", WRITE_ADMIN)
        .route(Put, "/v3/console/core/sharing/export", WRITE_CONSOLE),
    handler!(|api, input| records::delete_export_or_link(api, input, Side::Export).await)
        .on(RESOURCE)
        .exceeds_target()
        .takes(&[RECORD_PARAMS, "force:b"])
        .route(Delete, "/v3/admin/core/sharing/export", WRITE_ADMIN)
        .route(Delete, "/v3/console/core/sharing/export", WRITE_CONSOLE),
    handler!(records::add_consumers)
        .on(RESOURCE)
        .exceeds_target()
        .takes(&[RECORD_PARAMS, "consumers!"])
        .route(Post, "/v3/admin/core/sharing/export/consumers", WRITE_ADMIN)
        .route(Post, "/v3/console/core/sharing/export/consumers", WRITE_CONSOLE),
    handler!(records::remove_consumers)
        .on(RESOURCE)
        .exceeds_target()
        .takes(&[RECORD_PARAMS, "consumers! force:b"])
        .route(Delete, "/v3/admin/core/sharing/export/consumers", WRITE_ADMIN)
        .route(Delete, "/v3/console/core/sharing/export/consumers", WRITE_CONSOLE),
    handler!(records::put_link)
        .accepts::<LinkRequest>()
        .on(RESOURCE)
        .exceeds_target()
        .takes(&["{}", RECORD_PARAMS, "force:b"])
        .route(Put, "/v3/admin/core/sharing/link", WRITE_ADMIN)
        .route(Put, "/v3/console/core/sharing/link", WRITE_CONSOLE),
    handler!(|api, input| records::delete_export_or_link(api, input, Side::Link).await)
        .on(RESOURCE)
        .exceeds_target()
        .takes(&[RECORD_PARAMS])
        .route(Delete, "/v3/admin/core/sharing/link", WRITE_ADMIN)
        .route(Delete, "/v3/console/core/sharing/link", WRITE_CONSOLE),
    naming!(|api, input| sources::list_linked_names(api, input, Kind::Service).await)
        .filters_rows()
        .target(AuthTarget::ServicesOfNamespace)
        .exceeds_target()
        .search()
        .takes(&[LIST_PARAMS, PAGES])
        .route(Get, "/v3/admin/ns/service/linked", READ_ADMIN)
        .route(Get, "/v3/console/ns/service/linked", READ_CONSOLE),
    config!(|api, input| sources::list_linked_names(api, input, Kind::Config).await)
        .filters_rows()
        .exceeds_target()
        .reads_configs()
        .search()
        .takes(&[LIST_PARAMS, PAGES])
        .route(Get, "/v3/admin/cs/config/linked", READ_ADMIN)
        .route(Get, "/v3/console/cs/config/linked", READ_CONSOLE),
    naming!(sources::get_service_sources)
        .takes(&[SERVICE])
        .route(Get, "/v3/admin/ns/service/sources", READ_ADMIN)
        .route(Get, "/v3/console/ns/service/sources", READ_CONSOLE),
    config!(|api, input| sources::get_config_sources(api, input))
        .reads_configs()
        .takes(&["dataId! groupName! namespaceId"])
        .route(Get, "/v3/admin/cs/config/sources", READ_ADMIN)
        .route(Get, "/v3/console/cs/config/sources", READ_CONSOLE),
];

fn namespace_param<'a>(input: &'a Input<'_>) -> Result<&'a str, CallError> {
    let id = input.get_or_alias("namespaceId", "tenant").map_or(PUBLIC, str::trim);
    validate_namespace(id, "", "").map(|()| id)
}
