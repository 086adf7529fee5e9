//! The HTTP API (`http-api.md`). Each request is matched to a route, authorized, and turned into a
//! call to the core's shard; the response has the format of the API version.
//!
//! Requests are processed in this order: path and method, compatibility switch, authorization,
//! parameters, handler. The rules for services and instances are in `nacre_shards`.

mod address;
pub mod admission;
mod audit;
mod client_problems;
pub mod config;
pub mod consul;
pub mod describe;
pub mod document;
mod domains;
pub mod extension;
pub mod identity;
pub mod input;
pub mod instance;
mod macros;
pub mod member_list;
pub mod node;
mod node_info;
pub mod operation;
mod origin_check;
pub mod pages;
pub mod permissions;
pub mod persistent_instances;
pub mod request;
mod request_budget;
pub mod response;
pub mod route;
pub mod service;
pub mod service_detail;
pub mod service_names;
pub mod table;
mod targets;
pub mod typed_reply;
pub mod typed_request;

use crate::console::{self, BrowserHeaders};
use bytes::Bytes;
use consul::Handler as ConsulHandler;
pub use extension::installed_routes;
use extension::route_index;
use futures_lite::future::BoxedLocal;
use http::request::Parts;
use input::Input;
use nacre_auth::Authenticator;
use nacre_auth::ext_authz::NamespaceAccess;
use nacre_auth::token::Claims;
use nacre_node::audit::{Request as AuditRequest, scope};
use nacre_node::memory;
use nacre_node::reactor::core_query::CoreQuery;
use nacre_node::reactor::read_barrier::ReadBarrier;
use nacre_node::reactor::shard_client::{ShardClient, unexpected_reply, unexpected_result};
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::histogram::Series;
use nacre_node::telemetry::metrics;
use nacre_proto::code::Code;
use nacre_runtime::clock::Epoch;
use nacre_runtime::heap::RequestMemoryError;
use nacre_shards::auth::{Action, Resource};
use nacre_shards::config::function_mode::FunctionMode;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::CommandReply as Decision;
use nacre_shards::limits::REJECTION_DELAY_MS;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::check::{self, Params};
use nacre_shards::naming::view::{Filter, View};
use nacre_transport::http1::body::{self, BodyBudget, BodyError, BufferedBody};
use nacre_transport::http1::reply::{self, Reply};
use nacre_transport::http1::server::Server;
use nacre_transport::http1::{ConnectionInfo, Incoming, Method, Request, StatusCode};
use nacre_transport::http1::{gzip, header, limits, pause};
pub use node_info::{ApiSettings, LegacyApiSwitches, NodeInfo, Ports};
use operation::{BoxedHandler, Handler, InlineHandler, Operation};
use request::{PROXY_HEADERS, client_ip, collect_parameters, decodable_encodings, header_str};
use route::{CompatibilityLabel, Route, RouteMatch, Router};
use std::any::Any;
use std::cell::Cell;
use std::io;
use std::net::{IpAddr, TcpListener};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Precedes the recorded client address of a publish that has the header `nacre-replay: true`, with
/// which an import marks the earlier versions of a config.
pub const REPLAY_ADDRESS_PREFIX: &str = "import:";

/// Size limit of a request body. It is Nacos' own limit, and ample for names and metadata.
const FORM_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Size limit of a request body that contains a config. It fits the longest ASCII content with
/// every byte percent-encoded, plus the other parameters.
const CONTENT_BYTES_MAX: usize = 33 * 1024 * 1024;

/// Seconds that the response to a long poll may take beyond the poll's timeout.
const POLL_GRACE_SECONDS: u16 = 10;

/// How long a rejection is delayed, to slow down clients that retry immediately.
const REJECT_DELAY: Duration = Duration::from_millis(REJECTION_DELAY_MS as u64);

struct RequestLabels {
    number: usize,
    series: Option<Series>,
    method: Method,
    start_us: u64,
}

