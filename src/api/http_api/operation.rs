//! Defines an API operation: its handler, its routes, and the checks that precede the handler. The
//! defaults are safe: require the permission for the route's path, audit each write, and accept
//! only a small body.

use super::document::Document;
use super::input::Input;
use super::route::{Access, CompatibilityLabel, Route, Verb};
use super::{Api, CONTENT_BYTES_MAX, ConsulHandler, FORM_BYTES_MAX, NodeInfo, Outcome};
use super::{CallError, Reply};
use nacre_messages::requests::{ApiRequest, Description, Method};
use nacre_node::rate_limit::Point;
use nacre_node::telemetry::histogram::HttpRequestKind;
use nacre_shards::config::function_mode::Module;
use serde_json::Value;
use std::fmt;
use std::pin::Pin;

pub type HandlerFuture<'a> = Pin<Box<dyn Future<Output = Outcome> + 'a>>;
pub type BoxedHandler = dyn for<'a> Fn(&'a Api, &'a Input<'a>) -> HandlerFuture<'a> + Sync;

pub enum HandlerError {
    Rejected(CallError),
    /// A complete error response, in the format of Nacos' web framework.
    Response(Box<Reply>),
}

pub type HandlerResult<T = Reply> = Result<T, HandlerError>;

pub type CheckFuture<'a> = Pin<Box<dyn Future<Output = HandlerResult<()>> + 'a>>;

/// Finds an error that takes precedence over an invalid parameter, usually a missing permission.
pub type PriorCheck = for<'a> fn(&'a Api, &'a Input<'a>) -> CheckFuture<'a>;

/// The [`ApiRequest`] of an operation of nacre's own API.
#[derive(Clone, Copy)]
pub struct RequestType {
    routes: &'static [(Method, &'static str)],
    pub describe: fn() -> Description,
}

