//! The HTTP API (`http-api.md`). Each request is matched to a route, authorized, and turned into a
//! call to the core's shard; the response has the format of the API version.
//!
//! Order: path and method, compatibility switch, authorization, parameters, handler. The rules for
//! services and instances are in `nacre_shards`, not here.

mod address;
mod admission;
mod audit;
mod catalog;
mod client;
mod cluster;
mod config;
mod console_api;
pub mod consul;
mod delivery;
mod describe;
mod document;
mod domains;
mod encoding;
pub mod extension;
mod facts;
mod histograms;
mod identity;
mod input;
mod instance;
mod loader;
mod memory;
mod namespace;
mod node;
pub mod operation;
mod operator;
pub mod ops;
mod plugin;
mod provenance;
mod request;
mod response;
mod rights;
pub mod route;
mod service;
mod service_detail;
mod service_pattern;
mod single_sign_on;
mod sites;
mod table;
mod targets;
mod top;
mod unsent;

use crate::console::{self, Browser};
use bytes::Bytes;
pub use config::archive;
pub use console_api::Kept;
use consul::Handler as ConsulHandler;
use extension::number_of;
pub use extension::rows;
pub use facts::{Facts, Ports, Switches};
use futures_lite::future::BoxedLocal;
use http::request::Parts;
use input::Input;
use nacre_auth::Authenticator;
use nacre_auth::ext_authz::Reach;
use nacre_auth::token::Claims;
use nacre_node::audit::{Request as AuditRequest, scope};
use nacre_node::reactor::core_query::CoreQuery;
use nacre_node::reactor::read_barrier::ReadBarrier;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::histogram::Series;
use nacre_node::telemetry::metrics;
use nacre_proto::code::Code;
use nacre_runtime::clock::Epoch;
use nacre_shards::auth::{Action, Resource};
use nacre_shards::config::function_mode::FunctionMode;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::Answer as Decision;
use nacre_shards::key::Core;
use nacre_shards::limits::REFUSED_DELAY_MS;
use nacre_shards::message::answer::{Answer, Reason, Refused};
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_shards::naming::check::{self, Params};
use nacre_shards::naming::view::{Filter, View};
use nacre_transport::http1::body::{self, BodyRefusal, Room};
use nacre_transport::http1::reply::{self, Reply};
use nacre_transport::http1::server::Server;
use nacre_transport::http1::{Ends, Incoming, Method, Request, StatusCode};
use nacre_transport::http1::{gzip, header, limits, pause};
use operation::{BoxedHandler, Handler, Inline, Operation};
use request::{FORWARDED, decodable_encodings, parameters, source, text_of};
use route::{Found, Label, Route, Routes};
use std::io;
use std::net::TcpListener;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Bytes of a request body. Plenty for names and metadata; Nacos' own limit.
const FORM_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Bytes of a body with a config's content: enough for the longest content in ASCII with every byte
/// form-encoded, and the other parameters.
const CONTENT_BYTES_MAX: usize = 33 * 1024 * 1024;

/// Seconds that the response to a long poll may take beyond the poll's timeout.
const POLL_SECONDS_BEYOND: u16 = 10;

/// Delay of rejections that some clients would retry immediately.
const REFUSED_DELAY: Duration = Duration::from_millis(REFUSED_DELAY_MS as u64);

/// The HTTP API of one core; cheap to clone.
#[derive(Debug, Clone)]
pub struct Api {
    facts: Arc<Facts>,
    /// The tables that all cores read.
    tables: Arc<Tables>,
    routes: Rc<Routes>,
    shard_client: ShardClient,
    authenticator: Authenticator,
    /// `None` on a standalone node.
    read_barrier: Option<ReadBarrier>,
    room: Room,
    searches: config::Permits,
    exports: config::Permits,
    imports: config::Permits,
    /// Whether it serves the console's own port.
    is_console: bool,
    /// Whether it serves the AI registry's own port.
    is_registry: bool,
    /// The prefix of every path on its port.
    context_path: Rc<str>,
    core_query: CoreQuery,
    /// The metrics block that counts responses, and the clock that times them.
    counted: (metrics::Core, Epoch),
}