async fn delayed_error_reply(rejection: CallError, version: route::Version) -> Reply {
    if rejection.reason == ErrorKind::Busy {
        // As with gRPC, slow down clients that retry immediately.
        pause(REJECT_DELAY).await;
    }
    response::rejection_reply(&rejection, version)
}

/// The HTTP API of one core; cheap to clone.
#[derive(Debug, Clone)]
pub struct Api {
    pub info: Arc<NodeInfo>,
    pub tables: Arc<Tables>,
    routes: Rc<Router>,
    pub shard_client: ShardClient,
    pub authenticator: Authenticator,
    /// `None` on a standalone node.
    pub read_barrier: Option<ReadBarrier>,
    body_budget: BodyBudget,
    pub searches: config::Permits,
    pub exports: config::Permits,
    pub imports: config::Permits,
    is_console: bool,
    is_registry: bool,
    /// The prefix of every path on this port.
    context_path: Rc<str>,
    pub core_query: CoreQuery,
    /// What the routes of another crate need on this core.
    extension: Option<Rc<dyn Any>>,
    pub metrics: metrics::CoreMetricsHandle,
    pub clock: Epoch,
}

impl Api {
    pub fn new(
        info: Arc<NodeInfo>,
        tables: Arc<Tables>,
        (shard_client, authenticator): (ShardClient, Authenticator),
        metrics: metrics::CoreMetricsHandle,
        clock: Epoch,
    ) -> Self {
        let routes = Rc::new(Router::new(installed_routes(), &info.context_path));
        let core_query = CoreQuery::new(shard_client.clone(), info.cores);
        let context_path = (*info.context_path).into();
        Self {
            info,
            tables,
            routes,
            shard_client,
            authenticator,
            read_barrier: None,
            extension: None,
            body_budget: BodyBudget::new(limits::BODY_BYTES_CORE_MAX),
            searches: config::Permits::for_searches(metrics.clone()),
            exports: config::Permits::for_exports(metrics.clone()),
            imports: config::Permits::for_imports(metrics.clone()),
            is_console: false,
            is_registry: false,
            context_path,
            core_query,
            metrics,
            clock,
        }
    }

    pub fn with_read_barrier(self, read_barrier: Option<ReadBarrier>) -> Self {
        Self { read_barrier, ..self }
    }

    pub fn buffered_body_bytes(&self) -> usize {
        self.body_budget.used_bytes()
    }

    pub fn active_export_count(&self) -> usize {
        self.exports.in_use()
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
        let handler =
            move |conn: ConnectionInfo, request: Request| Rc::clone(&api).handle(conn, request);
        Box::pin(async move { server.serve(listener, stop, handler).await })
    }

    async fn handle(self: Rc<Self>, conn: ConnectionInfo, request: Request) -> Reply {
        let start_us = self.clock.elapsed_us();
        let (head, body) = request.into_parts();
        let path = head.uri.path();
        if let Err(reason) =
            origin_check::check_host_and_origin(&head, self.info.settings.hosts.as_deref())
        {
            audit::record_origin_denial(&self, &head, conn.peer.ip(), reason);
            return response::with_security_headers(
                response::framework_error(StatusCode::FORBIDDEN, reason, path),
                false,
            );
        }
        if let Some(page) = self.serve_console_page(&head) {
            return page;
        }
        let (mut number, mut series) = (usize::MAX, None);
        let mut reply = match self.routes.find(&head.method, path) {
            RouteMatch::Route(route) => {
                (number, series) =
                    (route_index(route), route.operation.histogram.map(Series::Http));
                let peer = conn.peer.ip();
                let reply = match admission::disabled_module(self.function_mode(), route) {
                    Some(module) => Box::pin(admission::reject_disabled_route(route, module)).await,
                    None => self.serve_route(route, conn, &head, body).await,
                };
                request_budget::enforce_response_budget(reply, &head.method, route)
                    .unwrap_or_else(|error| self.reject(route, (peer, &head), &error))
            }
            RouteMatch::OtherMethods(rows, indexes) => {
                self.method_not_allowed(&head.method, path, rows, &indexes)
            }
            RouteMatch::NotFound if self.is_registry => extension::registry_not_found(),
            RouteMatch::NotFound => {
                Box::pin(consul::serve(&self, conn, &head, body, &mut number)).await
            }
        };
        let labels = RequestLabels { number, series, method: head.method, start_us };
        let encodings = decodable_encodings(&head.headers);
        let Some(pending) = reply::take_deferred(&mut reply) else {
            return self.finalize(reply, encodings, labels);
        };
        let encodings = encodings.map(str::to_owned);
        reply::deferred_reply(
            async move { self.finalize(pending.await, encodings.as_deref(), labels) },
        )
    }

