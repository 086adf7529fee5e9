//! Derives the resources to authorize from the fields of gRPC requests (`grpc-protocol.md` 9.1).

use super::resource::{Action, Resource, ResourceKind};
use nacre_proto::text::Text;

const PATTERN_SEPARATOR: &str = ">>";

/// Returns the permission required for a service; an absent name means the whole group.
pub(crate) fn service_permission<'a>(
    action: Action,
    namespace: &'a Option<Text<'_>>,
    group: &'a Option<Text<'_>>,
    service: &'a Option<Text<'_>>,
) -> Option<(Action, Resource<'a>)> {
    let (namespace, group, name) = (text(namespace), text(group), text(service));
    Some((action, Resource::Item { namespace, group, kind: ResourceKind::Naming, name }))
}

pub(crate) fn config_permission<'a>(
    action: Action,
    tenant: &'a Option<Text<'_>>,
    group: &'a Option<Text<'_>>,
    data_id: &'a Option<Text<'_>>,
) -> Option<(Action, Resource<'a>)> {
    Some((action, config_resource(tenant, group, data_id)))
}

pub(crate) fn config_resource<'a>(
    tenant: &'a Option<Text<'_>>,
    group: &'a Option<Text<'_>>,
    data_id: &'a Option<Text<'_>>,
) -> Resource<'a> {
    let (namespace, group, name) = (text(tenant), text(group), text(data_id));
    Resource::Item { namespace, group, kind: ResourceKind::Config, name }
}

/// The resource to authorize for a watch pattern `namespace>>group>>name`. A part that contains `*`
/// requires permission for all values.
pub(crate) fn for_watch_pattern(pattern: &str, kind: ResourceKind) -> Resource<'_> {
    let mut parts = pattern.splitn(3, PATTERN_SEPARATOR);
    let mut part = || parts.next().unwrap_or_default();
    let (namespace, group, name) = (part(), clear_if_wildcard(part()), clear_if_wildcard(part()));
    Resource::Item { namespace, group, kind, name }
}

fn clear_if_wildcard(part: &str) -> &str {
    if part.contains('*') { "" } else { part }
}

pub(crate) fn text<'a>(text: &'a Option<Text<'_>>) -> &'a str {
    text.as_deref().unwrap_or_default()
}