impl Api {
    /// Creates the API of one core, with that core's `shard_client` and `authenticator`.
    ///
    /// `metrics` is the core's metrics block and clock.
    pub fn new(
        facts: Arc<Facts>,
        tables: Arc<Tables>,
        (shard_client, authenticator): (ShardClient, Authenticator),
        counted: (metrics::Core, Epoch),
    ) -> Self {
        let routes = Rc::new(Routes::new(rows(), &facts.context_path));
        let core_query = CoreQuery::new(shard_client.clone(), facts.cores);
        let context_path = (*facts.context_path).into();
        Self {
            facts,
            tables,
            routes,
            shard_client,
            authenticator,
            read_barrier: None,
            room: Room::new(limits::BODY_BYTES_CORE_MAX),
            searches: config::Permits::of_searches(counted.0.clone()),
            exports: config::Permits::of_exports(counted.0.clone()),
            imports: config::Permits::of_imports(counted.0.clone()),
            is_console: false,
            is_registry: false,
            context_path,
            core_query,
            counted,
        }
    }

    /// Makes config reads wait for this barrier.
    pub fn with_read_barrier(self, read_barrier: Option<ReadBarrier>) -> Self {
        Self { read_barrier, ..self }
    }

    /// Handles a query from another cluster node. The reply is empty if the query is not
    /// understood.
    pub fn answer_node(&self, question: Bytes) -> BoxedLocal<Bytes> {
        let api = self.clone();
        Box::pin(async move { console_api::nodes::answer(&api, &question).await })
    }

    /// Bytes of request bodies held now.
    pub fn body_bytes(&self) -> usize {
        self.room.taken()
    }

    /// Exports that are still being sent.
    pub fn exports(&self) -> usize {
        self.exports.taken()
    }

    /// Serves the connections of `listener` until `stop` resolves; see [`Server::serve`].
    ///
    /// The future is boxed, so that the handlers are compiled in this crate, not in the caller's.
    pub fn listen(
        self,
        server: Server,
        listener: TcpListener,
        stop: BoxedLocal<()>,
    ) -> BoxedLocal<io::Result<()>> {
        let api = Rc::new(self);
        let answer = move |ends: Ends, request: Request| Rc::clone(&api).answer(ends, request);
        Box::pin(async move { server.serve(listener, stop, answer).await })
    }

    /// Handles one request.
    async fn answer(self: Rc<Self>, ends: Ends, request: Request) -> Reply {
        let (counted, epoch) = &self.counted;
        let begun_us = epoch.elapsed_us();
        let (head, body) = request.into_parts();
        let path = head.uri.path();
        if let Err(reason) = sites::check(&head, self.facts.hosts.as_deref()) {
            audit::deny_site(&self, &head, ends.peer.ip(), reason);
            return response::secured(response::error(StatusCode::FORBIDDEN, reason, path), false);
        }
        if let Some(page) = self.page(&head) {
            return page;
        }
        let (mut number, mut series) = (usize::MAX, None);
        let reply = match self.routes.find(&head.method, path) {
            Found::Route(route) => {
                (number, series) = (number_of(route), route.operation.histogram.map(Series::Http));
                let reply = match admission::disabled_module(self.function_mode(), route) {
                    Some(module) => Box::pin(admission::reject(route, module)).await,
                    None => self.serve(route, ends, &head, body).await,
                };
                memory::within_budget(reply, &head.method, route)
            }
            Found::OtherMethods(rows, at) => self.other_method(&head.method, path, rows, &at),
            Found::Nothing if self.is_registry => extension::registry_not_found(),
            Found::Nothing => Box::pin(consul::serve(&self, ends, &head, body, &mut number)).await,
        };
        let reply = response::secured(reply, self.is_console);
        let reply = if self.is_registry { extension::cross_origin(reply) } else { reply };
        let reply = gzip::compressed(reply, decodable_encodings(&head.headers));
        let took_us = epoch.elapsed_us().saturating_sub(begun_us);
        counted.path(number, head.method.as_str(), reply.status().as_u16(), took_us);
        if let Some(series) = series {
            counted.latency(series, took_us * 1_000);
        }
        reply
    }

    fn function_mode(&self) -> FunctionMode {
        self.tables.modules().local()
    }

