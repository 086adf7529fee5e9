//! Serves the AI registry requests of Nacos' gRPC protocol, each in its own task.

use crate::context::{self, AuthorizedRequest, Caller};
use crate::parameters::Parameters;
use crate::worker::Session;
use crate::{Action, Context, Error, Result, Rpc, metrics, work};
use futures_util::future::LocalBoxFuture;
use nacre_api::http_api::extension::Backend;
use nacre_auth::credentials::OwnedCredentials;
use nacre_auth::token::Claims;
use nacre_auth::{Authenticator, Credentials, Scope};
use nacre_node::audit::{self, Request as AuditRequest, RequestSource};
use nacre_node::jobs::Tenant;
use nacre_node::reactor::payload_calls::{ConnectionHandle, PayloadCall, PayloadCalls};
use nacre_proto::quirks::Quirks;
use nacre_runtime::executor;
use nacre_shards::auth::Denial;
use nacre_shards::auth::resource::for_ai;
use nacre_shards::message::body::{Body, Json};
use nacre_shards::problems::Client;
use nacre_shards::response::naming::failure_of_response_type;
use std::cell::Cell;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::LazyLock;

/// Per-core limits on in-flight requests and on the total size of their bodies.
const REQUESTS_MAX: usize = 4_096;
const REQUEST_BYTES_MAX: usize = 32 << 20;

/// Larger request bodies are parsed in a background job.
const INLINE_BYTES_MAX: usize = 8 << 10;

static RPCS: LazyLock<Vec<Rpc>> = LazyLock::new(crate::rpcs);

pub fn serve_grpc(calls: &PayloadCalls, backend: Backend) {
    let load = Rc::default();
    calls.set_handler(Box::new(move |call| spawn_request(&backend, &load, call)));
}

struct RequestPermit(Rc<Cell<(usize, usize)>>, usize);

impl RequestPermit {
    fn acquire(load: &Rc<Cell<(usize, usize)>>, bytes: usize) -> Option<Self> {
        let (requests, bytes_in_use) = load.get();
        if requests >= REQUESTS_MAX || requests > 0 && bytes_in_use + bytes > REQUEST_BYTES_MAX {
            metrics::count_limit_reached("grpc_requests");
            return None;
        }
        load.set((requests + 1, bytes_in_use + bytes));
        Some(Self(Rc::clone(load), bytes))
    }
}

impl Drop for RequestPermit {
    fn drop(&mut self) {
        let (requests, bytes_in_use) = self.0.get();
        self.0.set((requests - 1, bytes_in_use - self.1));
    }
}

struct AiRequest {
    rpc: &'static Rpc,
    body: Vec<u8>,
    credentials: OwnedCredentials,
    peer: IpAddr,
    quirks: Quirks,
    client_ip: String,
    connection: ConnectionHandle,
}

fn spawn_request(backend: &Backend, load: &Rc<Cell<(usize, usize)>>, call: PayloadCall<'_>) {
    let PayloadCall { payload, response_kind, peer, quirks, connection, stream } = call;
    let Some(rpc) = RPCS.iter().find(|rpc| rpc.request == payload.kind) else {
        let error = Error::unsupported(crate::general::RAD_UNSUPPORTED);
        return connection.respond(stream, error_body(response_kind, &error));
    };
    let Some(permit) = RequestPermit::acquire(load, payload.body.len()) else {
        let error = Error::busy("too many AI registry requests are in progress; retry later");
        return connection.respond(stream, error_body(rpc.response, &error));
    };
    let mut credentials = Credentials::default();
    payload.headers().for_each(|(name, value)| credentials.add(name, value));
    let request = AiRequest {
        rpc,
        body: payload.body.to_vec(),
        credentials: credentials.to_owned_credentials(),
        peer: peer.to_canonical(),
        quirks,
        client_ip: payload.client_ip.to_owned(),
        connection: connection.clone(),
    };
    let backend = backend.clone();
    // The task is detached, so that a write continues if its client disconnects.
    executor::spawn(async move {
        let body = match handle_request(backend, request).await {
            Ok(json) => Body::new(rpc.response, json),
            Err(error) => error_body(rpc.response, &error),
        };
        connection.respond(stream, body);
        drop(permit);
    })
    .detach();
}

