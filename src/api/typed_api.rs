//! The typed gRPC API (`proto/nacre`): services and configurations for clients that are generated
//! from a schema. It makes the same shard calls as the HTTP API, so both see the same state.
//!
//! Each call is a task on the core that holds the connection ([`task_calls`]). A request becomes a
//! shard call, its reply a message, and a rejection a gRPC status.
//!
//! [`task_calls`]: nacre_node::reactor::task_calls

mod access;
mod audit;
mod body_cache;
mod changes;
mod config;
mod contents;
mod deltas;
mod error;
mod events;
mod feeds;
mod lists;
mod lock;
mod naming;
mod reader;
mod updates;

use crate::registration::depends_on_source;
use access::{Caller, StreamGrant};
pub(crate) use contents::plain_content;
pub use error::RpcError;
pub use feeds::ServiceFeeds;
use futures_lite::future;
pub use lists::ListCache;
use nacre_auth::{Authenticator, Scope};
use nacre_node::audit::{is_enabled as is_audited, scope};
use nacre_node::grpc_api::is_service_enabled;
use nacre_node::hooks::PluginSettings;
use nacre_node::rate_limit::{Point, RateLimits};
use nacre_node::reactor::read_barrier::ReadBarrier;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::reactor::task_calls::{
    CallOutput, ClientHandle, EncodedMessage, ReplyHandle, TaskCall, TaskCallHandler,
};
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::health::{Readiness, ReadinessState};
use nacre_node::telemetry::metrics;
use nacre_proto::request::ELEMENTS_MAX;
use nacre_proto::standard::Message;
use nacre_proto::typed::has_more_fields_than;
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::ReregistrationPeriod;
use nacre_runtime::executor::sleep;
use nacre_runtime::heap;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::config::table::Tables;
use nacre_shards::limits::REJECTION_DELAY_MS;
use nacre_shards::message;
use nacre_shards::message::result;
use nacre_transport::grpc::{CallKind, Method, Status};
pub use reader::StreamAccess;
use std::future::Future;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The id of the first method; the others follow in the order of `METHODS`.
pub const FIRST_METHOD_ID: u8 = nacre_node::reactor::FIRST_TASK_METHOD;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Op {
    Register,
    Deregister,
    Renew,
    Hold,
    Query,
    List,
    Subscribe,
    Publish,
    Get,
    Remove,
    Batch,
    Watch,
    SaveChange,
    GetChange,
    ListChanges,
    ActOnChange,
    Events,
    AcquireLock,
    RenewLock,
    ReleaseLock,
    GetLock,
}

impl Op {
    fn reads_service_state(self) -> bool {
        match self {
            Op::Query | Op::List | Op::Subscribe => true,
            Op::Register | Op::Deregister | Op::Renew | Op::Hold | Op::Events => false,
            Op::Publish | Op::Get | Op::Remove | Op::Batch | Op::Watch => false,
            Op::SaveChange | Op::GetChange | Op::ListChanges | Op::ActOnChange => false,
            Op::AcquireLock | Op::RenewLock | Op::ReleaseLock | Op::GetLock => false,
        }
    }

    /// The call's rate limit category (Nacos' "point"): that of the equivalent Nacos request.
    fn rate_limit_point(self) -> Option<Point> {
        Some(match self {
            Op::Register | Op::Deregister | Op::Hold => {
                Point::RemoteNamingInstanceRegisterDeregister
            }
            Op::Renew | Op::Events => return None,
            Op::AcquireLock | Op::RenewLock | Op::ReleaseLock | Op::GetLock => return None,
            Op::Query => Point::RemoteNamingServiceQuery,
            Op::List => Point::RemoteNamingServiceListQuery,
            Op::Subscribe => Point::RemoteNamingServiceSubscribeUnSubscribe,
            Op::Publish | Op::Batch | Op::SaveChange => Point::ConfigPublish,
            Op::GetChange | Op::ListChanges | Op::ActOnChange => return None,
            Op::Get => Point::ConfigQuery,
            Op::Remove => Point::ConfigRemove,
            Op::Watch => Point::ConfigListen,
        })
    }
}