    /// The console's page at this path, if there is one and the console is enabled.
    fn page(&self, head: &Parts) -> Option<Reply> {
        let has_pages = self.facts.pages && !self.is_registry;
        if !has_pages || ![Method::GET, Method::HEAD].contains(&head.method) {
            return None;
        }
        let text = |name| text_of(head, name).unwrap_or_default();
        let browser = Browser {
            accepts_gzip: text(header::ACCEPT_ENCODING).contains("gzip"),
            known: text_of(head, header::IF_NONE_MATCH),
        };
        console::page(head.uri.path(), &self.context_path, browser)
    }

    /// A copy for the console's port: only the console's routes, under their own context path.
    pub fn of_console(&self, context_path: &str) -> Self {
        let routes = Rc::new(Routes::of_console(rows(), context_path));
        Self { routes, is_console: true, context_path: context_path.into(), ..self.clone() }
    }

    /// A response that the operator's switches impose on v1 paths.
    fn revised(&self, head: &Parts) -> Option<Reply> {
        if !self.is_naming_v1(head.uri.path()) {
            return None;
        }
        let agent = text_of(head, header::USER_AGENT).unwrap_or_default();
        let asked = (&head.method, head.uri.path(), head.uri.query());
        operator::revised(&self.tables.switches().now(), asked, agent)
    }

    async fn serve(
        &self,
        route: &'static Route,
        ends: Ends,
        head: &Parts,
        incoming: Incoming,
    ) -> Reply {
        if let Some(revised) = self.revised(head) {
            return revised;
        }
        if let Some(gone) = self.switched_off(route, head.uri.path()) {
            return gone;
        }
        if let Some(limited) = admission::limited(self, route).await {
            return limited;
        }
        let version = route.version();
        let bytes_max = route.operation.body_bytes_max;
        let kept = match body::read_within(incoming, bytes_max, &self.room).await {
            Ok(kept) => kept,
            Err(refusal) => return response::refused(&of_body(refusal, bytes_max), version),
        };
        let content_type = text_of(head, header::CONTENT_TYPE).unwrap_or_default();
        let mut files = Vec::new();
        let body = encoding::unmarked_body(kept.bytes());
        let form = match parameters(head, route, content_type, &body, &mut files).await {
            Ok(form) => form,
            Err(refused) => return response::refused(&refused, version),
        };
        let mut input = Input {
            form,
            files,
            body: &body,
            version,
            path: head.uri.path(),
            patience: Some(&ends.patience),
            source: source(ends.peer.ip().to_canonical(), head, &self.facts.trusted_proxies),
            agent: text_of(head, header::USER_AGENT)
                .or_else(|| head.headers.get("client-version")?.to_str().ok())
                .unwrap_or_default(),
            local: ends.local,
            accept: text_of(head, header::ACCEPT),
            method: head.method.clone(),
            headers: &head.headers,
            forwarded: FORWARDED.iter().any(|name| head.headers.contains_key(name)),
            who: None,
            reach: Reach::default(),
        };
        let mut allowed = rights::allowed(self, route, &input).await.map(|who| input.who = who);
        if allowed.is_ok() && self.authenticator.ext_authz().is_some() {
            let reach = Box::pin(rights::reach(self, route, &input)).await;
            allowed = reach.map(|reach| input.reach = reach);
        }
        let audited = audit::request(self, (route, &input), ends.peer.ip(), allowed.err());
        if let Err(denial) = allowed {
            audited.inspect(|audited| audited.finish(denial.status()));
            if route.operation.is_poll() || denial.status() == 503 {
                // Some clients poll again immediately (`http-api.md` 15.2).
                pause(REFUSED_DELAY).await;
            }
            let denied = identity::denied(denial, head.uri.path());
            self.watch(&input, &denied);
            return denied;
        }
        self.carry_out(route, &input, audited).await
    }

    /// Executes an authorized request.
    async fn carry_out(
        &self,
        route: &Route,
        input: &Input<'_>,
        audited: Option<Rc<AuditRequest>>,
    ) -> Reply {
        let reply = match scope(audited.clone(), pin!(self.call(route.operation, input))).await {
            Ok(reply) => reply,
            Err(refused) => {
                if refused.reason == Reason::Busy {
                    // As over gRPC: slows down clients that retry immediately.
                    pause(REFUSED_DELAY).await;
                }
                response::refused(&refused, input.version)
            }
        };
        self.watch(input, &reply);
        audited.inspect(|audited| audited.finish(reply.status().as_u16()));
        reply
    }

