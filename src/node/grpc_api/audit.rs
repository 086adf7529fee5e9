//! Audit records of the SDKs' write requests.

use crate::audit::{self, Request as AuditRequest, Source};
use nacre_auth::{Authenticator, Credentials};
use nacre_proto::payload::PayloadView;
use nacre_proto::request::{Kind, Request};
use nacre_shards::auth::{Action, Kind as Module, Resource};
use nacre_shards::home::requests;
use nacre_shards::message::Message;
use std::net::IpAddr;
use std::rc::Rc;

/// The audited request for a payload that was translated to `message`. `None` for reads, and for
/// allowed writes that end with their connection.
#[inline]
pub fn request(
    authenticator: &Authenticator,
    payload: &[u8],
    message: &Message<'_>,
    peer: impl FnOnce() -> IpAddr,
) -> Option<Rc<AuditRequest>> {
    let is_candidate = audit::is_on()
        && match message {
            Message::Call { request: Ok(Some(request)), .. } => is_durable_write(request),
            other => matches!(other, Message::Denied { .. }),
        };
    is_candidate.then(|| describe(authenticator, payload, message, peer()))?
}

/// Whether a request writes something that outlives its connection.
pub(super) fn is_durable_write(request: &Request<'_>) -> bool {
    !matches!(request.kind(), Kind::Instance | Kind::BatchInstance | Kind::Lock)
        && matches!(requests::permission(request), Some((Action::Write, _)))
}

fn describe(
    authenticator: &Authenticator,
    payload: &[u8],
    message: &Message<'_>,
    peer: IpAddr,
) -> Option<Rc<AuditRequest>> {
    let view = PayloadView::decode(payload).ok()?;
    let parsed;
    let (request, user, denial) = match message {
        Message::Call { request: Ok(Some(request)), author, .. } => {
            (request, author.as_deref().unwrap_or_default().to_owned(), None)
        }
        Message::Denied { kind, denial, .. } => {
            parsed = Request::parse(*kind, view.body).ok()??;
            let mut credentials = Credentials::default();
            view.headers().for_each(|(name, value)| credentials.add(name, value));
            (&parsed, authenticator.denied_user(&credentials, *denial), Some(*denial))
        }
        _ => return None,
    };
    let (Action::Write, resource) = requests::permission(request)? else { return None };
    let source = Source {
        api: "grpc",
        what: request.kind().name().to_owned(),
        peer: peer.to_canonical().to_string(),
        from: peer.to_canonical().to_string(),
        client_ip: view.client_ip.to_owned(),
    };
    let audited = AuditRequest::new(source, true);
    audited.set_named(named(&resource));
    audited.set_authorization(&user, &resource, denial);
    Some(audited)
}

/// A resource as the parameters of the equivalent HTTP request.
pub fn named(resource: &Resource<'_>) -> String {
    let Resource::Item { namespace, group, kind, name } = *resource else { return String::new() };
    let key = match kind {
        Module::Config => "dataId",
        Module::Lock => "name",
        _ => "serviceName",
    };
    audit::shown([("namespaceId", namespace), ("groupName", group), (key, name)])
}