const METHODS: &[(&str, Op, CallKind)] = &[
    ("/nacre.naming.v1.NamingService/RegisterInstance", Op::Register, CallKind::Unary),
    ("/nacre.naming.v1.NamingService/DeregisterInstance", Op::Deregister, CallKind::Unary),
    ("/nacre.naming.v1.NamingService/RenewLease", Op::Renew, CallKind::Unary),
    ("/nacre.naming.v1.NamingService/HoldInstance", Op::Hold, CallKind::Bidi),
    ("/nacre.naming.v1.NamingService/QueryInstances", Op::Query, CallKind::Unary),
    ("/nacre.naming.v1.NamingService/ListServices", Op::List, CallKind::Unary),
    ("/nacre.naming.v1.NamingService/Subscribe", Op::Subscribe, CallKind::Bidi),
    ("/nacre.config.v1.ConfigService/PublishConfig", Op::Publish, CallKind::Unary),
    ("/nacre.config.v1.ConfigService/GetConfig", Op::Get, CallKind::Unary),
    ("/nacre.config.v1.ConfigService/RemoveConfig", Op::Remove, CallKind::Unary),
    ("/nacre.config.v1.ConfigService/BatchWriteConfigs", Op::Batch, CallKind::Unary),
    ("/nacre.config.v1.ConfigService/WatchConfig", Op::Watch, CallKind::Bidi),
    ("/nacre.config.v1.ConfigService/SaveChange", Op::SaveChange, CallKind::Unary),
    ("/nacre.config.v1.ConfigService/GetChange", Op::GetChange, CallKind::Unary),
    ("/nacre.config.v1.ConfigService/ListChanges", Op::ListChanges, CallKind::Unary),
    ("/nacre.config.v1.ConfigService/ActOnChange", Op::ActOnChange, CallKind::Unary),
    ("/nacre.events.v1.EventService/WatchEvents", Op::Events, CallKind::Bidi),
    ("/nacre.lock.v1.LockService/AcquireLock", Op::AcquireLock, CallKind::Unary),
    ("/nacre.lock.v1.LockService/RenewLock", Op::RenewLock, CallKind::Unary),
    ("/nacre.lock.v1.LockService/ReleaseLock", Op::ReleaseLock, CallKind::Unary),
    ("/nacre.lock.v1.LockService/GetLock", Op::GetLock, CallKind::Unary),
];

pub fn method_paths() -> impl Iterator<Item = &'static str> {
    METHODS.iter().map(|(path, ..)| *path)
}

pub struct TypedApi {
    pub shard_client: ShardClient,
    pub authenticator: Authenticator,
    pub tables: Arc<Tables>,
    pub config_settings: ConfigSettings,
    pub plugins: Arc<PluginSettings>,
    pub limits: Arc<RateLimits>,
    pub readiness: Readiness,
    /// The barrier for linearizable reads; `None` on a standalone node.
    pub read_barrier: Option<ReadBarrier>,
    pub lists: ListCache,
    pub feeds: Rc<ServiceFeeds>,
    pub metrics: metrics::CoreMetricsHandle,
    pub epoch: Epoch,
    pub redo_window: ReregistrationPeriod,
    pub cores: u16,
    /// Set once the replicated log is open.
    pub cluster_id: Arc<std::sync::OnceLock<nacre_reconcile::ClusterId>>,
}

type RpcResult<T> = Result<T, RpcError>;

impl TaskCallHandler for TypedApi {
    fn method(&self, path: &[u8]) -> Option<Method> {
        let at = METHODS.iter().position(|(method_path, ..)| method_path.as_bytes() == path)?;
        let (path, _, kind) = METHODS[at];
        let mode = self.tables.modules().local();
        is_service_enabled(mode, &path[1..])
            .then_some(Method { id: FIRST_METHOD_ID + at as u8, kind })
    }

