//! One request of the Consul API: its query parameters, user, permissions and audit record.

use crate::http_api::identity::denial_to_error;
use crate::http_api::request::{X_FORWARDED_FOR, X_REAL_IP, client_ip, header_str};
use crate::http_api::route::{Route, Verb};
use crate::http_api::{Api, Outcome, client_problems};
use http::request::Parts;
use nacre_auth::ext_authz::Protocol;
use nacre_auth::token::Claims;
use nacre_auth::{Credentials, Scope};
use nacre_node::audit::{self, RequestSource};
use nacre_node::problems::{DeniedRequest, record_denial};
use nacre_node::telemetry::health::ReadinessState;
use nacre_shards::auth::resource::for_service;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::key::{DEFAULT_GROUP, PUBLIC, ServiceKey};
use nacre_shards::message::call::RawName;
use nacre_shards::message::result::CallError;
use nacre_shards::problems::Client;
use nacre_shards::validate::call::validated_key;
use nacre_transport::http1::form::{self, Form};
use nacre_transport::http1::header::{self, HeaderName};
use nacre_transport::http1::{ConnectionInfo, pause};
use std::borrow::Cow;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

const X_CONSUL_TOKEN: HeaderName = HeaderName::from_static("x-consul-token");

/// Query parameters that are rejected, because ignoring them would give other results than Consul.
const UNSUPPORTED_PARAMS: [&str; 5] = ["ns", "partition", "peer", "sameness-group", "node-meta"];

/// How long a sidecar's first call waits for startup or a leader. Dapr never retries that call.
const RETRY_WINDOW_MS: u64 = 30_000;
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

pub struct Request<'a> {
    pub api: &'a Api,
    pub conn: &'a ConnectionInfo,
    /// The client's address, as reported by trusted proxies.
    pub source: IpAddr,
    /// The user's token claims; `None` if authentication is off.
    pub claims: Option<Rc<Claims>>,
    /// The request's audit log context; `None` for a read, or if the audit log is off.
    pub audit: Option<Rc<audit::Request>>,
    head: &'a Parts,
    query: Form<'a>,
    received_ms: u64,
}

impl<'a> Request<'a> {
    pub fn new(api: &'a Api, route: &Route, conn: &'a ConnectionInfo, head: &'a Parts) -> Self {
        let peer = conn.peer.ip().to_canonical();
        let source = client_ip(peer, head, &api.info.settings.trusted_proxies);
        let audit = (route.verb == Verb::Put && audit::is_enabled()).then(|| {
            let claimed = header_str(head, X_FORWARDED_FOR).or_else(|| header_str(head, X_REAL_IP));
            let source = RequestSource {
                api: "consul",
                route: format!("PUT {}", route.path),
                peer: peer.to_string(),
                from: source.to_string(),
                client_ip: claimed.unwrap_or_default().to_owned(),
            };
            audit::Request::new(source, true)
        });
        let received_ms = api.clock.elapsed_ms();
        Self { api, conn, source, claims: None, audit, head, query: Form::default(), received_ms }
    }

    pub fn parse_query(&mut self) -> Result<(), CallError> {
        let query = self.head.uri.query().unwrap_or_default().as_bytes();
        self.query.add_urlencoded(query).map_err(|error| CallError::invalid(error.to_string()))?;
        self.reject_parameters(&UNSUPPORTED_PARAMS)
    }

    pub fn reject_parameters(&self, unsupported: &[&str]) -> Result<(), CallError> {
        match unsupported.iter().find(|name| self.param(name).is_some()) {
            Some(name) => {
                Err(CallError::invalid(format!("the parameter '{name}' is not supported")))
            }
            None => Ok(()),
        }
    }

    pub fn param(&self, name: &str) -> Option<&str> {
        self.query.get(name).filter(|value| !value.is_empty())
    }

    pub fn query_param_values(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let is_match = move |(key, value): &(&str, &str)| *key == name && !value.is_empty();
        self.query.iter().filter(is_match).map(|(_, value)| value)
    }

    /// False if the client identifies itself as another program. Dapr has Go's default user agent.
    pub fn may_be_dapr(&self) -> bool {
        header_str(self.head, header::USER_AGENT).is_none_or(|it| it.starts_with("Go-http-client/"))
    }

    /// Whether a query parameter is present, and not `false` or `0`.
    pub fn flag(&self, name: &str) -> bool {
        self.query.get(name).is_some_and(|value| !matches!(value, "false" | "0"))
    }

    /// The key of a service in the default group.
    pub fn service_key(&self, service: &str) -> Result<ServiceKey, CallError> {
        self.key_in_group(DEFAULT_GROUP, service)
    }

    /// Parses a service name of the form `NAME` or `GROUP@@NAME`.
    pub fn parse_service_key(&self, name: &str) -> Result<ServiceKey, CallError> {
        let (group, service) = name.split_once("@@").unwrap_or((DEFAULT_GROUP, name));
        self.key_in_group(group, service)
    }

    /// Builds a service key. Consul's datacenter (`dc`) selects the namespace.
    fn key_in_group(&self, group: &str, service: &str) -> Result<ServiceKey, CallError> {
        let namespace = self.param("dc").unwrap_or_default().to_owned();
        validated_key(&RawName { namespace, group: group.into(), service: service.into() }, true)
    }

