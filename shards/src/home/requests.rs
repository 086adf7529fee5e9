//! Handlers of Nacos' unary gRPC requests, roughly one file each. A handler declares the required
//! permission, validates the request in the same order as Nacos, and executes it.
//!
//! To add a request, write its fields (`proto/src/naming.rs`, `proto/src/config.rs`), its row in
//! `proto/src/request.rs`, its file here, and its line in `handler`. It can use every read call of
//! the HTTP API through `HomeState::send_read_call`.
//!
//! An expected failure uses the request's own response type, since SDKs retry a call that returns
//! `ErrorResponse` (`grpc-protocol.md` 15).

pub mod config_batch_listen;
mod config_fuzzy_watch;
mod config_publish;
mod config_query;
pub mod instance;
mod lock;
mod naming_fuzzy_watch;
pub mod service_list;
pub mod service_query;
pub mod subscribe_service;

use crate::auth::resource::{Action, Resource};
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::message::body::Body;
use crate::message::waiter::Waiter;
use crate::response;
use crate::response::naming::GrpcRejection;
use nacre_proto::request::{Kind, Request};

/// A handler's response, or `None` if the response is sent later.
pub(crate) type Outcome = Result<Option<Body>, GrpcRejection>;

pub(crate) struct UnaryCall<'a> {
    pub waiter: Waiter,
    pub kind: Kind,
    /// The config tag that the client sent in the `Vipserver-Tag` header.
    pub tag: Option<&'a str>,
    /// The authenticated user if the request is a persistent write or lists services; else empty.
    pub author: &'a str,
}

/// A unary request type. No method has a default, so that a new type cannot omit one by mistake.
pub(crate) trait UnaryRequest {
    /// The permission that the request requires (`grpc-protocol.md` 9.1, 11), if any.
    fn permission(&self) -> Option<(Action, Resource<'_>)>;

    fn creates_subscription(&self) -> bool;

    /// Executes the request, or forwards it to the responsible core. It is already authorized.
    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome;
}

pub(crate) fn handler<'r>(request: &'r Request<'_>) -> &'r dyn UnaryRequest {
    match request {
        Request::HealthCheck => &HealthCheck,
        Request::Instance(request) | Request::PersistentInstance(request) => request,
        Request::BatchInstance(request) => request,
        Request::ServiceQuery(request) => request,
        Request::SubscribeService(request) => request,
        Request::ServiceList(request) => request,
        Request::NamingFuzzyWatch(request) => request,
        Request::Lock(request) => request,
        Request::ConfigPublish(request) => request,
        Request::ConfigQuery(request) => request,
        Request::ConfigRemove(request) => request,
        Request::ConfigBatchListen(request) => request,
        Request::ConfigFuzzyWatch(request) => request,
    }
}

/// The permission that a request needs, if any. For a batch listen, this covers only the first
/// config; [`config_batch_listen::retain_authorized_configs`] checks all of them.
pub fn permission<'r>(request: &'r Request<'_>) -> Option<(Action, Resource<'r>)> {
    handler(request).permission()
}

pub fn creates_subscription(request: &Request<'_>) -> bool {
    handler(request).creates_subscription()
}

struct HealthCheck;

impl UnaryRequest for HealthCheck {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        None
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, _: &mut HomeState, _: &UnaryCall<'_>, _: &mut Turn<'_>) -> Outcome {
        Ok(Some(response::naming::health_check_response()))
    }
}

#[cfg(test)]
mod checks_tests;

#[cfg(test)]
mod permission_tests;