    fn finalize(&self, reply: Reply, encodings: Option<&str>, labels: RequestLabels) -> Reply {
        let RequestLabels { number, series, method, start_us } = labels;
        let reply = response::with_security_headers(reply, self.is_console);
        let reply = if self.is_registry { extension::allow_cross_origin(reply) } else { reply };
        let reply = gzip::compress_if_accepted(reply, encodings);
        let elapsed_us = self.clock.elapsed_us().saturating_sub(start_us);
        self.metrics.record_http(number, method.as_str(), reply.status().as_u16(), elapsed_us);
        if let Some(series) = series {
            self.metrics.record_latency(series, elapsed_us * 1_000);
        }
        reply
    }

    /// The modules that this node serves.
    pub fn function_mode(&self) -> FunctionMode {
        self.tables.modules().local()
    }

    fn serve_console_page(&self, head: &Parts) -> Option<Reply> {
        let files = self.info.console?;
        if self.is_registry || ![Method::GET, Method::HEAD].contains(&head.method) {
            return None;
        }
        let text = |name| header_str(head, name).unwrap_or_default();
        let browser = BrowserHeaders {
            accepts_gzip: text(header::ACCEPT_ENCODING).contains("gzip"),
            if_none_match: header_str(head, header::IF_NONE_MATCH),
        };
        console::serve_page(files, head.uri.path(), &self.context_path, browser)
    }

    pub fn for_console(&self, context_path: &str) -> Self {
        let routes = Rc::new(Router::for_console(installed_routes(), context_path));
        Self { routes, is_console: true, context_path: context_path.into(), ..self.clone() }
    }

    /// Returns the fixed response that an operator switch forces for this v1 naming request.
    fn forced_response(&self, head: &Parts) -> Option<Reply> {
        if !self.is_naming_v1(head.uri.path()) {
            return None;
        }
        let agent = header_str(head, header::USER_AGENT).unwrap_or_default();
        let request = (&head.method, head.uri.path(), head.uri.query());
        admission::forced_response(&self.tables.switches().load(), request, agent)
    }

    async fn serve_route(
        &self,
        route: &'static Route,
        conn: ConnectionInfo,
        head: &Parts,
        incoming: Incoming,
    ) -> Reply {
        if let Some(forced) = self.forced_response(head) {
            return forced;
        }
        if let Some(disabled) = self.response_if_disabled(route, head.uri.path()) {
            return disabled;
        }
        if let Some(limited) = admission::rate_limit(self, route, (conn.peer.ip(), head)).await {
            return limited;
        }
        let version = route.version();
        let buffered = match self.read_body(head, incoming, route.operation.body_bytes_max).await {
            Ok(buffered) => buffered,
            Err(rejection) => return self.reject(route, (conn.peer.ip(), head), &rejection),
        };
        let content_type = header_str(head, header::CONTENT_TYPE).unwrap_or_default();
        let mut files = Vec::new();
        let body = request::body_to_utf8(buffered.bytes());
        let form = match collect_parameters(head, route, content_type, &body, &mut files).await {
            Ok(form) => form,
            Err(rejection) => return self.reject(route, (conn.peer.ip(), head), &rejection),
        };
        let proxies = &self.info.settings.trusted_proxies;
        let mut input = Input {
            form,
            files,
            body: &body,
            version,
            path: head.uri.path(),
            deadline: Some(&conn.deadline),
            source: client_ip(conn.peer.ip().to_canonical(), head, proxies),
            agent: request::user_agent(head),
            local: conn.local,
            accept: header_str(head, header::ACCEPT),
            method: head.method.clone(),
            headers: &head.headers,
            forwarded: PROXY_HEADERS.iter().any(|name| head.headers.contains_key(name)),
            claims: None,
            namespace_access: NamespaceAccess::default(),
            route,
            logs_reads: Cell::new(false),
        };
        let mut allowed =
            permissions::authorize(self, route, &input).await.map(|claims| input.claims = claims);
        if allowed.is_ok() && self.authenticator.ext_authz().is_some() {
            let scope_filter =
                Box::pin(permissions::query_namespace_access(self, route, &input)).await;
            allowed = scope_filter.map(|scope_filter| input.namespace_access = scope_filter);
        }
        let audited =
            audit::start_audit_record(self, (route, &input), conn.peer.ip(), allowed.err());
        if let Err(denial) = allowed {
            audited.inspect(|audited| audited.finish(denial.status()));
            client_problems::record_route_denial(self, route, &input, denial);
            if route.operation.is_poll() || denial.status() == 503 {
                // Delay the denial, because some clients retry at once (`http-api.md` 15.2).
                pause(REJECT_DELAY).await;
            }
            let denied = permissions::denial_reply(self, route, &input, denial);
            self.log_if_monitored_client(&input, &denied);
            return denied;
        }
        self.execute_and_log(route, &input, audited).await
    }

