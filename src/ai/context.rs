//! One request, over HTTP or gRPC: its caller, namespace and parameters.

use crate::parameters::{self, Parameters};
use crate::record::{Record, Scope};
use crate::store::{Instance, Service, Store};
use crate::worker::{self, CoreHandle, Session};
use crate::{Action, Error, Result, metrics, work};
use futures_util::future::LocalBoxFuture;
use nacre_api::denial::missing_permission;
use nacre_node::audit;
use nacre_proto::naming::{BatchInstanceRequest, InstanceRequest};
use nacre_proto::request::Request;
use nacre_runtime::heap;
use nacre_shards::auth::resource::{for_ai, for_service};
use nacre_shards::auth::{Denial, Resource, Subject};
use nacre_shards::key::PUBLIC;
use nacre_transport::http1::form::MultipartPart;
use nacre_types::ResourceName;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;
use std::rc::Rc;

/// A parsed parameter may use at most the buffer memory divided by this. The margin lets stored
/// data be read back even when less memory is free.
const MEMORY_DIVISOR: u64 = 8;

#[derive(Debug)]
pub enum Caller {
    /// Authentication is off for this API, so everything is visible.
    Unauthenticated,
    /// A caller without credentials on a route that allows it. May read only public resources.
    Anonymous,
    User(Subject),
}

#[derive(Debug)]
struct RequestState {
    caller: Caller,
    has_policy_service: bool,
    action: Action,
    parameters: Parameters,
    store: Store,
}

#[derive(Debug, Clone)]
pub struct Context {
    namespace: String,
    shared: Rc<RequestState>,
}

/// The pagination parameters `pageNo` and `pageSize`. Both are at least 1.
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

    /// Encodes the items of this page one at a time, within the memory budget.
    pub fn encode<T, J: Serialize>(
        self,
        items: Vec<T>,
        to_json: impl Fn(&T) -> J,
    ) -> Result<Vec<Box<RawValue>>> {
        self.slice(items).into_iter().map(|item| work::to_raw_json(&to_json(&item))).collect()
    }
}

pub fn namespace_or_default(id: &str) -> &str {
    Some(id.trim()).filter(|id| !id.is_empty()).unwrap_or(PUBLIC)
}

/// An authorized request, before it is handed from its core to the AI registry's thread.
pub struct AuthorizedRequest {
    pub session: Session,
    pub caller: Caller,
    pub action: Action,
    /// Whether the request changes replicated state.
    pub is_durable: bool,
    pub parameters: Parameters,
}

impl AuthorizedRequest {
    /// Runs `handler` on the AI registry's thread, once the replicated tables are up to date.
    pub async fn handle<T: Send + 'static>(
        self,
        handler: impl FnOnce(Context) -> LocalBoxFuture<'static, Result<T>> + Send + 'static,
    ) -> Result<T> {
        let Self { session, caller, action, is_durable, parameters } = self;
        let namespace =
            namespace_or_default(parameters.get("namespaceId").map_or("", |id| id)).to_owned();
        let store = Store::prepare_for_request(&session, &namespace, is_durable).await?;
        let has_policy_service = session.backend.authenticator.ext_authz().is_some();
        let start = move |core: CoreHandle| -> LocalBoxFuture<'static, Result<T>> {
            Box::pin(async move {
                // A write request holds copies of its parameters while it waits for the Raft log.
                let _reservation = work::reserve(parameters.total_bytes() * work::TREE_COPIES_MAX)?;
                let store = store(core);
                let shared = RequestState { caller, has_policy_service, action, parameters, store };
                handler(Context { namespace, shared: Rc::new(shared) }).await
            })
        };
        worker::run_on_ai_thread(session, Box::new(start)).await
    }
}

impl Context {
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    pub fn in_namespace(&self, id: &str) -> Self {
        Self { namespace: namespace_or_default(id).to_owned(), shared: Rc::clone(&self.shared) }
    }

    fn subject(&self) -> Option<&Subject> {
        if let Caller::User(subject) = &self.shared.caller { Some(subject) } else { None }
    }

    /// The authenticated user; empty if there is none.
    pub fn user(&self) -> &str {
        self.subject().map_or("", |user| &user.name)
    }

    pub fn action(&self) -> Action {
        self.shared.action
    }

    pub fn quirks(&self) -> nacre_proto::quirks::Quirks {
        self.shared.parameters.quirks
    }

    pub fn now_ms(&self) -> u64 {
        self.store().now().unix_ms
    }

    pub fn store(&self) -> &Store {
        &self.shared.store
    }