#[derive(Clone, Copy)]
pub enum Handler {
    /// Runs in the request's own future, without an allocation.
    Inline(InlineHandler),
    /// Runs in a boxed future; inlining it would enlarge the future of every request and long poll.
    Boxed(&'static BoxedHandler),
    Consul(ConsulHandler),
    /// The operation is not supported: it responds with 501 and this reason.
    Unsupported(&'static str),
}

/// The frequent operations, whose handlers are not boxed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InlineHandler {
    InstanceList,
    HostList,
    Heartbeat,
    Config(ConfigReadKind),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigReadKind {
    /// The v1 config route, which returns the content unless a parameter selects another operation.
    Get,
    /// The v2 config route, which returns the content in a JSON envelope.
    Content,
    /// The v3 route for reading a config, which returns the fields of the gRPC query response.
    Query,
    Poll,
}

/// The authorization that an operation requires while authentication is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthRequirement {
    /// No authentication is required; the caller is treated as anonymous.
    Nothing,
    /// Requires only authentication. The handler authorizes any resources that it returns.
    Authentication,
    /// Requires the permission that the route declares, on the operation's [`AuthTarget`].
    Permission,
    /// Requires an administrator, or a local client while authentication is off.
    UserManagement,
    /// As `UserManagement`, but PUT requires only authentication: users change their own password.
    UserManagementOrOwnPassword,
}

/// The resource that a route's permission is for (`auth.md` 3.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthTarget {
    /// The permission is checked for the route's own path.
    Path,
    Named(&'static str),
    /// Authorizes the service in `serviceName`. In v1, `group@@service` overrides `groupName`.
    Service,
    /// Authorizes like `Service`, but `group@@service` overrides `groupName` in all API versions.
    GroupedService,
    ServicesOfGroup,
    ServicesOfNamespace,
    /// The permission is checked for the service named in the `dom` parameter.
    Domain,
    Config,
    /// Authorizes like `Config`, or like `ImportedConfigs` if the request has `import=true`.
    ConfigOrImport,
    ImportedConfigs,
    ClonedConfigs,
    /// The AI resource named in this request parameter; all AI resources if the name is empty.
    Ai(&'static str),
}

/// The kind of change that a request may make, for the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditEffect {
    Read,
    /// An instance heartbeat, which never submits a Raft command.
    Heartbeat,
    /// A login, which may create a user account.
    Login,
    /// An instance registration, which changes durable state only in some cases.
    MaybeDurable,
    Durable,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplyFormat {
    Text,
    Json,
    /// `{"code","message","data"}`, with code 0 for success.
    Envelope,
    /// The same JSON envelope as `Envelope`, but with code 200 for success.
    RestResult,
    Zip,
}

/// Maximum routes of one operation. Exceeding it is a compile error.
const ROUTES_MAX: usize = 6;

#[derive(Debug, Clone, Copy)]
struct RouteBinding {
    verb: Verb,
    path: &'static str,
    label: CompatibilityLabel,
    access: Access,
    resource: Option<&'static str>,
}

#[derive(Clone, Copy)]
pub struct Operation {
    pub handler: Handler,
    bindings: [Option<RouteBinding>; ROUTES_MAX],
    binding_count: usize,
    pub requirement: AuthRequirement,
    pub target: AuthTarget,
    /// Whether requests without credentials are exempt from `requirement`.
    pub allows_anonymous: bool,
    /// Whether `nacre.auth.metrics.enabled` makes a request need a login, and nothing else.
    pub reveals_server: fn(&Input<'_>) -> bool,
    /// Whether the on-call permission replaces the read permission on `target`.
    pub admits_on_call: bool,
    /// Whether the handler omits unreadable rows, so that the console's route admits everyone who
    /// may read a part of the namespace. Other routes do not: tools take their lists as complete.
    pub filters_rows: bool,
    /// Whether applications call the v1 and v2 routes, whatever their compatibility label.
    pub serves_clients: bool,
    /// Whether a request's parameters select an operation of the console on a client route.
    pub is_console_request: fn(&Input<'_>) -> bool,
    /// Whether a request accesses resources besides its `target`. If so, the external authorization
    /// service is asked which of them are permitted, and the handler sees only those.
    pub exceeds_target: fn(&Input<'_>) -> bool,
    /// The effect for the audit log. If `None`, it is derived from the method and the permission.
    pub effect: Option<AuditEffect>,
    /// The module the operation belongs to; `None` if it is served whichever modules are enabled.
    pub module: Option<Module>,
    /// Whether the operation is enabled. If not, its paths respond with 404.
    pub is_enabled: fn(&NodeInfo) -> bool,
    /// The rate limit that applies to the operation (`wire/plugins.md` 7.4).
    pub point: Option<Point>,
    /// The latency histogram. Only client operations have one: each takes megabytes per core.
    pub histogram: Option<HttpRequestKind>,
    pub body_bytes_max: usize,
    pub has_content: bool,
    /// Whether another thread parses the parameters, which may then have any number of elements.
    pub parses_off_core: bool,
    /// Whether the operation reads local configs, history or quotas, and so needs the read barrier.
    pub reads_configs: bool,
    /// Whether this naming read returns data about the node or its clients, rather than services
    /// and instances; see [`Route::reads_naming_lists`].
    pub describes_node: bool,
    /// Whether the operation counts against the limit of concurrent searches.
    pub is_search: bool,
    /// Whether the operation responds even if the memory budget is exhausted.
    pub is_essential: bool,
    /// The parameters of a route of Nacos, in the notation of the `describe` module.
    pub parameters: &'static [&'static str],
    /// The response formats of v1, v2 and v3.
    pub formats: [ReplyFormat; 3],
    pub request: Option<RequestType>,
    /// Runs if the parameters do not parse as `request`. A handler that authorizes the caller
    /// itself repeats that here, so that a denial precedes the rejection, as on other routes.
    pub prior_check: Option<PriorCheck>,
}

macro_rules! setters {
    ($($name:ident($($argument:ident: $kind:ty)?) { $($field:ident: $value:expr),+ })*) => {$(
        pub const fn $name(self $(, $argument: $kind)?) -> Self {
            Self { $($field: $value),+, ..self }
        }
    )*};
}

impl Operation {
    pub const fn new(handler: Handler) -> Self {
        Self {
            handler,
            bindings: [None; ROUTES_MAX],
            binding_count: 0,
            requirement: AuthRequirement::Permission,
            target: AuthTarget::Path,
            allows_anonymous: false,
            reveals_server: |_| false,
            admits_on_call: false,
            filters_rows: false,
            serves_clients: false,
            is_console_request: |_| false,
            exceeds_target: |_| false,
            effect: None,
            module: None,
            is_enabled: |_| true,
            point: None,
            histogram: None,
            body_bytes_max: FORM_BYTES_MAX,
            has_content: false,
            parses_off_core: false,
            reads_configs: false,
            describes_node: false,
            is_search: false,
            is_essential: false,
            parameters: &[],
            formats: [ReplyFormat::Json, ReplyFormat::Envelope, ReplyFormat::Envelope],
            request: None,
            prior_check: None,
        }
    }

    pub const fn from_inline_handler(handler: InlineHandler) -> Self {
        Self::new(Handler::Inline(handler))
    }

    pub const fn unsupported(reason: &'static str) -> Self {
        Self::new(Handler::Unsupported(reason))
    }

    setters! {
        anonymous(is_allowed: bool) { allows_anonymous: is_allowed }
        naming() { module: Some(Module::Naming), target: AuthTarget::Service }
        config() { module: Some(Module::Config), target: AuthTarget::Config }
        serves_clients() { serves_clients: true }
        console_request_if(test: fn(&Input<'_>) -> bool) { is_console_request: test }
        or_on_call() { admits_on_call: true }
        filters_rows() { filters_rows: true }
        public() { requirement: AuthRequirement::Nothing }
        reveals_server() { reveals_server: |_| true }
        reveals_server_if(test: fn(&Input<'_>) -> bool) { reveals_server: test }
        authenticated() { requirement: AuthRequirement::Authentication }
        requires(requirement: AuthRequirement) { requirement: requirement }
        target(target: AuthTarget) { target: target }
        on(resource: &'static str) { target: AuthTarget::Named(resource) }
        exceeds_target() { exceeds_target: |_| true }
        exceeds_target_if(test: fn(&Input<'_>) -> bool) { exceeds_target: test }
        effect(effect: AuditEffect) { effect: Some(effect) }
        enabled_if(test: fn(&NodeInfo) -> bool) { is_enabled: test }
        point(point: Point) { point: Some(point) }
        histogram(histogram: HttpRequestKind) { histogram: Some(histogram) }
        body_limit(bytes: usize) { body_bytes_max: bytes }
        content() { body_bytes_max: CONTENT_BYTES_MAX, has_content: true }
        parses_off_core() { parses_off_core: true }
        reads_configs() { reads_configs: true }
        describes_node() { describes_node: true }
        search() { is_search: true }
        essential() { is_essential: true }
        takes(parameters: &'static [&'static str]) { parameters: parameters }
        if_invalid(check: PriorCheck) { prior_check: Some(check) }
        format(format: ReplyFormat) { formats: [format; 3] }
    }

    pub const fn for_request<R: ApiRequest>(handler: Handler) -> Self {
        let request = RequestType { routes: R::ROUTES, describe: R::describe };
        Self { request: Some(request), ..Self::new(handler) }
    }

    /// Adds the routes of the request type, each with its permission.
    pub const fn access(mut self, permissions: &[Access]) -> Self {
        let routes = self.request.expect("the operation has a request type").routes;
        assert!(routes.len() == permissions.len(), "expected one permission for each route");

        while self.binding_count < routes.len() {
            let (method, path) = routes[self.binding_count];
            let verb = match method {
                Method::Get => Verb::Get,
                Method::Post => Verb::Post,
                Method::Put => Verb::Put,
                Method::Delete => Verb::Delete,
            };
            self = self.route(verb, path, permissions[self.binding_count]);
        }
        self
    }

    pub const fn v1_format(mut self, format: ReplyFormat) -> Self {
        self.formats[0] = format;
        self
    }

    pub const fn with_v2_format(mut self, format: ReplyFormat) -> Self {
        self.formats[1] = format;
        self
    }

    pub const fn route(self, verb: Verb, path: &'static str, access: Access) -> Self {
        self.legacy_route(verb, path, CompatibilityLabel::None, access)
    }

    /// Adds a v1 or v2 route that can be disabled with the compatibility setting for `label`.
    pub const fn legacy_route(
        mut self,
        verb: Verb,
        path: &'static str,
        label: CompatibilityLabel,
        access: Access,
    ) -> Self {
        self.bindings[self.binding_count] =
            Some(RouteBinding { verb, path, label, access, resource: None });
        self.binding_count += 1;
        self
    }

    /// Makes the last added route require the permission for `resource` instead of the target.
    pub const fn auth_resource(mut self, resource: &'static str) -> Self {
        if let Some(binding) = &mut self.bindings[self.binding_count - 1] {
            binding.resource = Some(resource);
        }
        self
    }

    pub fn routes(&'static self) -> impl Iterator<Item = Route> {
        self.bindings.iter().flatten().map(
            move |&RouteBinding { verb, path, label, access, resource }| {
                let target = resource.map_or(self.target, AuthTarget::Named);
                Route { verb, path, label, access, target, operation: self }
            },
        )
    }

    /// Whether this is the config long poll, which some clients repeat immediately after an error.
    pub fn is_poll(&self) -> bool {
        matches!(self.handler, Handler::Inline(InlineHandler::Config(ConfigReadKind::Poll)))
    }
}

impl fmt::Debug for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Operation").field("requirement", &self.requirement).finish_non_exhaustive()
    }
}

/// A handler's return value. JSON is sent in an envelope, and streamed if it is long.
pub trait IntoOutcome {
    /// The message in the envelope, or `Value` if the type does not determine one.
    type Data;

    fn into_outcome(self, input: &Input<'_>) -> Outcome;
}

impl IntoOutcome for Reply {
    type Data = Value;

    fn into_outcome(self, _: &Input<'_>) -> Outcome {
        Ok(self)
    }
}

impl IntoOutcome for Value {
    type Data = Value;

    fn into_outcome(self, input: &Input<'_>) -> Outcome {
        Document::from(self).into_outcome(input)
    }
}

impl IntoOutcome for Document {
    type Data = Value;

    fn into_outcome(self, input: &Input<'_>) -> Outcome {
        self.in_success_envelope().into_reply(input.deadline)
    }
}

impl<T: IntoOutcome> IntoOutcome for Result<T, CallError> {
    type Data = T::Data;

    fn into_outcome(self, input: &Input<'_>) -> Outcome {
        self?.into_outcome(input)
    }
}

pub mod prelude {
    pub use super::{AuditEffect, AuthTarget, Operation, ReplyFormat};
    pub use crate::http_api::route::CompatibilityLabel::{Admin, Console, Inner, Open};
    pub use crate::http_api::route::Verb::{Any, Delete, Get, Patch, Post, Put};
    use crate::http_api::route::{Access, Action, Scope};
    pub use crate::{config, handler, naming, reader};
    pub use nacre_node::rate_limit::Point;
    pub use nacre_node::telemetry::histogram::HttpRequestKind;

    /// Marks a route that Nacos leaves unprotected. `permissions::required_auth` still protects it.
    pub const NO_PERMISSION: Access = None;
    pub const READ: Access = Some((Action::Read, Scope::Open));
    pub const WRITE: Access = Some((Action::Write, Scope::Open));
    pub const READ_INNER: Access = Some((Action::Read, Scope::Inner));
    pub const WRITE_INNER: Access = Some((Action::Write, Scope::Inner));
    pub const READ_ADMIN: Access = Some((Action::Read, Scope::Admin));
    pub const WRITE_ADMIN: Access = Some((Action::Write, Scope::Admin));
    pub const READ_CONSOLE: Access = Some((Action::Read, Scope::Console));
    pub const WRITE_CONSOLE: Access = Some((Action::Write, Scope::Console));

    pub const PAGES: &str = "pageNo:i pageSize:i";
    pub const REQUIRED_PAGES: &str = "pageNo!:i pageSize!:i";
    pub const SERVICE: &str = "serviceName! namespaceId groupName";
}