    /// Logs the request if the operator watches this client.
    fn watch(&self, input: &Input<'_>, reply: &Reply) {
        let watched = &self.facts.limits.watched;
        if watched.has(|| Some(input.source)) {
            let (what, named) =
                (format_args!("{} {}", input.method, input.path), input.form.iter());
            let now_ms = self.authenticator.now().unix_ms;
            watched.request(input.source, what, named, reply.status().as_u16(), now_ms);
        }
    }

    async fn call(&self, operation: &Operation, input: &Input<'_>) -> Outcome {
        match operation.handler {
            Handler::Inline(Inline::InstanceList) => instance::list(self, input).await,
            Handler::Inline(Inline::HostList) => instance::hosts(self, input).await,
            Handler::Inline(Inline::Heartbeat) => instance::beat(self, input).await,
            Handler::Inline(Inline::Config(read)) => config::read(self, read, input).await,
            Handler::Boxed(handler) => self.call_boxed(operation, handler, input).await,
            Handler::Unsupported(reason) => Err(off(reason)),
            Handler::Consul(_) => Err(strange()),
        }
    }

    async fn call_boxed(
        &self,
        operation: &Operation,
        handler: &BoxedHandler,
        input: &Input<'_>,
    ) -> Outcome {
        if let Some(barrier) = self.active_read_barrier().filter(|_| operation.reads_configs) {
            Box::pin(barrier.wait()).await?;
        }
        let _permit = operation.is_search.then(|| self.searches.enter()).transpose()?;
        let handler = memory::with_room_to_parse(operation, input, || handler(self, input));
        input.tenant().scope(pin!(handler)).await
    }

    fn active_read_barrier(&self) -> Option<&ReadBarrier> {
        self.read_barrier.as_ref().filter(|barrier| barrier.is_active())
    }

    /// Sends a call to this core's shard, which forwards it to the owner if necessary.
    ///
    /// Not an `async fn`: its future would hold the call until it is first polled.
    fn ask(&self, call: Call) -> impl Future<Output = Result<Answer, Refused>> {
        let asked = self.shard_client.ask(call);
        async {
            match asked.await {
                Answer::Refused(refused) => Err(refused),
                answer => Ok(answer),
            }
        }
    }

    /// The instances of a service, encoded by `write`.
    async fn instances(
        &self,
        call: Call,
        write: impl FnOnce(&View, &Filter) -> Bytes,
    ) -> Result<Bytes, Refused> {
        let (view, filter) = self.view(call).await?;
        // The list, and a copy with another name or in an envelope.
        let _room = memory::reserve(2 * view.bytes())?;
        Ok(write(&view, &filter))
    }

    /// The view of a service, and the filter that selects the instances visible to the caller.
    async fn view(&self, call: Call) -> Result<(Arc<View>, Box<Filter>), Refused> {
        match self.ask(call).await? {
            Answer::Instances { view, filter } => Ok((view, filter)),
            other => Err(unexpected(&other)),
        }
    }

    /// Whether the caller has permission for a resource that the request does not name.
    fn may(&self, input: &Input<'_>, action: Action, resource: &Resource<'_>) -> bool {
        let has_right =
            |who: &Rc<Claims>| self.authenticator.decide(&who.user, action, resource).is_ok();
        input.reach.allows(action, resource) && input.who.as_ref().is_none_or(has_right)
    }

    /// Nacos' parameter check, for names that no shard validates.
    fn check_names(&self, params: &Params<'_>) -> Result<(), Refused> {
        match self.facts.config.param_check {
            true => check::params(params, 0).map_err(|error| Refused::param(error.to_string())),
            false => Ok(()),
        }
    }

    /// Counts a response that was rejected because the list is too long.
    fn note_limit(&self) {
        self.counted.0.inc(Counter::LimitListed);
    }

    /// Runs a read-only query on one core.
    async fn look(&self, core: Core, look: Inspection) -> Result<InspectionReply, Refused> {
        let seen = self.core_query.look(core, look).await;
        seen.ok_or_else(|| Refused::busy("A core of this node is not responding."))
    }

    /// Sends a write that may have to be committed to the replicated log.
    async fn decide(&self, call: Call) -> Result<(), Refused> {
        match self.ask(call).await? {
            Answer::Done | Answer::Proposed(Ok(Decision::Done { .. })) => Ok(()),
            Answer::Proposed(Ok(Decision::Refused(refused))) => {
                let is_full = refused.code == Code::OverThreshold;
                let reason = if is_full { Reason::Busy } else { Reason::Invalid };
                Err(Refused::new(reason, refused.code, refused.text))
            }
            Answer::Proposed(Err(unready)) => Err(Refused::from(unready)),
            other => Err(unexpected(&other)),
        }
    }