    fn reject(&self, route: &Route, request: (IpAddr, &Parts), error: &CallError) -> Reply {
        client_problems::record_unnamed(self, route, request, error);
        response::rejection_reply(error, route.version())
    }

    async fn read_body(
        &self,
        head: &Parts,
        incoming: Incoming,
        bytes_max: usize,
    ) -> Result<BufferedBody, CallError> {
        let body = body::read_budgeted(incoming, bytes_max, &self.body_budget).await;
        body.map_err(|error| match error {
            BodyError::OverBudget if request_budget::always_exceeds_budget(head) => {
                request_budget::memory_error(RequestMemoryError::TooLarge)
            }
            error => body_rejection(error, bytes_max),
        })
    }

    async fn execute_and_log(
        &self,
        route: &Route,
        input: &Input<'_>,
        audited: Option<Rc<AuditRequest>>,
    ) -> Reply {
        if route.access.is_some() {
            self.tables
                .local()
                .problems()
                .activity
                .record(input.source, self.authenticator.now().unix_ms);
        }
        let mut reply = match scope(audited.clone(), pin!(self.call_handler(route, input))).await {
            Ok(reply) => reply,
            Err(rejection) => {
                input.logs_reads.set(false);
                client_problems::record_rejection(self, route, input, &rejection);
                delayed_error_reply(rejection, input.version).await
            }
        };
        // Await a deferred reply here, because the audit and monitoring logs need its status.
        if (audited.is_some() || self.info.limits.monitored.is_monitored(|| Some(input.source)))
            && let Some(pending) = reply::take_deferred(&mut reply)
        {
            reply = pending.await;
        }
        self.log_if_monitored_client(input, &reply);
        audited.inspect(|audited| audited.finish(reply.status().as_u16()));
        reply
    }

    fn log_if_monitored_client(&self, input: &Input<'_>, reply: &Reply) {
        let watched = &self.info.limits.monitored;
        if watched.is_monitored(|| Some(input.source)) {
            let (target, params) =
                (format_args!("{} {}", input.method, input.path), input.form.iter());
            let now_ms = self.authenticator.now().unix_ms;
            watched.log_request(input.source, target, params, reply.status().as_u16(), now_ms);
        }
    }

