//! The routes of other sites and their mirrors (`docs/sites.md`).

mod edits;

use crate::controllers::control;
use crate::namespace::validate_namespace;
use edits::Decision;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::AuthRequirement::UserManagement;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::failover;
use nacre_control::mirrors::gather_sites;
use nacre_messages::sites::{FailoverCheck, MirrorRequest, SiteRequest, Sites};
use nacre_shards::message::result::CallError;

/// The permission resource of these routes. Its prefix restricts them to administrators.
const RESOURCE: &str = "console/sites";

const fn for_sites(operation: Operation) -> Operation {
    operation.on(RESOURCE).enabled_if(|info| info.has_sites)
}

/// A write makes the node connect to an address or accept its data, so without authentication
/// only local clients may.
const fn for_site_admins(operation: Operation) -> Operation {
    for_sites(operation).requires(UserManagement)
}

pub static OPERATIONS: &[Operation] = &[
    for_sites(handler!(list)).or_on_call().route(Get, "/v3/admin/core/sites", READ_ADMIN).route(
        Get,
        "/v3/console/core/sites",
        READ_CONSOLE,
    ),
    for_site_admins(handler!(edits::put_site))
        .accepts::<SiteRequest>()
        .takes(&["{}", "name!"])
        .route(Put, "/v3/admin/core/site", WRITE_ADMIN)
        .route(Put, "/v3/console/core/site", WRITE_CONSOLE),
    for_site_admins(handler!(edits::delete_site))
        .takes(&["name!"])
        .route(Delete, "/v3/admin/core/site", WRITE_ADMIN)
        .route(Delete, "/v3/console/core/site", WRITE_CONSOLE),
    for_site_admins(handler!(edits::put_mirror))
        .accepts::<MirrorRequest>()
        .takes(&["{}", "namespaceId! force:b"])
        .route(Put, "/v3/admin/core/mirror", WRITE_ADMIN)
        .route(Put, "/v3/console/core/mirror", WRITE_CONSOLE),
    for_site_admins(handler!(edits::delete_mirror))
        .takes(&["namespaceId! force:b"])
        .route(Delete, "/v3/admin/core/mirror", WRITE_ADMIN)
        .route(Delete, "/v3/console/core/mirror", WRITE_CONSOLE),
    for_site_admins(handler!(|api, input| edits::decide(api, input, Decision::Confirm).await))
        .takes(&["namespaceId! listing"])
        .route(Post, "/v3/admin/core/mirror/confirm", WRITE_ADMIN)
        .route(Post, "/v3/console/core/mirror/confirm", WRITE_CONSOLE),
    for_site_admins(handler!(|api, input| edits::decide(api, input, Decision::Release).await))
        .takes(&["namespaceId! listing"])
        .route(Post, "/v3/admin/core/mirror/release", WRITE_ADMIN)
        .route(Post, "/v3/console/core/mirror/release", WRITE_CONSOLE),
    for_site_admins(handler!(|api, input| edits::decide(api, input, Decision::ReleaseOne).await))
        .takes(&["namespaceId! listing groupName dataId!"])
        .route(Post, "/v3/admin/core/mirror/config/release", WRITE_ADMIN)
        .route(Post, "/v3/console/core/mirror/config/release", WRITE_CONSOLE),
    for_site_admins(handler!(edits::put_instance))
        .takes(&["namespaceId! groupName serviceName! ip! port!:i enabled!:b"])
        .route(Put, "/v3/admin/core/mirror/instance", WRITE_ADMIN)
        .route(Put, "/v3/console/core/mirror/instance", WRITE_CONSOLE),
    for_sites(handler!(check_failover))
        .or_on_call()
        .takes(&["namespaceId!"])
        .route(Get, "/v3/admin/core/sites/check", READ_ADMIN)
        .route(Get, "/v3/console/core/sites/check", READ_CONSOLE),
];

async fn list(api: &Api, _: &Input<'_>) -> Result<Json<Sites>, CallError> {
    Ok(Json::new(&gather_sites(control(api)).await?))
}

pub async fn check_failover(
    api: &Api,
    input: &Input<'_>,
) -> Result<Json<FailoverCheck>, CallError> {
    let namespace = input.required("namespaceId")?.trim();
    validate_namespace(namespace, "", "")?;
    if api.tables.sharing().rules().mirror(namespace).is_some() {
        let text = format!("{namespace} is a mirror: expected a namespace that links to it");
        return Err(CallError::invalid(text));
    }

    let _permit = api.searches.acquire()?;
    Ok(Json::new(&failover::check_failover(control(api), namespace.to_owned()).await?))
}
