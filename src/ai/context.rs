//! One request, over HTTP or gRPC: its caller, namespace and parameters.

use crate::record::{Record, Scope};
use crate::store::{Instance, Service, Store};
use crate::{Action, Error, Result};
use nacre_api::http_api::extension::Backend;
use nacre_auth::ext_authz::Via;
use nacre_auth::token::Claims;
use nacre_node::reactor::payload_calls::Connection;
use nacre_proto::naming::{BatchInstanceRequest, InstanceRequest};
use nacre_proto::request::Request;
use nacre_shards::auth::resource::{of_ai, of_service};
use nacre_shards::auth::{Denial, Resource, Subject};
use nacre_shards::key::PUBLIC;
use nacre_transport::http1::form::Part;
use nacre_transport::http1::header::HeaderMap;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::net::IpAddr;
use std::rc::Rc;

/// Items of one page.
const PAGE_SIZE_MAX: usize = 500;

#[derive(Debug)]
pub enum Caller {
    /// Authentication is off for this API, so everything is visible.
    Unauthenticated,
    /// No credentials, where that is allowed. Reads public resources only.
    Anonymous,
    User(Rc<Claims>),
}

#[derive(Debug)]
pub enum Parameters {
    Http { form: Vec<(String, String)>, files: Vec<Part>, headers: HeaderMap },
    Grpc { members: Map<String, Value>, connection: Connection },
}

#[derive(Debug)]
struct Shared {
    caller: Caller,
    source: IpAddr,
    action: Action,
    parameters: Parameters,
    store: Store,
}

#[derive(Debug, Clone)]
pub struct Context {
    namespace: String,
    shared: Rc<Shared>,
}

/// `pageNo` and `pageSize`; both are at least 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Page {
    pub number: usize,
    pub size: usize,
}

impl Page {
    pub fn slice<T>(self, items: Vec<T>) -> Vec<T> {
        let start = (self.number - 1).saturating_mul(self.size);
        items.into_iter().skip(start).take(self.size).collect()
    }
}

impl Context {
    pub fn new(
        backend: Backend,
        (caller, source): (Caller, IpAddr),
        action: Action,
        parameters: Parameters,
    ) -> Self {
        let user = if let Caller::User(claims) = &caller { &*claims.user.name } else { "" };
        let store = Store::new(backend, user, source);
        let shared = Rc::new(Shared { caller, source, action, parameters, store });
        let context = Self { namespace: String::new(), shared };
        context.in_namespace(context.param("namespaceId").unwrap_or_default())
    }

    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The same request in another namespace.
    pub fn in_namespace(&self, namespace: &str) -> Self {
        let namespace = Some(namespace.trim()).filter(|id| !id.is_empty()).unwrap_or(PUBLIC);
        Self { namespace: namespace.to_owned(), shared: Rc::clone(&self.shared) }
    }

    fn claims(&self) -> Option<&Claims> {
        if let Caller::User(claims) = &self.shared.caller { Some(claims) } else { None }
    }

    fn subject(&self) -> Option<&Subject> {
        self.claims().map(|claims| &claims.user)
    }

    /// The authenticated user; empty if there is none.
    pub fn user(&self) -> &str {
        self.subject().map_or("", |user| &user.name)
    }

    /// The permission that the route or request type requires.
    pub fn action(&self) -> Action {
        self.shared.action
    }

    pub fn now_ms(&self) -> u64 {
        self.store().backend().authenticator.now().unix_ms
    }

    pub fn store(&self) -> &Store {
        &self.shared.store
    }

    /// A parameter that is present and not blank.
    pub fn param(&self, name: &str) -> Option<&str> {
        self.raw_param(name).filter(|value| !value.trim().is_empty())
    }

    /// A parameter, even if it is blank.
    pub fn raw_param(&self, name: &str) -> Option<&str> {
        match &self.shared.parameters {
            Parameters::Http { form, .. } => {
                form.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
            }
            Parameters::Grpc { members, .. } => members.get(name)?.as_str(),
        }
    }

    /// The non-blank values of a repeatable parameter.
    pub fn params(&self, name: &str) -> Vec<&str> {
        let Parameters::Http { form, .. } = &self.shared.parameters else {
            return self.param(name).into_iter().collect();
        };
        let is_wanted = |(key, value): &&(String, String)| key == name && !value.trim().is_empty();
        form.iter().filter(is_wanted).map(|(_, value)| value.as_str()).collect()
    }

    pub fn required(&self, name: &str) -> Result<&str> {
        self.param(name).ok_or_else(|| Error::missing(name))
    }

    /// The member of a gRPC request, unless it is null or a string.
    fn structured(&self, name: &str) -> Option<&Value> {
        let Parameters::Grpc { members, .. } = &self.shared.parameters else { return None };
        members.get(name).filter(|value| !value.is_null() && !value.is_string())
    }

    pub fn flag(&self, name: &str) -> Result<Option<bool>> {
        let Some(text) = self.param(name) else { return self.json(name) };
        match text.trim().to_ascii_lowercase().as_str() {
            "true" | "on" | "yes" | "1" => Ok(Some(true)),
            "false" | "off" | "no" | "0" => Ok(Some(false)),
            _ => Err(Error::invalid(format!("parameter '{name}' must be true or false"))),
        }
    }

    pub fn integer(&self, name: &str) -> Result<Option<i64>> {
        let Some(text) = self.param(name) else { return self.json(name) };
        let invalid = |_| Error::invalid(format!("parameter '{name}' must be an integer"));
        text.trim().parse().map(Some).map_err(invalid)
    }