    /// Whether the parameters are large enough to be processed in a background job.
    pub fn has_large_params(&self) -> bool {
        self.shared.parameters.total_bytes() > work::INLINE_BYTES_MAX
    }

    pub fn param(&self, name: &str) -> Option<&str> {
        self.shared.parameters.get(name).map(|value| &**value)
    }

    pub fn param_values(&self, name: &str) -> Vec<&str> {
        let values = self.shared.parameters.values.iter().filter(|(key, _)| key == name);
        values.map(|(_, value)| &**value).filter(|value| !value.trim().is_empty()).collect()
    }

    pub fn required(&self, name: &str) -> Result<&str> {
        self.param(name).ok_or_else(|| Error::required(name))
    }

    pub fn bool_param(&self, name: &str) -> Result<Option<bool>> {
        let Some(text) = self.shared.parameters.get_any(name) else { return Ok(None) };
        match text.trim().to_ascii_lowercase().as_str() {
            "true" | "on" | "yes" | "1" => Ok(Some(true)),
            "false" | "off" | "no" | "0" => Ok(Some(false)),
            _ => Err(Error::invalid(format!("parameter '{name}' must be true or false"))),
        }
    }

    pub fn int_param(&self, name: &str) -> Result<Option<i64>> {
        let Some(text) = self.shared.parameters.get_any(name) else { return Ok(None) };
        let invalid = |_| Error::invalid(format!("parameter '{name}' must be an integer"));
        text.trim().parse().map(Some).map_err(invalid)
    }

