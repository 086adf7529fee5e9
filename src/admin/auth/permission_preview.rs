//! `GET /v3/auth/permission/preview`: what a permission would cover. Nacos has no such route.

use crate::controllers::{RequestCaller, control};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::AuthTarget;
use nacre_api::http_api::typed_reply::Json;
use nacre_api::http_api::{Api, installed_routes};
use nacre_control::permission_preview;
use nacre_messages::permissions::PermissionPreview;
use nacre_messages::requests::PreviewPermission;
use nacre_shards::auth::Resource;
use nacre_shards::auth::resource::{ON_CALL, ResourcePattern};
use nacre_shards::durable::identity::change::RESOURCE_UNITS_MAX;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::check::is_longer_than;

pub async fn preview(
    api: &Api,
    input: &Input<'_>,
    request: PreviewPermission,
) -> Result<Json<PermissionPreview>, CallError> {
    let resource = &*request.resource;
    if is_longer_than(resource, RESOURCE_UNITS_MAX) {
        let text = format!("the resource is longer than {RESOURCE_UNITS_MAX} characters");
        return Err(CallError::invalid(text));
    }

    let pattern = ResourcePattern::new(resource);
    let caller = RequestCaller { api, input };
    let mut preview = permission_preview::preview(control(api), &caller, &pattern).await?;

    preview.valid |= resource == ON_CALL || covers_a_route(&pattern);
    Ok(Json::new(&preview))
}

/// Whether the pattern covers a fixed resource that a route requires, such as `/v1/cs/ops`.
fn covers_a_route(pattern: &ResourcePattern) -> bool {
    let names = installed_routes().iter().filter_map(|route| match route.target {
        AuthTarget::Path => Some(route.path),
        AuthTarget::Named(name) => Some(name),
        _ => None,
    });
    names.map(Resource::Named).any(|it| !it.is_admin_only() && pattern.covers(&it))
}