    /// JSON in a form field, or a member of the gRPC request. `null` counts as absent.
    pub fn json<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let parsed = match (self.structured(name), self.param(name)) {
            (Some(value), _) => T::deserialize(value).map(Some),
            (None, Some(text)) => serde_json::from_str(text),
            (None, None) => Ok(None),
        };
        parsed.map_err(|error| {
            // The error may quote a value of any length.
            let reason: String = error.to_string().chars().take(256).collect();
            Error::invalid(format!("parameter '{name}' is invalid: {reason}"))
        })
    }

    pub fn required_json<T: DeserializeOwned>(&self, name: &str) -> Result<T> {
        self.json(name)?.ok_or_else(|| Error::missing(name))
    }

    pub fn page(&self, default_size: usize) -> Result<Page> {
        let positive = |name: &str, default: usize| match self.integer(name)? {
            None => Ok(default),
            Some(value @ 1..) => Ok(value as usize),
            Some(value) => Err(Error::invalid(format!(
                "Required parameter '{name}' should be positive integer, current is {value}"
            ))),
        };
        let size = positive("pageSize", default_size)?.min(PAGE_SIZE_MAX);
        Ok(Page { number: positive("pageNo", 1)?, size })
    }

    /// A file of a multipart body.
    pub fn file(&self, name: &str) -> Option<&Part> {
        let Parameters::Http { files, .. } = &self.shared.parameters else { return None };
        files.iter().find(|part| part.name == name)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let Parameters::Http { headers, .. } = &self.shared.parameters else { return None };
        headers.get(name)?.to_str().ok().filter(|value| !value.trim().is_empty())
    }

    /// Checks the caller's permissions, without the policy service.
    fn decide(&self, action: Action, resource: &Resource<'_>) -> Result<(), Denial> {
        let authenticator = &self.store().backend().authenticator;
        match &self.shared.caller {
            Caller::User(claims) => authenticator.decide(&claims.user, action, resource),
            Caller::Anonymous if action == Action::Write => Err(Denial::Forbidden),
            Caller::Anonymous | Caller::Unauthenticated => Ok(()),
        }
    }

    /// Checks the caller's permissions and asks the policy service. An empty name stands for all.
    pub async fn check(&self, action: Action, name: &str) -> Result<(), Denial> {
        self.check_resource(action, &of_ai(&self.namespace, name)).await
    }

    async fn check_resource(&self, action: Action, resource: &Resource<'_>) -> Result<(), Denial> {
        self.decide(action, resource)?;
        let via = match self.shared.parameters {
            Parameters::Http { .. } => Via::Http,
            Parameters::Grpc { .. } => Via::Grpc,
        };
        let authenticator = &self.store().backend().authenticator;
        authenticator.consult(self.claims(), (action, resource), (self.shared.source, via)).await
    }

    pub async fn authorize(&self, action: Action, name: &str) -> Result<()> {
        Ok(self.check(action, name).await?)
    }

    /// Checks the caller's permission for a service of the naming module.
    pub async fn authorize_service(&self, action: Action, service: &Service) -> Result<()> {
        let key = service.to_name().key_of_named()?;
        Ok(self.check_resource(action, &of_service(&key)).await?)
    }

    /// A private resource is visible only to its owner and to administrators.
    pub fn is_visible(&self, record: &Record) -> bool {
        record.scope == Scope::Public
            || match &self.shared.caller {
                Caller::Unauthenticated => true,
                Caller::Anonymous => false,
                Caller::User(claims) => {
                    *claims.user.name == record.owner
                        || self.store().backend().authenticator.is_administrator(&claims.user)
                }
            }
    }

    /// A hint for the console. It ignores the policy service.
    pub fn is_writable(&self, record: &Record) -> bool {
        let resource = of_ai(&record.namespace, &record.name);
        self.is_visible(record) && self.decide(Action::Write, &resource).is_ok()
    }

    /// Replaces the ephemeral instances that this gRPC connection has in a service.
    pub async fn register_endpoints(
        &self,
        service: &Service,
        instances: Vec<Instance>,
    ) -> Result<()> {
        self.on_connection(Request::BatchInstance(BatchInstanceRequest {
            namespace: Some(service.namespace.clone().into()),
            group_name: Some(service.group.clone().into()),
            service_name: Some(service.name.clone().into()),
            operation: Some("batchRegisterInstance".into()),
            instances: Some(instances.iter().map(|instance| instance.to_wire(true)).collect()),
        }))
        .await
    }

    pub async fn deregister_endpoints(&self, service: &Service) -> Result<()> {
        self.on_connection(Request::Instance(InstanceRequest {
            namespace: Some(service.namespace.clone().into()),
            group_name: Some(service.group.clone().into()),
            service_name: Some(service.name.clone().into()),
            operation: Some("deregisterInstance".into()),
            instance: None,
        }))
        .await
    }

    async fn on_connection(&self, request: Request<'static>) -> Result<()> {
        let Parameters::Grpc { connection, .. } = &self.shared.parameters else {
            return Err(Error::unsupported("endpoints can be registered over gRPC only"));
        };
        let Some(body) = connection.call(self.subject().cloned(), request).await else {
            return Err(Error::busy("the registration timed out; retry"));
        };
        if body.error_code == 0 {
            return Ok(());
        }
        let response: Value = serde_json::from_slice(&body.json.pieces().concat())
            .map_err(|error| Error::internal(format!("invalid naming response: {error}")))?;
        let message = response["message"].as_str().unwrap_or("the registration failed");
        Err(if body.error_code == 503 { Error::busy(message) } else { Error::invalid(message) })
    }
}