    /// Parses a JSON form field or a member of the gRPC request. `null` counts as absent.
    pub async fn json_param<T: DeserializeOwned + Send + 'static>(
        &self,
        name: &'static str,
    ) -> Result<Option<T>> {
        let Some(text) = self.shared.parameters.get_any(name).cloned() else { return Ok(None) };
        let is_large = text.len() > work::INLINE_BYTES_MAX;
        let parse = move || {
            let (bytes, bytes_max) =
                (work::estimate_tree_bytes(text.as_bytes()), heap::limit() / MEMORY_DIVISOR);
            if bytes as u64 > bytes_max {
                metrics::count_limit_reached("parsed_bytes");
                return Err(Error::too_large(format!(
                    "parameter '{name}' has too many elements: it needs {} MiB of memory, and \
                     this node allows {} MiB",
                    bytes >> 20,
                    bytes_max >> 20
                )));
            }
            let _reservation = work::reserve(bytes * (work::TREE_COPIES_MAX + 1))?;
            serde_json::from_str(&text).map_err(|error| {
                let reason = parameters::truncated_message(&error);
                Error::invalid(format!("parameter '{name}' is invalid: {reason}"))
            })
        };
        work::offload(is_large, parse).await?
    }

    pub async fn required_json<T: DeserializeOwned + Send + 'static>(
        &self,
        name: &'static str,
    ) -> Result<T> {
        self.json_param(name).await?.ok_or_else(|| Error::required(name))
    }

    pub fn page_params(&self, default_size: usize) -> Result<Page> {
        let positive = |name: &str, default: usize| match self.int_param(name)? {
            None => Ok(default),
            Some(value @ 1..) => Ok(value as usize),
            Some(value) => Err(Error::invalid(format!(
                "Required parameter '{name}' should be positive integer, current is {value}"
            ))),
        };
        let size = positive("pageSize", default_size)?;
        Ok(Page { number: positive("pageNo", 1)?, size })
    }

    pub fn uploaded_file(&self, name: &str) -> Option<&MultipartPart> {
        self.shared.parameters.files.iter().find(|part| part.name == name)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let value = self.shared.parameters.headers.get(name)?;
        value.to_str().ok().filter(|value| !value.trim().is_empty())
    }

    /// Checks the caller's permissions locally, without consulting the external policy service.
    fn check_permissions(&self, action: Action, resource: &Resource<'_>) -> Result<(), Denial> {
        match &self.shared.caller {
            Caller::User(user) => self.store().identities().authorize(user, action, resource),
            Caller::Anonymous if action == Action::Write => Err(Denial::Forbidden),
            Caller::Anonymous | Caller::Unauthenticated => Ok(()),
        }
    }

    /// Names the missing permission for the console. Other clients get Nacos' text.
    fn explain(&self, denial: Denial, action: Action, resource: &Resource<'_>) -> Error {
        match denial == Denial::Forbidden && self.header("x-nacre").is_some() {
            true => Error::forbidden(missing_permission(action, resource).text.into_owned()),
            false => denial.into(),
        }
    }

    async fn authorize_resource(&self, action: Action, resource: &Resource<'_>) -> Result<()> {
        self.check_permissions(action, resource)
            .map_err(|it| self.explain(it, action, resource))?;
        let (&Resource::Item { namespace, group, kind, name }, true) =
            (resource, self.shared.has_policy_service)
        else {
            return Ok(());
        };
        let owned = ResourceName::new(namespace, group, name);
        let consult = move |session: Rc<Session>| async move {
            let ResourceName { namespace, group, name } = &owned;
            session.check_access(action, &Resource::Item { namespace, group, kind, name }).await
        };
        Ok(self.store().core().call(consult).await??)
    }

    /// Checks the caller's permissions, then the policy service. An empty name means all names.
    pub async fn authorize(&self, action: Action, name: &str) -> Result<()> {
        self.authorize_resource(action, &for_ai(&self.namespace, name)).await
    }

    /// Rejects a caller with no write permission at all in the namespace. Call it before parsing a
    /// document, when the resource name to authorize is only known after parsing.
    pub fn authorize_any_write(&self) -> Result<()> {
        let may_write = |user| {
            self.store()
                .identities()
                .permissions_of(user)
                .may_access_namespace(Action::Write, &self.namespace)
        };
        if self.subject().is_none_or(may_write) {
            return Ok(());
        }
        Err(self.explain(Denial::Forbidden, Action::Write, &for_ai(&self.namespace, "")))
    }

    /// Writes an audit record for an access denial that does not fail the whole request.
    pub async fn audit_denial(&self, name: &str) -> Result<()> {
        let (namespace, name) = (self.namespace.clone(), name.to_owned());
        let record =
            |_| async move { audit::record_denial(&for_ai(&namespace, &name), Denial::Forbidden) };
        self.store().core().call(record).await
    }

    pub async fn authorize_service(&self, action: Action, service: &Service) -> Result<()> {
        let key = service.to_name().required_key()?;
        self.authorize_resource(action, &for_service(&key)).await
    }

    /// A private resource is visible only to its owner and to administrators.
    pub fn is_visible(&self, record: &Record) -> bool {
        record.scope == Scope::Public
            || match &self.shared.caller {
                Caller::Unauthenticated => true,
                Caller::Anonymous => false,
                Caller::User(user) => {
                    *user.name == record.owner || self.store().identities().is_administrator(user)
                }
            }
    }

    /// Whether the caller may write the resource, ignoring the policy service. Only a console hint.
    pub fn is_writable(&self, record: &Record) -> bool {
        let resource = for_ai(&record.namespace, &record.name);
        self.is_visible(record) && self.check_permissions(Action::Write, &resource).is_ok()
    }

    /// Replaces the ephemeral instances that this gRPC connection has in a service.
    pub async fn register_endpoints(
        &self,
        service: &Service,
        instances: Vec<Instance>,
    ) -> Result<()> {
        self.call_naming(Request::BatchInstance(BatchInstanceRequest {
            namespace: Some(service.namespace.clone().into()),
            group_name: Some(service.group.clone().into()),
            service_name: Some(service.name.clone().into()),
            operation: Some("batchRegisterInstance".into()),
            instances: Some(instances.iter().map(|instance| instance.to_wire(true)).collect()),
        }))
        .await
    }

    pub async fn deregister_endpoints(&self, service: &Service) -> Result<()> {
        self.call_naming(Request::Instance(InstanceRequest {
            namespace: Some(service.namespace.clone().into()),
            group_name: Some(service.group.clone().into()),
            service_name: Some(service.name.clone().into()),
            operation: Some("deregisterInstance".into()),
            instance: None,
        }))
        .await
    }

    async fn call_naming(&self, request: Request<'static>) -> Result<()> {
        let user = self.subject().cloned();
        let call = |session: Rc<Session>| async move {
            let Some(connection) = &session.connection else {
                return Err(Error::unsupported("endpoints can be registered over gRPC only"));
            };
            let body = connection.call(user, request).await;
            body.ok_or_else(|| Error::busy("the registration timed out; retry"))
        };
        let body = self.store().core().call(call).await??;
        if body.error_code == 0 {
            return Ok(());
        }
        let response: Value = serde_json::from_slice(&body.json.chunks().concat())
            .map_err(|error| Error::internal(format!("invalid naming response: {error}")))?;
        let message = response["message"].as_str().unwrap_or("the registration failed");
        Err(if body.error_code == 503 { Error::busy(message) } else { Error::invalid(message) })
    }
}
