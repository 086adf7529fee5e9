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
use nacre_messages::requests::{
    CheckFailover, ConfirmMirror, DeleteMirror, DeleteSite, ListSites, PutMirror, PutSite,
    ReleaseMirror, ReleaseMirrorConfig, SetMirrorInstance,
};
use nacre_messages::sites::{FailoverCheck, Sites};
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
    for_sites(handler!(ListSites => |api, _, _| list(api).await))
        .or_on_call()
        .access(&[READ_ADMIN, READ_CONSOLE]),
    for_site_admins(handler!(PutSite => edits::put_site)).access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    for_site_admins(handler!(DeleteSite => edits::delete_site))
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    for_site_admins(handler!(PutMirror => edits::put_mirror)).access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    for_site_admins(handler!(DeleteMirror => edits::delete_mirror))
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    for_site_admins(handler!(ConfirmMirror => |api, input, request| {
        edits::decide(api, input, &request.pending, Decision::Confirm).await
    }))
    .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    for_site_admins(handler!(ReleaseMirror => |api, input, request| {
        edits::decide(api, input, &request.pending, Decision::Release).await
    }))
    .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    for_site_admins(handler!(ReleaseMirrorConfig => |api, input, request| {
        edits::decide(api, input, &request.pending, Decision::ReleaseOne(&request)).await
    }))
    .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    for_site_admins(handler!(SetMirrorInstance => edits::put_instance))
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    for_sites(handler!(CheckFailover => check_failover))
        .or_on_call()
        .access(&[READ_ADMIN, READ_CONSOLE]),
];

async fn list(api: &Api) -> Result<Json<Sites>, CallError> {
    Ok(Json::new(&gather_sites(control(api)).await?))
}

pub async fn check_failover(
    api: &Api,
    _: &Input<'_>,
    request: CheckFailover,
) -> Result<Json<FailoverCheck>, CallError> {
    let namespace = request.namespace_id.trim();
    validate_namespace(namespace, "", "")?;
    if api.tables.sharing().rules().mirror(namespace).is_some() {
        let text = format!("{namespace} is a mirror: expected a namespace that links to it");
        return Err(CallError::invalid(text));
    }

    let _permit = api.searches.acquire()?;
    Ok(Json::new(&failover::check_failover(control(api), namespace.to_owned()).await?))
}
