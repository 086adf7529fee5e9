//! Creates the audit records of HTTP write requests.

use super::input::Input;
use super::operation::AuditEffect;
use super::request::{X_FORWARDED_FOR, X_REAL_IP};
use super::route::{Action, Route, RouteMatch, Version};
use super::{Api, permissions};
use http::request::Parts;
use nacre_node::audit::{self, Request, RequestSource};
use nacre_shards::auth::Denial;
use nacre_transport::http1::Method;
use nacre_transport::http1::header::HeaderMap;
use std::net::IpAddr;
use std::rc::Rc;

fn audit_effect(route: &Route, method: &Method) -> AuditEffect {
    let is_read = [Method::GET, Method::HEAD].contains(method)
        || matches!(route.access, Some((Action::Read, _)))
        || permissions::is_public(route, method);
    route.operation.effect.unwrap_or(if is_read { AuditEffect::Read } else { AuditEffect::Durable })
}

/// Whether a request may be an operator's action. Ephemeral registrations and heartbeats are not.
fn is_for_timeline(route: &Route, input: &Input<'_>) -> bool {
    let is_action = match audit_effect(route, &input.method) {
        AuditEffect::Durable => true,
        AuditEffect::MaybeDurable => {
            let is_persistent = || matches!(input.flag("ephemeral"), Ok(Some(false)));
            !input.is_from_sdk() && (input.method == Method::DELETE || is_persistent())
        }
        _ => false,
    };
    is_action && audit::observer::is_installed()
}

/// The maintainer SDK, which uses the admin API, is an operator's tool.
fn is_from_application(route: &Route, input: &Input<'_>) -> bool {
    route.path.starts_with("/v3/client/") || input.is_from_sdk() && route.version() != Version::V3
}

/// Starts the audit record of a request after authorization; `None` if it is not audited.
pub(super) fn start_audit_record(
    api: &Api,
    (route, input): (&Route, &Input<'_>),
    peer: IpAddr,
    denial: Option<Denial>,
) -> Option<Rc<Request>> {
    let is_needed = audit::is_enabled() || denial.is_none() && is_for_timeline(route, input);
    let effect = is_needed.then(|| audit_effect(route, &input.method))?;
    if effect == AuditEffect::Read || effect == AuditEffect::Heartbeat && denial.is_none() {
        return None;
    }
    let source = request_source(api, route, (&input.method, input.headers), peer, input.source);
    if effect == AuditEffect::Login {
        return Some(Request::from_login(source));
    }
    let user = match (&input.claims, denial) {
        (Some(claims), _) => claims.user.name.to_string(),
        (None, Some(denial)) => api.authenticator.denied_user_name(&input.credentials(), denial),
        (None, None) => String::new(),
    };
    let request = Request::new(source, effect == AuditEffect::Durable);
    if !is_from_application(route, input) {
        request.set_from_operator();
    }
    if audit::is_enabled() {
        request.set_params(audit::format_params(input.form.iter()));
    }
    request.set_authorization(&user, &permissions::target_resource(route, input), denial);
    Some(request)
}

/// Records a write that is denied before it is routed, because of its host or origin.
pub(super) fn record_origin_denial(api: &Api, head: &Parts, peer: IpAddr, reason: &str) {
    if audit::is_enabled()
        && let RouteMatch::Route(route) = api.routes.find(&head.method, head.uri.path())
        && !matches!(audit_effect(route, &head.method), AuditEffect::Read | AuditEffect::Login)
    {
        let from = super::client_ip(peer.to_canonical(), head, &api.info.settings.trusted_proxies);
        let source = request_source(api, route, (&head.method, &head.headers), peer, from);
        Request::new(source, true).finish_with_reason(403, reason);
    }
}

fn request_source(
    api: &Api,
    route: &Route,
    (method, headers): (&Method, &HeaderMap),
    peer: IpAddr,
    from: IpAddr,
) -> RequestSource {
    let claimed = headers.get(X_FORWARDED_FOR).or_else(|| headers.get(X_REAL_IP));
    let claimed = claimed.map(|value| String::from_utf8_lossy(value.as_bytes()));
    RequestSource {
        api: if api.is_console { "console" } else { "http" },
        route: format!("{method} {}", route.path),
        peer: peer.to_canonical().to_string(),
        from: from.to_string(),
        client_ip: claimed.unwrap_or_default().into_owned(),
    }
}