async fn authenticate(
    authenticator: &Authenticator,
    credentials: &Credentials<'_>,
    peer: IpAddr,
    connection: &ConnectionHandle,
) -> std::result::Result<Option<Rc<Claims>>, Denial> {
    if !authenticator.is_enabled_for(Scope::Clients) {
        return Ok(None);
    }

    let verified = authenticator.verify_credentials(credentials, peer).await;
    match authenticator.connection_user(connection.key(), &verified) {
        Some(user) => Ok(Some(user.claims().clone())),
        None => authenticator.observe(verified, credentials, || Client::at(peer)).map(Some),
    }
}

/// Authenticates a request before reading its body, and authorizes it before parsing any value.
async fn handle_request(backend: Backend, request: AiRequest) -> Result<Json> {
    let AiRequest { rpc, body, credentials, peer, quirks, client_ip, connection } = request;
    let (authenticator, credentials) =
        (backend.authenticator.clone(), credentials.as_credentials());
    let authenticated = authenticate(&authenticator, &credentials, peer, &connection).await;
    let (mut denial, claims) =
        (authenticated.as_ref().err().copied(), authenticated.ok().flatten());
    let user = claims.as_ref().map_or("", |claims| &claims.user.name);
    let mut parameters = Parameters::default();
    if denial.is_none() {
        let is_large = body.len() > INLINE_BYTES_MAX;
        let split = pin!(work::offload(is_large, move || Parameters::from_json(&body)));
        parameters = Tenant::new(user, "").scope(split).await??;
    }
    parameters.quirks = quirks;
    let [namespace, name] =
        ["namespaceId", rpc.name_field].map(|it| parameters.get(it).cloned().unwrap_or_default());
    let namespace = context::namespace_or_default(&namespace);
    let (resource, connection) = (for_ai(namespace, &name), Some(connection));
    let is_client_read = rpc.action == Action::Read;
    let session =
        Session { backend, claims: claims.clone(), source: peer, connection, is_client_read };
    if let Some(claims) = &claims {
        denial = authenticator.check_permission(&claims.user, rpc.action, &resource).err();
    }
    if denial.is_none() {
        denial = session.check_access(rpc.action, &resource).await.err();
    }
    let audited = (audit::is_enabled() && rpc.action == Action::Write).then(|| {
        let (peer, route_name) = (peer.to_string(), rpc.request.to_owned());
        let source =
            RequestSource { api: "grpc", route: route_name, from: peer.clone(), peer, client_ip };
        let audited = AuditRequest::new(source, rpc.is_durable);
        let user = match denial {
            Some(denial) if user.is_empty() => authenticator.denied_user_name(&credentials, denial),
            _ => user.to_owned(),
        };
        audited.set_params(audit::format_params([
            ("namespaceId", namespace),
            (rpc.name_field, &*name),
        ]));
        audited.set_authorization(&user, &resource, denial);
        audited
    });
    let caller =
        claims.as_ref().map_or(Caller::Unauthenticated, |it| Caller::User(it.user.clone()));
    let (action, is_durable) = (rpc.action, rpc.is_durable);
    let handler = pin!(async {
        denial.map_or(Ok(()), Err)?;
        let handler = move |cx: Context| -> LocalBoxFuture<'static, Result<Json>> {
            Box::pin(async move { (rpc.handler)(&cx).await })
        };
        AuthorizedRequest { session, caller, action, is_durable, parameters }.handle(handler).await
    });
    let scoped = pin!(audit::scope(audited.clone(), handler));
    let result = Tenant::new(user, namespace).scope(scoped).await;
    if let Some(audited) = audited {
        audited.finish(result.as_ref().map_or_else(Error::status, |_| 200));
    }
    result
}

fn error_body(kind: &'static str, error: &Error) -> Body {
    failure_of_response_type(kind, error.status().into(), &error.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_limit_in_flight_requests_and_bytes() {
        let load = Rc::default();
        let large = RequestPermit::acquire(&load, REQUEST_BYTES_MAX + 1).expect("one always fits");
        assert!(RequestPermit::acquire(&load, 1).is_none());
        drop(large);
        let permits: Vec<_> = std::iter::from_fn(|| RequestPermit::acquire(&load, 1)).collect();
        assert_eq!(permits.len(), REQUESTS_MAX);
        drop(permits);
        assert_eq!(load.get(), (0, 0));
    }
}
