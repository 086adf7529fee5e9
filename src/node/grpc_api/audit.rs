//! Audit records of the SDKs' write requests.

use crate::audit::{self, Request as AuditRequest, RequestSource};
use nacre_auth::{Authenticator, Credentials};
use nacre_proto::payload::PayloadView;
use nacre_proto::request::{Kind, Request};
use nacre_runtime::heap;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind as Module};
use nacre_shards::home::requests;
use nacre_shards::message::Message;
use std::net::IpAddr;
use std::rc::Rc;

/// Builds the audit context for a gRPC payload that was parsed as `message`. Returns `None` for
/// reads, and for permitted writes of state that ends with the connection.
#[inline]
pub fn audit_info(
    authenticator: &Authenticator,
    payload: &[u8],
    message: &Message<'_>,
    peer: impl FnOnce() -> IpAddr,
) -> Option<Rc<AuditRequest>> {
    let is_candidate = audit::is_enabled()
        && match message {
            Message::Call { request: Ok(Some(request)), .. } => is_durable_write(request),
            other => matches!(other, Message::Denied { .. }),
        };
    is_candidate.then(|| describe_request(authenticator, payload, message, peer()))?
}

/// Whether a request writes something that outlives its connection.
pub(super) fn is_durable_write(request: &Request<'_>) -> bool {
    !matches!(request.kind(), Kind::Instance | Kind::BatchInstance | Kind::Lock)
        && matches!(requests::permission(request), Some((Action::Write, _)))
}

fn kind_may_write(kind: Kind) -> bool {
    use Kind::{BatchInstance, ConfigPublish, ConfigRemove, Instance, Lock, PersistentInstance};
    matches!(
        kind,
        Instance | BatchInstance | PersistentInstance | ConfigPublish | ConfigRemove | Lock
    )
}

fn describe_request(
    authenticator: &Authenticator,
    payload: &[u8],
    message: &Message<'_>,
    peer: IpAddr,
) -> Option<Rc<AuditRequest>> {
    let view = PayloadView::decode(payload).ok()?;
    let parsed;
    let (kind, request, user, denial) = match message {
        Message::Call { request: Ok(Some(request)), author, .. } => {
            (request.kind(), Some(request), author.as_deref().unwrap_or_default().to_owned(), None)
        }
        Message::Denied { kind, denial, .. } => {
            // Parse a large denied body only for an authenticated user, and if memory is available.
            let is_small = view.body.len() <= heap::UNCHECKED_BYTES;
            let bytes = if is_small { 0 } else { kind.max_parse_allocation(view.body) };
            let may_parse = is_small || *denial == Denial::Forbidden;
            parsed = match may_parse.then(|| heap::reserve(bytes)).flatten() {
                Some(_reservation) => Some(Request::parse(*kind, view.body).ok()??),
                None => None,
            };
            let mut credentials = Credentials::default();
            view.headers().for_each(|(name, value)| credentials.add(name, value));
            (
                *kind,
                parsed.as_ref(),
                authenticator.denied_user_name(&credentials, *denial),
                Some(*denial),
            )
        }
        _ => return None,
    };
    let resource = match request {
        Some(request) => requests::permission(request).filter(|it| it.0 == Action::Write)?.1,
        None if kind_may_write(kind) => Resource::Named(""),
        None => return None,
    };
    let source = RequestSource {
        api: "grpc",
        route: kind.name().to_owned(),
        peer: peer.to_canonical().to_string(),
        from: peer.to_canonical().to_string(),
        client_ip: view.client_ip.to_owned(),
    };
    let audited = AuditRequest::new(source, true);
    audited.set_params(format_resource_params(&resource));
    audited.set_authorization(&user, &resource, denial);
    Some(audited)
}

pub fn format_resource_params(resource: &Resource<'_>) -> String {
    let Resource::Item { namespace, group, kind, name } = *resource else { return String::new() };
    let key = match kind {
        Module::Config => "dataId",
        Module::Lock => "name",
        _ => "serviceName",
    };
    audit::format_params([("namespaceId", namespace), ("groupName", group), (key, name)])
}