    fn handle_inline(
        self: Rc<Self>,
        method: Method,
        message: &[u8],
        reply: ReplyHandle,
    ) -> Option<ReplyHandle> {
        let op = METHODS[usize::from(method.id - FIRST_METHOD_ID)].1;
        let is_limited = || op.rate_limit_point().is_some_and(|point| self.limits.has_rule(point));
        let is_inline = matches!(op, Op::Query | Op::Register) && !is_large_request(message);
        if !is_inline || self.is_auth_enabled() || is_limited() || self.check_ready(op).is_err() {
            return Some(reply);
        }
        let prepared = match op {
            Op::Query => naming::parse_list_call(message),
            _ => naming::parse_register_call(message),
        };
        match prepared {
            // Only a task knows the caller, whom the audit log names and the networks must admit.
            Ok((message::call::Call::Register { instance, .. }, _))
                if !instance.ephemeral && is_audited()
                    || depends_on_source(
                        &self.tables,
                        instance.ip.as_deref().unwrap_or_default(),
                    ) =>
            {
                return Some(reply);
            }
            Ok((call, encoder)) => {
                let api = Rc::clone(&self);
                let then = move |result| reply.end(to_response(encoder.encode(&api, result)));
                self.shard_client.call_with_callback(call, then);
            }
            Err(error) => reply.end(to_response::<EncodedMessage>(Err(error))),
        }
        None
    }

    fn handle(self: Rc<Self>, call: TaskCall) -> Pin<Box<dyn Future<Output = ()>>> {
        let (api, op) = (self, METHODS[usize::from(call.method.id - FIRST_METHOD_ID)].1);
        // A future is as large as its largest branch, so each stream type gets a separate future.
        match op {
            // The server ends a stream only with an error; otherwise the client ends it.
            Op::Hold => Box::pin(serve_call(api, op, call, naming::hold_instance)),
            Op::Subscribe => Box::pin(serve_call(api, op, call, naming::subscribe)),
            Op::Watch => Box::pin(serve_call(api, op, call, config::watch)),
            Op::Events => Box::pin(serve_call(api, op, call, events::watch_events)),
            _ => Box::pin(serve_call(api, op, call, async move |caller, message, client| {
                handle_unary(op, caller, message, client).await
            })),
        }
    }
}

