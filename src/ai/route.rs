//! Definitions of the registry's HTTP routes and gRPC calls, and their conversion to API routes.

use crate::context::{AuthorizedRequest, Caller};
use crate::parameters::Parameters;
use crate::worker::Session;
use crate::{Action, Context, Error, PartiallyCachedJson, Response, Result, Verb, settings, work};
use nacre_api::http_api::extension::{self, HttpRequest};
use nacre_api::http_api::operation::{AuthRequirement, AuthTarget, Operation};
use nacre_api::http_api::route::{self as http, Scope};
use nacre_shards::message::body::Json;
use nacre_transport::http1::form;
use nacre_transport::http1::reply::Reply;
use serde_json::{Value, json};
use std::pin::Pin;
use std::sync::Arc;

type HandlerFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + 'a>>;
type Handler<T> = Box<dyn for<'a> Fn(&'a Context) -> HandlerFuture<'a, T> + Send + Sync>;

pub trait HandlerFn<T>: AsyncFn(&Context) -> Result<T> + Copy + Send + Sync + 'static {}

impl<T, F: AsyncFn(&Context) -> Result<T> + Copy + Send + Sync + 'static> HandlerFn<T> for F {}

fn boxed<T: 'static>(handler: impl HandlerFn<T>) -> Handler<T> {
    Box::new(move |cx| Box::pin(async move { handler(cx).await }))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ApiKind {
    Client,
    Admin,
    Console,
    Registry,
}

pub struct Route {
    surfaces: &'static [ApiKind],
    verb: Verb,
    path: String,
    action: Action,
    requirement: AuthRequirement,
    allows_anonymous: bool,
    is_ephemeral: bool,
    name_field: &'static str,
    resource: Option<&'static str>,
    parameters: &'static str,
    body_bytes_max: usize,
    handler: Handler<Response>,
}

impl Route {
    fn new(
        surfaces: &'static [ApiKind],
        verb: Verb,
        path: &str,
        handler: impl HandlerFn<Response>,
    ) -> Self {
        Self {
            surfaces,
            verb,
            path: path.to_owned(),
            action: if verb == Verb::Get { Action::Read } else { Action::Write },
            requirement: AuthRequirement::Permission,
            allows_anonymous: false,
            is_ephemeral: false,
            name_field: "",
            resource: None,
            parameters: "",
            body_bytes_max: extension::FORM_BYTES_MAX,
            handler: boxed(handler),
        }
    }

    pub fn client_api(verb: Verb, path: &str, handler: impl HandlerFn<Response>) -> Self {
        Self::new(&[ApiKind::Client], verb, path, handler)
    }

    pub fn admin(verb: Verb, path: &str, handler: impl HandlerFn<Response>) -> Self {
        Self::new(&[ApiKind::Admin, ApiKind::Console], verb, path, handler)
    }

    pub fn admin_only(verb: Verb, path: &str, handler: impl HandlerFn<Response>) -> Self {
        Self::new(&[ApiKind::Admin], verb, path, handler)
    }

    pub fn console_only(verb: Verb, path: &str, handler: impl HandlerFn<Response>) -> Self {
        Self::new(&[ApiKind::Console], verb, path, handler)
    }

    /// Defines a route on the AI registry's own port, where every caller is anonymous.
    pub fn registry_api(verb: Verb, path: &str, handler: impl HandlerFn<Response>) -> Self {
        let route = Self::new(&[ApiKind::Registry], verb, path, handler);
        Self { requirement: AuthRequirement::Nothing, ..route }
    }

    /// Sets the parameter with the resource name. Requests without it need access to all names.
    pub fn name_param(self, name_field: &'static str) -> Self {
        Self { name_field, ..self }
    }

    pub fn with_params(self, with_params: &'static str) -> Self {
        Self { parameters: with_params, ..self }
    }

    pub fn with_action(self, with_action: Action) -> Self {
        Self { action: with_action, ..self }
    }

    pub fn allow_anonymous(self) -> Self {
        Self { allows_anonymous: settings().anonymous, ..self }
    }

    /// Requires only authentication. Suits handlers that expose no resource, or that access
    /// resources only through `Resources`, which authorizes each name.
    pub fn authn_only(self) -> Self {
        Self { requirement: AuthRequirement::Authentication, ..self }
    }

    pub fn with_resource(self, name: String) -> Self {
        Self { resource: Some(name.leak()), ..self }
    }

    /// Marks a write that is not replicated by Raft and therefore needs no quorum.
    pub fn ephemeral(self) -> Self {
        Self { is_ephemeral: true, ..self }
    }

    pub fn allow_large_body(self) -> Self {
        self.body_limit(extension::CONTENT_BYTES_MAX)
    }

    pub fn body_limit(self, body_bytes_max: usize) -> Self {
        Self { body_bytes_max, ..self }
    }

