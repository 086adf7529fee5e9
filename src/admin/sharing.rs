//! The routes of shared services and configs (`docs/sharing.md`).

pub(super) mod coverage;
mod records;
mod sources;

use crate::namespace::validate_namespace;
use nacre_api::http_api::operation::prelude::*;
use nacre_messages::requests::{
    AddConsumers, DeleteExport, DeleteLink, GetConfigSources, GetServiceSources, GetSharing,
    ListLinkedConfigs, ListLinkedServices, NamespaceParam, PutExport, PutLink, RemoveConsumers,
};
use nacre_shards::config::sharing::record::{Kind, Side};
use nacre_shards::message::result::CallError;
pub(super) use records::{commit_sharing_command, user_name};

/// The permission resource of these routes. Its prefix restricts them to administrators.
const RESOURCE: &str = "console/sharing";

pub static OPERATIONS: &[Operation] = &[
    handler!(GetSharing => records::list_exports_and_links)
        .on(RESOURCE)
        .reads_configs()
        .access(&[READ_ADMIN, READ_CONSOLE]),
    handler!(PutExport => records::put_export)
        .on(RESOURCE)
        .exceeds_target()
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    handler!(DeleteExport => |api, input, request| {
        records::delete_export_or_link(api, input, &request.rule, Side::Export).await
    })
    .on(RESOURCE)
    .exceeds_target()
    .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    handler!(AddConsumers => records::add_consumers)
        .on(RESOURCE)
        .exceeds_target()
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    handler!(RemoveConsumers => records::remove_consumers)
        .on(RESOURCE)
        .exceeds_target()
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    handler!(PutLink => records::put_link)
        .on(RESOURCE)
        .exceeds_target()
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    handler!(DeleteLink => |api, input, request| {
        records::delete_export_or_link(api, input, &request.rule, Side::Link).await
    })
    .on(RESOURCE)
    .exceeds_target()
    .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    naming!(ListLinkedServices => |api, input, request| {
        sources::list_linked_names(api, input, request.filter, Kind::Service).await
    })
    .filters_rows()
    .target(AuthTarget::ServicesOfNamespace)
    .exceeds_target()
    .search()
    .access(&[READ_ADMIN, READ_CONSOLE]),
    config!(ListLinkedConfigs => |api, input, request| {
        sources::list_linked_names(api, input, request.filter, Kind::Config).await
    })
    .filters_rows()
    .exceeds_target()
    .reads_configs()
    .search()
    .access(&[READ_ADMIN, READ_CONSOLE]),
    naming!(GetServiceSources => sources::get_service_sources).access(&[READ_ADMIN, READ_CONSOLE]),
    config!(GetConfigSources => |api, _, request| sources::get_config_sources(api, &request))
        .reads_configs()
        .access(&[READ_ADMIN, READ_CONSOLE]),
];

fn valid_namespace(namespace: &NamespaceParam) -> Result<&str, CallError> {
    let id = namespace.id();
    validate_namespace(id, "", "").map(|()| id)
}