    /// Sleeps for the retry interval. Returns false, without sleeping, if retrying must stop.
    pub async fn backoff(&self) -> bool {
        let is_open = self.api.clock.elapsed_ms() < self.received_ms + RETRY_WINDOW_MS
            && self.api.info.readiness.state() != ReadinessState::Stopping;
        if is_open {
            pause(RETRY_INTERVAL).await;
        }
        is_open
    }

    /// Authenticates the user. While the node is starting, waits if `waits` is true, or else fails.
    pub async fn authenticate(&mut self, waits: bool) -> Result<(), CallError> {
        while self.api.info.readiness.state() == ReadinessState::Starting {
            if !waits || !self.backoff().await {
                return Err(denial_to_error(Denial::Starting));
            }
        }
        if self.api.authenticator.is_enabled_for(Scope::Clients) {
            let credentials = extract_credentials(self.head, self.param("token"));
            let claims = self.api.authenticator.verify_credentials(&credentials, self.source).await;
            let claims =
                self.api.authenticator.observe(claims, &credentials, || Client::at(self.source));
            self.claims = claims.as_ref().ok().cloned();
            self.apply_decision((Action::Read, Resource::Named("consul")), claims.map(drop))?;
        }
        Ok(())
    }

    pub fn user_name(&self) -> &str {
        self.claims.as_ref().map_or("", |claims| &claims.user.name)
    }

    /// Checks the user's permissions locally, without querying the external policy service.
    pub fn check_permission(&self, action: Action, service: &ServiceKey) -> Result<(), Denial> {
        let Some(claims) = &self.claims else { return Ok(()) };
        self.api.authenticator.check_permission(&claims.user, action, &for_service(service))
    }

    pub async fn authorize(&self, action: Action, service: &ServiceKey) -> Result<(), CallError> {
        let resource = for_service(service);
        let mut decision = self.check_permission(action, service);
        if decision.is_ok() {
            let (claims, from) = (self.claims.as_deref(), (self.source, Protocol::Http));
            decision = self.api.authenticator.check_policy(claims, (action, &resource), from).await;
        }
        if let Some(audit) = &self.audit {
            let names = [("namespaceId", service.namespace()), ("serviceName", service.service())];
            audit.set_params(audit::format_params(names));
        }
        self.apply_decision((action, resource), decision)
    }

    fn apply_decision(
        &self,
        (action, resource): (Action, Resource<'_>),
        decision: Result<(), Denial>,
    ) -> Result<(), CallError> {
        if let Some(audit) = &self.audit {
            audit.set_authorization(self.user_name(), &resource, decision.err());
        }
        decision.map_err(|denial| self.deny((action, resource), denial))
    }

    /// Records a denial as a client problem, and returns its error.
    fn deny(&self, permission: (Action, Resource<'_>), denial: Denial) -> CallError {
        let request = DeniedRequest {
            client: Client::at(self.source),
            credentials: extract_credentials(self.head, self.param("token")),
            has_access_key: false,
            permission: Some(permission),
        };
        record_denial(
            self.api.tables.local().problems(),
            &self.api.authenticator,
            &request,
            denial,
        );
        denial_to_error(denial)
    }

    /// Records any other rejection. `name` is the parameter in the path.
    pub fn record_rejection(&self, name: &str, error: &CallError) {
        let namespace = self.param("dc").unwrap_or(PUBLIC);
        let resource =
            Resource::Item { namespace, group: DEFAULT_GROUP, kind: ResourceKind::Naming, name };
        let client = Client { user: self.user_name(), ..Client::at(self.source) };
        client_problems::record_error(self.api, client, Some(resource), error);
    }

    pub fn finish_audit(&self, outcome: &Outcome) {
        match (&self.audit, outcome) {
            (None, _) => {}
            (Some(audit), Ok(_)) => audit.finish(200),
            (Some(audit), Err(error)) => {
                audit.finish_with_reason(error.reason.http_status(), &error.text);
            }
        }
    }
}

/// Extracts credentials from the Consul token. It is either `user:password`, which does not expire,
/// or an access token, which has no colon.
fn extract_credentials<'a>(head: &'a Parts, parameter: Option<&'a str>) -> Credentials<'a> {
    let text = |name| str::from_utf8(head.headers.get(name)?.as_bytes()).ok();
    let bearer = || {
        let (scheme, token) = text(header::AUTHORIZATION)?.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
    };
    let token = parameter.or_else(|| text(X_CONSUL_TOKEN)).or_else(bearer).unwrap_or_default();
    let mut credentials = Credentials::default();
    match token.split_once(':') {
        Some((user, password)) => {
            credentials.add("username", user);
            credentials.add("password", password);
        }
        None => credentials.add("accessToken", token),
    }
    credentials
}

pub fn decode_segment(segment: &str) -> Result<Cow<'_, str>, CallError> {
    let decoded = form::decode_path(segment.as_bytes());
    decoded.map_err(|error| {
        CallError::invalid(form::FormError::invalid_value("path", error).to_string())
    })
}