/// Completes a call with `handler`'s result. An `async fn` would store the call twice.
#[allow(clippy::manual_async_fn, reason = "see above")]
fn serve_call<M: Into<EncodedMessage>>(
    api: Rc<TypedApi>,
    op: Op,
    call: TaskCall,
    handler: impl AsyncFnOnce(&Caller<'_>, &[u8], &ClientHandle) -> RpcResult<M>,
) -> impl Future<Output = ()> {
    async move {
        // Close the inbox, because every method takes exactly one request message.
        drop(call.inbox);
        let now_ms = || api.epoch.unix_ms();
        if let Some(Err(exceeded)) =
            op.rate_limit_point().map(|point| api.limits.check(point, now_ms))
        {
            sleep(Duration::from_millis(REJECTION_DELAY_MS.into())).await;
            let (status, text) = (Status::ResourceExhausted, exceeded.to_string());
            return call.client.end(CallOutput::Fail { status, text, details: Vec::new() });
        }
        if let Err(error) = api.check_ready(op) {
            return call.client.end(to_response::<EncodedMessage>(Err(error)));
        }
        let is_stream = call.method.kind == CallKind::Bidi;
        let grant = (is_stream && api.authenticator.is_enabled_for(Scope::Clients))
            .then(Box::<StreamGrant>::default);
        let grant = grant.as_deref();
        let caller = Caller { api: &api, metadata: &call.metadata, peer: call.peer, grant };
        let audited = audit::start_audit_record(op, call.peer);
        if is_large_request(&call.message) {
            let mut check = Box::pin(check_large_request(op, &caller, &call.message));
            if let Err(error) = scope(audited.clone(), check.as_mut()).await {
                let denied = Err::<EncodedMessage, _>(error);
                audited.inspect(|audited| audit::finish_audit_record(audited, &denied));
                return call.client.end(to_response(denied));
            }
        }
        // Poll the revocation check first, so that a revoked stream sends nothing more.
        let handler =
            future::or(caller.until_revoked(), handler(&caller, &call.message, &call.client));
        let result = scope(audited.clone(), pin!(handler)).await;
        audited.inspect(|audited| audit::finish_audit_record(audited, &result));
        call.client.end(to_response(result));
    }
}

fn is_large_request(message: &[u8]) -> bool {
    message.len() > heap::UNCHECKED_BYTES
}

/// Authenticates a large request and limits its number of fields before it is decoded. Requests
/// with config content have no field limit, because the content might be miscounted as fields.
async fn check_large_request(op: Op, caller: &Caller<'_>, message: &[u8]) -> RpcResult<()> {
    caller.authenticate().await?;
    if matches!(op, Op::Publish | Op::Batch | Op::SaveChange)
        || !has_more_fields_than(message, ELEMENTS_MAX)
    {
        return Ok(());
    }
    caller.api.metrics.inc(Counter::LimitRequestElements);
    Err(RpcError::invalid("", format!("the request has more than {ELEMENTS_MAX} elements")))
}

fn to_response<M: Into<EncodedMessage>>(result: RpcResult<M>) -> CallOutput {
    match result {
        Ok(message) => CallOutput::Reply(message.into()),
        Err(RpcError { status, text, details }) => CallOutput::Fail { status, text, details },
    }
}

async fn handle_unary(
    op: Op,
    caller: &Caller<'_>,
    message: &[u8],
    client: &ClientHandle,
) -> RpcResult<EncodedMessage> {
    match op {
        Op::Register => naming::register(caller, message).await,
        Op::Deregister => naming::deregister(caller, message).await.map(EncodedMessage::from),
        Op::Renew => naming::renew_lease(caller, message).await.map(EncodedMessage::from),
        Op::Query => naming::query_instances(caller, message, client).await,
        Op::List => naming::list_services(caller, message).await.map(EncodedMessage::from),
        Op::Publish => config::publish(caller, message).await.map(EncodedMessage::from),
        Op::Get => config::get(caller, message, client).await,
        Op::Remove => config::remove(caller, message).await.map(EncodedMessage::from),
        Op::Batch => Box::pin(config::write_batch(caller, message)).await.map(EncodedMessage::from),
        Op::SaveChange => {
            Box::pin(changes::save_change(caller, message)).await.map(EncodedMessage::from)
        }
        Op::GetChange => {
            Box::pin(changes::get_change(caller, message)).await.map(EncodedMessage::from)
        }
        Op::ListChanges => Box::pin(changes::list(caller, message)).await.map(EncodedMessage::from),
        Op::ActOnChange => {
            Box::pin(changes::act_on_change(caller, message)).await.map(EncodedMessage::from)
        }
        Op::AcquireLock => lock::acquire(caller, message).await.map(EncodedMessage::from),
        Op::RenewLock => lock::renew(caller, message).await.map(EncodedMessage::from),
        Op::ReleaseLock => lock::release(caller, message).await.map(EncodedMessage::from),
        Op::GetLock => lock::get(caller, message).await.map(EncodedMessage::from),
        Op::Hold | Op::Subscribe | Op::Watch | Op::Events => unreachable!("they are streams"),
    }
}

impl TypedApi {
    async fn call_shard(&self, call: message::call::Call) -> RpcResult<result::CallResult> {
        match self.shard_client.call(call).await {
            result::CallResult::Rejected(rejection) => Err(rejection.into()),
            reply => Ok(reply),
        }
    }

    fn check_ready(&self, op: Op) -> RpcResult<()> {
        if op.reads_service_state() { Ok(self.readiness.check_can_serve()?) } else { Ok(()) }
    }

    fn is_auth_enabled(&self) -> bool {
        self.authenticator.is_enabled_for(Scope::Clients)
            || self.authenticator.ext_authz().is_some()
    }

    fn is_stopping(&self) -> bool {
        self.readiness.state() == ReadinessState::Stopping
    }
}

/// Decodes a request after reserving memory for the worst case: each element of a repeated field
/// may take two bytes on the wire but 24 in memory.
pub fn decode_request<M: Message + Default>(message: &[u8]) -> RpcResult<M> {
    const DECODED_SIZE_FACTOR: usize = 24;
    let bytes = if is_large_request(message) { message.len() * DECODED_SIZE_FACTOR } else { 0 };
    let _reservation = heap::reserve_for_parsing(bytes)
        .map_err(|error| RpcError::new(Status::ResourceExhausted, error.to_string()))?;
    decode_without_lists(message)
}

fn decode_without_lists<M: Message + Default>(message: &[u8]) -> RpcResult<M> {
    M::decode(message).map_err(|error| RpcError::invalid("", format!("malformed: {error}")))
}

fn require_field<T>(field: &str, value: Option<T>) -> RpcResult<T> {
    value.ok_or_else(|| RpcError::invalid(field, format!("{field} is required")))
}