    async fn call_handler(&self, route: &Route, input: &Input<'_>) -> Outcome {
        let operation = route.operation;
        let requires_complete =
            route.is_for_operators() && input.flag(admission::REQUIRE_COMPLETE)? == Some(true);
        admission::reject_if_lists_incomplete(self, route, requires_complete)?;
        if !operation.parses_off_core {
            request_budget::check_param_element_count(self, input)?;
        }
        input.start_logging_reads();
        match operation.handler {
            Handler::Inline(InlineHandler::InstanceList) => {
                instance::list_service_instances(self, input).await
            }
            Handler::Inline(InlineHandler::HostList) => instance::list_hosts(self, input).await,
            Handler::Inline(InlineHandler::Heartbeat) => {
                instance::handle_heartbeat(self, input).await
            }
            Handler::Inline(InlineHandler::Config(read)) => config::read(self, read, input).await,
            Handler::Boxed(handler) => self.call_boxed_handler(operation, handler, input).await,
            Handler::Unsupported(reason) => Err(unsupported_error(reason)),
            Handler::Consul(_) => Err(unexpected_reply()),
        }
    }

    async fn call_boxed_handler(
        &self,
        operation: &Operation,
        handler: &BoxedHandler,
        input: &Input<'_>,
    ) -> Outcome {
        if let Some(barrier) = self.active_read_barrier().filter(|_| operation.reads_configs) {
            Box::pin(barrier.wait()).await?;
        }
        let _permit = operation.is_search.then(|| self.searches.acquire()).transpose()?;
        let handler = request_budget::with_parse_budget(operation, input, || handler(self, input));
        input.tenant().scope(pin!(handler)).await
    }

    fn active_read_barrier(&self) -> Option<&ReadBarrier> {
        self.read_barrier.as_ref().filter(|barrier| barrier.is_active())
    }

    /// Sends a call to this core's shard, which forwards it to the owner if necessary.
    pub fn call_shard(&self, call: Call) -> impl Future<Output = Result<CallResult, CallError>> {
        self.shard_client.try_call(call)
    }

    /// Fetches a service's instances, and encodes them with `write` within the memory budget.
    pub async fn encode_instances(
        &self,
        call: Call,
        write: impl FnOnce(&View, &Filter) -> Bytes,
    ) -> Result<Bytes, CallError> {
        let (view, filter) = self.fetch_view(call).await?;
        // Reserve memory for the list and for one copy that is renamed or wrapped in an envelope.
        let _reservation = memory::reserve(2 * view.json_len())?;
        Ok(write(&view, &filter))
    }

    /// Fetches a service's instances, and the filter that selects those visible to the caller.
    pub async fn fetch_view(&self, call: Call) -> Result<(Arc<View>, Box<Filter>), CallError> {
        match self.call_shard(call).await? {
            CallResult::Instances { view, filter } => Ok((view, filter)),
            other => Err(unexpected_result(&other)),
        }
    }

    /// Checks a permission on a resource other than the route's own, such as a list item.
    pub fn is_allowed(&self, input: &Input<'_>, action: Action, resource: &Resource<'_>) -> bool {
        let is_granted = |claims: &Rc<Claims>| {
            self.authenticator.check_permission(&claims.user, action, resource).is_ok()
        };
        input.namespace_access.allows(action, resource)
            && input.claims.as_ref().is_none_or(is_granted)
    }

    /// Runs Nacos' parameter check on the name parameters that the shard does not validate.
    pub fn validate_name_params(&self, params: &Params<'_>) -> Result<(), CallError> {
        match self.info.config.param_check {
            true => check::validate_params(params, 0)
                .map_err(|error| CallError::invalid_plain(error.to_string())),
            false => Ok(()),
        }
    }

    /// Counts a request that is rejected because its response would have too many rows.
    pub fn count_list_too_long_rejection(&self) {
        self.metrics.inc(Counter::LimitListed);
    }

    /// Sends a write to the shard and waits for it, including any commit to the replicated log.
    pub async fn call_write(&self, call: Call) -> Result<(), CallError> {
        match self.call_shard(call).await? {
            CallResult::Done | CallResult::Proposed(Ok(Decision::Done { .. })) => Ok(()),
            CallResult::Proposed(Ok(Decision::Rejected(rejection))) => {
                let is_full = rejection.code == Code::OverThreshold;
                let reason = if is_full { ErrorKind::Busy } else { ErrorKind::Invalid };
                Err(CallError::new(reason, rejection.code, rejection.text))
            }
            CallResult::Proposed(Err(uncommitted)) => Err(CallError::from(uncommitted)),
            other => Err(unexpected_result(&other)),
        }
    }

