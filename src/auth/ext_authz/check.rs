//! The authorization check that is sent to the policy service.

use nacre_proto::services::authorization::{
    Address, AttributeContext, CheckRequest, HttpRequest, Peer, Request, SocketAddress,
};
use nacre_shards::auth::{Action, Resource};
use nacre_shards::key::PUBLIC;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::net::IpAddr;
use std::rc::Rc;

const WILDCARD: &str = "*";

/// Characters escaped in a path: a name with a slash must not look like two segments.
const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'*').remove(b':');

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    Http,
}

/// The caller's identity, shared by all authorization checks of a request.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Principal {
    /// The user name; empty if client authentication is off.
    pub name: Box<str>,
    /// The user's roles, separated by commas.
    pub roles: Box<str>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthzCheck {
    principal: Rc<Principal>,
    action: Action,
    kind: &'static str,
    namespace: Box<str>,
    group: Box<str>,
    name: Box<str>,
    /// The checks for the source services that this resource links to; they must pass as well.
    pub(super) additional_checks: Vec<Self>,
}

impl AuthzCheck {
    /// Builds the check of `action` on `resource`; `None` if the resource is not in a namespace.
    pub fn new(principal: &Rc<Principal>, action: Action, resource: &Resource<'_>) -> Option<Self> {
        let Resource::Item { namespace, group, kind, name } = *resource else { return None };
        let kind = kind.text();
        let or_default = |text: &str, blank: &str| match text.trim() {
            "" => blank.into(),
            text => text.into(),
        };
        let (namespace, group, name) = (
            or_default(namespace, PUBLIC),
            or_default(group, WILDCARD),
            or_default(name, WILDCARD),
        );
        Some(Self {
            principal: principal.clone(),
            action,
            kind,
            namespace,
            group,
            name,
            additional_checks: Vec::new(),
        })
    }

    pub fn for_namespace(principal: &Rc<Principal>, action: Action, namespace: &str) -> Self {
        let (group, name) = (WILDCARD.into(), WILDCARD.into());
        Self {
            principal: principal.clone(),
            action,
            kind: WILDCARD,
            namespace: namespace.into(),
            group,
            name,
            additional_checks: Vec::new(),
        }
    }

    /// The `ext_authz` request. Attributes without an HTTP equivalent are in `context_extensions`.
    pub(super) fn to_request(&self, from: IpAddr, protocol: Protocol) -> CheckRequest {
        let Self { principal, action, kind, namespace, group, name, .. } = self;
        let (action, method) = match action {
            Action::Read => ("read", "GET"),
            Action::Write => ("write", "PUT"),
        };
        let protocol = match protocol {
            Protocol::Grpc => "grpc",
            Protocol::Http => "http",
        };
        let escaped = |part: &str| utf8_percent_encode(part, ESCAPED).to_string();
        let path = [*kind, namespace, group, name].map(escaped).join("/");
        let extensions = [
            ("user", &*principal.name),
            ("roles", &principal.roles),
            ("action", action),
            ("type", kind),
            ("namespace", namespace),
            ("group", group),
            ("name", name),
            ("protocol", protocol),
        ];
        let address = SocketAddress { address: from.to_canonical().to_string() };
        let source = Peer {
            address: Some(Address { socket_address: Some(address) }),
            service: String::new(),
            principal: principal.name.to_string(),
        };
        let http = HttpRequest { method: method.to_owned(), path: format!("/{path}") };
        let attributes = AttributeContext {
            source: Some(source),
            destination: Some(Peer { service: "nacre".to_owned(), ..Peer::default() }),
            request: Some(Request { http: Some(http) }),
            context_extensions: extensions
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
        };
        CheckRequest { attributes: Some(attributes) }
    }
}