    async fn serve(&'static self, surface: ApiKind, request: Result<AuthorizedRequest>) -> Reply {
        let handle = async {
            let request = request?;
            let accepted = extension::decodable_encodings(&request.parameters.headers);
            let accepted = accepted.map(str::to_owned);
            let handler = move |cx: Context| -> HandlerFuture<'static, Response> {
                Box::pin(async move { (self.handler)(&cx).await?.compressed(accepted).await })
            };
            request.handle(handler).await
        };
        let response = handle.await.unwrap_or_else(|error| match surface {
            ApiKind::Registry => Response::registry_error(&error),
            _ => Response::error(&error),
        });
        response.into_reply()
    }

    fn build_authorized_request(
        &self,
        surface: ApiKind,
        request: HttpRequest<'_>,
    ) -> Result<AuthorizedRequest> {
        let HttpRequest { backend, input, is_anonymous } = request;
        let caller = match &input.claims {
            Some(claims) => Caller::User(claims.user.clone()),
            None if is_anonymous => Caller::Anonymous,
            None => Caller::Unauthenticated,
        };
        let _reservation = work::reserve(input.form.iter().map(|(_, value)| value.len()).sum())?;
        let mut values = wildcard_parameters(&self.path, input.path)?;
        values.extend(input.form.iter().map(|(name, value)| (name.to_owned(), value.into())));
        let (claims, source) = (input.claims.clone(), input.source);
        let is_client_read =
            self.action == Action::Read && !matches!(surface, ApiKind::Admin | ApiKind::Console);
        Ok(AuthorizedRequest {
            session: Session { backend, claims, source, connection: None, is_client_read },
            caller,
            action: self.action,
            is_durable: self.action == Action::Write && !self.is_ephemeral,
            parameters: Parameters {
                values,
                structured: Vec::new(),
                files: input.files.clone(),
                headers: input.headers.clone(),
                quirks: nacre_proto::quirks::Quirks::new(input.agent),
            },
        })
    }

    fn to_operation(&'static self, surface: ApiKind) -> Operation {
        let (prefix, scope) = match surface {
            ApiKind::Client => ("/v3/client/ai", Scope::Open),
            ApiKind::Admin => ("/v3/admin/ai", Scope::Admin),
            ApiKind::Console => ("/v3/console/ai", Scope::Console),
            ApiKind::Registry => ("", Scope::Open),
        };
        let action = match self.action {
            Action::Read => http::Action::Read,
            Action::Write => http::Action::Write,
        };
        let path = format!("{prefix}{}", self.path).leak();
        let handler = extension::make_handler(self.requirement, scope, move |request| {
            Box::pin(self.serve(surface, self.build_authorized_request(surface, request)))
        });
        Operation::new(handler)
            .anonymous(self.allows_anonymous)
            .requires(self.requirement)
            .target(self.resource.map_or(AuthTarget::Ai(self.name_field), AuthTarget::Named))
            .body_limit(self.body_bytes_max)
            .parses_off_core()
            .takes(vec![self.parameters, "namespaceId"].leak())
            .route(self.verb, path, Some((action, scope)))
    }
}

/// Extracts the path parameters if the route ends in `{*name}`; the HTTP API handles other routes.
fn wildcard_parameters(pattern: &str, path: &str) -> Result<Vec<(String, Arc<str>)>> {
    if !pattern.contains(http::WILDCARD) {
        return Ok(Vec::new());
    }
    let segments = path.splitn(pattern.split('/').count(), '/');
    let mut parameters = Vec::new();
    for (part, segment) in pattern.split('/').zip(segments) {
        if let Some(name) = part.strip_prefix('{').and_then(|part| part.strip_suffix('}')) {
            let value = form::decode_path(segment.as_bytes())
                .map_err(|error| Error::invalid(format!("the path {error}")))?;
            parameters.push((name.trim_start_matches('*').to_owned(), Arc::from(&*value)));
        }
    }
    Ok(parameters)
}

/// Builds and leaks the route table of the main and console ports, and that of the registry port.
pub fn build_route_tables(routes: Vec<Route>) -> (Vec<http::Route>, Vec<http::Route>) {
    let (mut rows, mut registry_rows) = (Vec::new(), Vec::new());
    let routes: &'static [Route] = routes.leak();
    for route in routes {
        for &surface in route.surfaces {
            let table = if surface == ApiKind::Registry { &mut registry_rows } else { &mut rows };
            table.extend(Box::leak(Box::new(route.to_operation(surface))).routes());
        }
    }
    (rows, registry_rows)
}

pub struct Rpc {
    pub request: &'static str,
    pub response: &'static str,
    pub action: Action,
    pub name_field: &'static str,
    pub is_durable: bool,
    pub handler: Handler<Json>,
}

impl Rpc {
    pub fn new(
        request: &'static str,
        response: &'static str,
        action: Action,
        name_field: &'static str,
        handler: impl HandlerFn<Value>,
    ) -> Self {
        let handler = boxed(async move |cx: &Context| {
            let mut members = json!({"resultCode": 200, "errorCode": 0, "success": true});
            crate::document::merge_non_null(&mut members, handler(cx).await?);
            Ok(Json::Owned(members.to_string().into_bytes()))
        });
        Self { request, response, action, name_field, is_durable: action == Action::Write, handler }
    }

    /// Defines a read-only call whose response holds the handler's JSON in the field `member`.
    pub fn query(
        [request, response]: [&'static str; 2],
        name_field: &'static str,
        member: &'static str,
        handler: impl HandlerFn<PartiallyCachedJson>,
    ) -> Self {
        let handler =
            boxed(async move |cx: &Context| Ok(handler(cx).await?.into_grpc_json(member)));
        Self { request, response, action: Action::Read, name_field, is_durable: false, handler }
    }

    /// Marks a write whose effect ends with the connection: it needs no quorum and is not audited.
    pub fn ephemeral(self) -> Self {
        Self { is_durable: false, ..self }
    }
}