    fn response_if_disabled(&self, route: &Route, path: &str) -> Option<Reply> {
        if !(route.operation.is_enabled)(&self.info) {
            // Respond with 404, as Nacos does when the module is not loaded.
            return Some(self.not_found(&Method::GET, path));
        }
        self.gone_if_api_disabled(route.label, path)
    }

    fn gone_if_api_disabled(&self, label: CompatibilityLabel, path: &str) -> Option<Reply> {
        let is_enabled = match label {
            CompatibilityLabel::None => true,
            CompatibilityLabel::Open => self.info.settings.switches.client,
            CompatibilityLabel::Admin => self.info.settings.switches.admin,
            CompatibilityLabel::Console => self.info.settings.switches.console,
            // Only older Nacos nodes call these routes, and they cannot join a nacre cluster.
            CompatibilityLabel::Inner => false,
        };
        const MESSAGE: &str = r#"{"code":40000,"message":"Current API will be deprecated, please use API(s) under /v3","data":null}"#;
        (!is_enabled).then(|| response::framework_error(StatusCode::GONE, MESSAGE, path))
    }

    fn is_naming_v1(&self, path: &str) -> bool {
        let suffix = path.strip_prefix(&*self.info.context_path);
        !self.is_console && suffix.is_some_and(|suffix| suffix.starts_with("/v1/ns/"))
    }

    fn method_not_allowed(
        &self,
        method: &Method,
        path: &str,
        rows: &[Route],
        indexes: &[usize],
    ) -> Reply {
        let allow = route::allow_header_value(rows, indexes);
        let allow = header::HeaderValue::from_str(&allow).expect("made of method names");
        let mut reply = if method == Method::OPTIONS {
            reply::text(StatusCode::OK, "")
        } else if self.is_naming_v1(path) {
            no_such_api_reply(method, path)
        } else {
            let message = format!("Request method '{method}' is not supported.");
            response::framework_error(StatusCode::METHOD_NOT_ALLOWED, &message, path)
        };
        reply.headers_mut().insert(header::ALLOW, allow);
        reply
    }

    fn not_found(&self, method: &Method, path: &str) -> Reply {
        if self.is_naming_v1(path) {
            return no_such_api_reply(method, path);
        }
        if self.is_console {
            let message = format!(
                "unknown path: the console port serves only /v3/console and /v3/auth; the client \
                 and admin APIs are on port {}",
                self.info.ports.http
            );
            return response::framework_error(StatusCode::NOT_FOUND, &message, path);
        }
        let message = format!(
            "unknown path: HTTP API paths start with {}/v1, /v2 or /v3; clients of 2.x and later \
             use gRPC on port {}",
            self.info.context_path, self.info.ports.grpc
        );
        response::framework_error(StatusCode::NOT_FOUND, &message, path)
    }
}

/// The 501 response that Nacos sends for unknown paths under `/v1/ns`.
fn no_such_api_reply(method: &Method, path: &str) -> Reply {
    let text = format!("no such api:{method}:{}", response::truncate_path(path));
    reply::text(StatusCode::NOT_IMPLEMENTED, text)
}

pub type Outcome = Result<Reply, CallError>;

fn unsupported_error(reason: &'static str) -> CallError {
    CallError::new(ErrorKind::NotImplemented, Code::ApiFunctionDisabled, reason)
}

fn body_rejection(error: BodyError, bytes_max: usize) -> CallError {
    match error {
        BodyError::TooLong => {
            let text = format!("the request body exceeds {bytes_max} bytes");
            CallError::new(ErrorKind::TooLarge, Code::ParameterValidateError, text)
        }
        BodyError::Incomplete => CallError::invalid("the request body is truncated"),
        BodyError::OverBudget => CallError::busy(
            "not enough memory for the request body: too many concurrent requests, or the memory \
             budget is exhausted",
        ),
    }
}

#[cfg(test)]
mod tests;