    fn switched_off(&self, route: &Route, path: &str) -> Option<Reply> {
        if !(route.operation.is_enabled)(&self.facts) {
            // As in Nacos when that module is not loaded.
            return Some(self.nothing_there(&Method::GET, path));
        }
        self.gone(route.label, path)
    }

    /// The response if the compatibility switch of this label is off.
    fn gone(&self, label: Label, path: &str) -> Option<Reply> {
        let on = match label {
            Label::None => true,
            Label::Open => self.facts.switches.client,
            Label::Admin => self.facts.switches.admin,
            Label::Console => self.facts.switches.console,
            // Only nodes of older Nacos versions use these; a cluster has none.
            Label::Inner => false,
        };
        const MESSAGE: &str = r#"{"code":40000,"message":"Current API will be deprecated, please use API(s) under /v3","data":null}"#;
        (!on).then(|| response::error(StatusCode::GONE, MESSAGE, path))
    }

    fn is_naming_v1(&self, path: &str) -> bool {
        let below = path.strip_prefix(&*self.facts.context_path);
        !self.is_console && below.is_some_and(|below| below.starts_with("/v1/ns/"))
    }

    fn other_method(&self, method: &Method, path: &str, rows: &[Route], at: &[usize]) -> Reply {
        let allow = route::allow(rows, at);
        let allow = header::HeaderValue::from_str(&allow).expect("made of method names");
        let mut reply = if method == Method::OPTIONS {
            reply::text(StatusCode::OK, "")
        } else if self.is_naming_v1(path) {
            no_such_api(method, path)
        } else {
            let message = format!("Request method '{method}' is not supported.");
            response::error(StatusCode::METHOD_NOT_ALLOWED, &message, path)
        };
        reply.headers_mut().insert(header::ALLOW, allow);
        reply
    }

    fn nothing_there(&self, method: &Method, path: &str) -> Reply {
        if self.is_naming_v1(path) {
            return no_such_api(method, path);
        }
        if self.is_console {
            let message = format!(
                "unknown path: the console port serves only /v3/console and /v3/auth; the client \
                 and admin APIs are on port {}",
                self.facts.ports.http
            );
            return response::error(StatusCode::NOT_FOUND, &message, path);
        }
        let message = format!(
            "unknown path: HTTP API paths start with {}/v1, /v2 or /v3; clients of 2.x and later \
             use gRPC on port {}",
            self.facts.context_path, self.facts.ports.grpc
        );
        response::error(StatusCode::NOT_FOUND, &message, path)
    }
}

/// Nacos' text for unknown paths below `/v1/ns`.
fn no_such_api(method: &Method, path: &str) -> Reply {
    let text = format!("no such api:{method}:{}", response::echoed(path));
    reply::text(StatusCode::NOT_IMPLEMENTED, text)
}

/// The result of a handler.
type Outcome = Result<Reply, Refused>;

/// The shard's reply has the wrong type for its call.
fn unexpected(answer: &Answer) -> Refused {
    debug_assert!(false, "{answer:?} is not an answer to this call");
    Refused::new(Reason::Failed, Code::ServerError, "internal error: unexpected response type")
}

/// Another core's reply has the wrong type for its query.
fn strange() -> Refused {
    Refused::new(Reason::Failed, Code::ServerError, "internal error: unexpected response type")
}

fn off(why: &'static str) -> Refused {
    Refused::new(Reason::NotOffered, Code::ApiFunctionDisabled, why)
}

fn of_body(refusal: BodyRefusal, bytes_max: usize) -> Refused {
    match refusal {
        BodyRefusal::TooLong => {
            let text = format!("the request body exceeds {bytes_max} bytes");
            Refused::new(Reason::TooLarge, Code::ParameterValidateError, text)
        }
        BodyRefusal::Broken => Refused::invalid("the request body is truncated"),
        BodyRefusal::NoRoom => Refused::busy(
            "not enough memory for the request body: too many concurrent requests, or the memory \
             budget is exhausted",
        ),
    }
}

#[cfg(test)]
mod tests;
