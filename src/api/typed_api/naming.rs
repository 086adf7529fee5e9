//! The typed API's handlers for services and their instances.

use super::access::Caller;
use super::deltas::DeltaPosition;
use super::error::RpcError;
use super::feeds::Feed;
use super::updates::send_latest;
use super::{RpcResult, TypedApi, decode_request, require_field};
use crate::changes::record_signal;
use crate::registration::{Registrant, depends_on_source};
use bytes::Bytes;
use futures_lite::future;
use nacre_node::reactor::task_calls::{ClientHandle, EncodedMessage};
use nacre_node::telemetry::counter::Counter;
use nacre_proto::naming::Instance as Described;
use nacre_proto::standard::Message;
use nacre_proto::text::Pairs;
use nacre_proto::typed::naming::{
    Instance, ListServicesRequest, ListServicesResponse, QueryInstancesRequest,
    RegisterInstanceRequest, RegisterInstanceResponse, Service, SubscribeRequest,
};
use nacre_runtime::executor::{lateness, sleep};
use nacre_shards::auth::Action;
use nacre_shards::auth::resource::for_service;
use nacre_shards::config::change::observation::SignalKind;
use nacre_shards::durable::answer::CommandReply as Decision;
use nacre_shards::message::call::{Call, ExistenceCheck, RawAddress, RawName};
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::host::{HEART_BEAT_INTERVAL, HEART_BEAT_TIMEOUT, IP_DELETE_TIMEOUT};
use nacre_shards::naming::view::{Filter, View};
use nacre_shards::presence::Departure;
use nacre_shards::problems::Client;
use nacre_shards::validate::call::validated_key;
use nacre_transport::grpc::Status;
use std::ops::RangeInclusive;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The default instance lease, equal to the heartbeat expiry of HTTP clients.
const LEASE_MS_DEFAULT: u32 = 30_000;
const LEASE_RANGE_MS: RangeInclusive<u32> = 1_000..=3_600_000;

const STALE_SERVER_ERROR: &str =
    "this server cannot confirm that its instance list is current; retry on another server";

const PAGE_SIZE_DEFAULT: u32 = 100;
const PAGE_SIZE_MAX: u32 = 1_000;

#[derive(Clone)]
struct InstanceRequest {
    name: RawName,
    instance: Instance,
    lease_ms: u32,
}

fn parse_name(service: Option<Service>) -> RpcResult<RawName> {
    let Service { namespace, group, name } = require_field("service", service)?;
    Ok(RawName { namespace, group, service: name })
}

impl InstanceRequest {
    async fn parse_and_authorize(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Self> {
        let request = Self::parse(message)?;
        caller.authorize_service(Action::Write, &request.name).await?;
        Ok(request)
    }

    fn parse(message: &[u8]) -> RpcResult<Self> {
        // Deregister, renew and hold requests are register requests without `lease_ms`.
        let request: RegisterInstanceRequest = decode_request(message)?;
        let name = parse_name(request.service)?;
        let instance = require_field("instance", request.instance)?;
        if instance.ip.trim().is_empty() {
            return Err(RpcError::invalid("instance.ip", "instance.ip is required"));
        }
        if !(1..=65_535).contains(&instance.port) {
            let text = "instance.port must be between 1 and 65535";
            return Err(RpcError::invalid("instance.port", text));
        }
        Ok(Self { name, instance, lease_ms: request.lease_ms })
    }

    /// The sender of the request; `None` if it does not matter.
    fn registrant<'a>(&self, caller: &Caller<'a>) -> Option<Registrant<'a>> {
        depends_on_source(&caller.api.tables, &self.instance.ip).then(|| Registrant {
            tables: &caller.api.tables,
            client: Client::at(caller.peer),
            now_ms: caller.api.epoch.unix_ms(),
        })
    }

    /// Like [`Self::into_register_call`], if the namespace accepts the caller's network.
    fn admit(self, caller: &Caller<'_>) -> RpcResult<(Call, u32)> {
        if let Some(registrant) = self.registrant(caller) {
            registrant.admit(&self.name, (&self.instance.ip, self.instance.port.into()))?;
        }
        self.into_register_call()
    }

    fn address(&self) -> RawAddress {
        let Instance { ip, port, cluster, .. } = &self.instance;
        RawAddress { ip: ip.clone(), port: i64::from(*port), cluster: cluster.clone() }
    }

    /// Returns the shard call that registers the instance, and the effective lease in milliseconds.
    fn into_register_call(self) -> RpcResult<(Call, u32)> {
        let instance = self.instance;
        let lease_ms = match self.lease_ms {
            _ if instance.persistent => 0,
            0 => LEASE_MS_DEFAULT,
            lease_ms if LEASE_RANGE_MS.contains(&lease_ms) => lease_ms,
            _ => {
                let (min, max) = (LEASE_RANGE_MS.start(), LEASE_RANGE_MS.end());
                let text = format!("lease_ms must be 0, or between {min} and {max}");
                return Err(RpcError::invalid("lease_ms", text));
            }
        };
        let pairs = instance.metadata.into_iter();
        let mut pairs: Vec<_> = pairs.map(|(key, value)| (key.into(), value.into())).collect();
        if ![0, LEASE_MS_DEFAULT].contains(&lease_ms) {
            // Store the lease in the metadata keys of HTTP clients, so that Nacos tools show it.
            let times = [
                (HEART_BEAT_INTERVAL, lease_ms / 6),
                (HEART_BEAT_TIMEOUT, lease_ms / 2),
                (IP_DELETE_TIMEOUT, lease_ms),
            ];
            pairs.retain(|(key, _): &(nacre_proto::text::Text<'_>, _)| {
                !times.iter().any(|(reserved, _)| **key == **reserved)
            });
            pairs.extend(times.map(|(key, ms)| (key.into(), ms.to_string().into())));
        }
        let described = Described {
            ip: Some(instance.ip.into()),
            port: i64::from(instance.port),
            weight: instance.weight.unwrap_or(1.0),
            healthy: instance.healthy.unwrap_or(true),
            enabled: instance.enabled.unwrap_or(true),
            ephemeral: !instance.persistent,
            cluster_name: Some(instance.cluster.into()),
            metadata: Pairs(pairs),
            ..Described::default()
        };
        Ok((Call::Register { name: self.name, instance: described }, lease_ms))
    }
}

/// Maps the reply of an instance write to a result. Persistent instances go through the Raft log.
fn check_write(reply: CallResult) -> RpcResult<()> {
    match reply {
        CallResult::Done | CallResult::Proposed(Ok(Decision::Done { .. })) => Ok(()),
        CallResult::Proposed(Ok(Decision::Rejected(rejection))) => {
            Err(CallError::new(ErrorKind::Invalid, rejection.code, rejection.text).into())
        }
        CallResult::Proposed(Err(uncommitted)) => Err(CallError::from(uncommitted).into()),
        other => Err(unexpected_reply(&other)),
    }
}

fn unexpected_reply(reply: &CallResult) -> RpcError {
    debug_assert!(false, "unexpected reply: {reply:?}");
    RpcError::new(Status::Internal, "internal error: unexpected response type")
}

pub enum ReplyEncoder {
    Registered { lease_ms: u32 },
    Listed,
}

impl ReplyEncoder {
    pub fn encode(&self, api: &TypedApi, reply: CallResult) -> RpcResult<EncodedMessage> {
        match (self, reply) {
            (_, CallResult::Rejected(rejection)) => Err(rejection.into()),
            (Self::Registered { lease_ms }, reply) => {
                check_write(reply)?;
                Ok(RegisterInstanceResponse { lease_ms: *lease_ms }.encode_to_vec().into())
            }
            (Self::Listed, CallResult::Instances { view, filter }) => {
                Ok(api.lists.get_or_encode(&view, &filter)?.into())
            }
            (Self::Listed, other) => Err(unexpected_reply(&other)),
        }
    }
}

pub fn parse_register_call(message: &[u8]) -> RpcResult<(Call, ReplyEncoder)> {
    let (call, lease_ms) = InstanceRequest::parse(message)?.into_register_call()?;
    Ok((call, ReplyEncoder::Registered { lease_ms }))
}

pub async fn register(caller: &Caller<'_>, message: &[u8]) -> RpcResult<EncodedMessage> {
    let (call, lease_ms) =
        InstanceRequest::parse_and_authorize(caller, message).await?.admit(caller)?;
    let reply = caller.api.call_shard(call).await?;
    ReplyEncoder::Registered { lease_ms }.encode(caller.api, reply)
}

pub async fn deregister(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let request = InstanceRequest::parse_and_authorize(caller, message).await?;
    let (address, ephemeral) = (request.address(), !request.instance.persistent);
    let ip = address.ip.clone();
    let call = Call::Deregister { name: request.name, address, ephemeral };
    check_write(caller.api.call_shard(call).await?)?;

    record_signal(&caller.api.tables, &caller.api.shard_client, SignalKind::Deregistered, &ip)
        .await;
    Ok(Vec::new())
}

pub async fn renew_lease(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let request = InstanceRequest::parse_and_authorize(caller, message).await?;
    match send_heartbeat(caller, &request).await? {
        true => Ok(Vec::new()),
        false => Err(RpcError::new(Status::NotFound, "no such instance: register it again")),
    }
}

/// Renews the instance's lease. Returns false if the instance is not registered.
async fn send_heartbeat(caller: &Caller<'_>, request: &InstanceRequest) -> RpcResult<bool> {
    if let Some(registrant) = request.registrant(caller) {
        registrant
            .on_heartbeat(&request.name, (&request.instance.ip, request.instance.port.into()));
    }

    let call =
        Call::Heartbeat { name: request.name.clone(), address: request.address(), instance: None };
    match caller.api.call_shard(call).await? {
        CallResult::Heartbeat { .. } => Ok(true),
        CallResult::UnknownInstance => Ok(false),
        other => Err(unexpected_reply(&other)),
    }
}

/// Keeps an instance registered as long as the stream is open.
pub async fn hold_instance(
    caller: &Caller<'_>,
    message: &[u8],
    client: &ClientHandle,
) -> RpcResult<Vec<u8>> {
    let request = InstanceRequest::parse_and_authorize(caller, message).await?;
    if request.instance.persistent {
        let text = "a persistent instance cannot be held by a stream: use RegisterInstance";
        return Err(RpcError::invalid("instance.persistent", text));
    }
    let (call, lease_ms) = request.clone().admit(caller)?;
    check_write(caller.api.call_shard(call).await?)?;
    let _held = DeregisterGuard { caller, request: &request };
    client.push(EncodedMessage::default()).await;
    loop {
        sleep(Duration::from_millis(u64::from(lease_ms / 6))).await;
        // The instance may have been removed while this process was paused, or by another client.
        if !send_heartbeat(caller, &request).await? {
            check_write(caller.api.call_shard(request.clone().admit(caller)?.0).await?)?;
        }
    }
}

/// Deregisters an instance when the stream that holds it has ended.
struct DeregisterGuard<'a> {
    caller: &'a Caller<'a>,
    request: &'a InstanceRequest,
}

impl Drop for DeregisterGuard<'_> {
    fn drop(&mut self) {
        let api = self.caller.api;
        // The client may be alive, and hold the instance on another node. If not, its lease ends.
        if !Departure::of_stream(api.is_stopping(), &lateness()).retains_instances() {
            let (name, address) = (self.request.name.clone(), self.request.address());
            drop(api.shard_client.call(Call::Deregister { name, address, ephemeral: true }));
        }
    }
}

fn subscription_filter(request: &SubscribeRequest) -> Filter {
    let clusters = Some(request.clusters.join(",").into());
    Filter { clusters, healthy_only: request.healthy_only }
}

pub fn parse_list_call(message: &[u8]) -> RpcResult<(Call, ReplyEncoder)> {
    let request: QueryInstancesRequest = decode_request(message)?;
    let name = parse_name(request.service)?;
    let clusters = request.clusters.join(",");
    let (needs, healthy_only) = (ExistenceCheck::Nothing, request.healthy_only);
    let call = Call::List { name, clusters, healthy_only, needs, poller: None };
    Ok((call, ReplyEncoder::Listed))
}

pub async fn query_instances(
    caller: &Caller<'_>,
    message: &[u8],
    client: &ClientHandle,
) -> RpcResult<EncodedMessage> {
    let (call, encoder) = parse_list_call(message)?;
    if let Call::List { name, .. } = &call {
        caller.authorize_service(Action::Read, name).await?;
    }
    // Apply backpressure. The response size is still unknown, so wait only for a stalled client.
    client.when_ready(|| (), |()| None).await;
    encoder.encode(caller.api, caller.api.call_shard(call).await?)
}

/// The next message for a subscriber: a delta, or else the full instance list.
struct SubscriberUpdate {
    view: Arc<View>,
    delta: Option<Bytes>,
    /// The view's position in the delta log, if the subscriber accepts deltas.
    position: Option<Rc<DeltaPosition>>,
}

pub async fn subscribe(
    caller: &Caller<'_>,
    message: &[u8],
    client: &ClientHandle,
) -> RpcResult<Vec<u8>> {
    Box::pin(wait_until_up_to_date(caller, message)).await?;
    let (feed, filter, mut after, accepts_deltas) = open_feed(caller, message)?;
    let mut subscriber = accepts_deltas.then(|| feed.delta_logs.subscribe(&filter));
    let mut position = None;
    // Shortly after this node starts, providers may not have re-registered yet. So do not send an
    // empty instance list to a client that already has a list.
    let has_list = after > 0;
    let is_withheld =
        |view: &View| has_list && view.is_empty() && !caller.api.redo_window.is_over();
    loop {
        // The permission may be revoked, or the token expire, during the subscription.
        caller.authorize(Action::Read, &for_service(feed.key())).await?;
        if let Some(empty) = Some(feed.next_view(after).await?).filter(|view| is_withheld(view)) {
            Box::pin(wait_for_instances(caller, &feed, empty)).await?;
        }
        let read = || {
            let Some(view) = feed.latest_view()?.filter(|view| !is_withheld(view)) else {
                return Ok(None);
            };
            let advanced = subscriber.as_mut().map(|it| it.advance(position.as_ref(), &view));
            let (position, delta) = advanced.unzip();
            let delta = delta.flatten();
            let bytes = delta.as_ref().map_or(view.json_len(), Bytes::len);
            Ok(Some((SubscriberUpdate { view, delta, position }, bytes)))
        };
        let encode = |SubscriberUpdate { view, delta, position }| {
            let is_full = delta.is_none();
            let message =
                delta.map_or_else(|| caller.api.lists.get_or_encode(&view, &filter), Ok)?;
            Ok((message.into(), (view.revision, position, is_full)))
        };
        if let Some((revision, next, is_full)) = send_latest(client, read, encode).await? {
            if is_full && position.is_some() {
                caller.api.metrics.inc(Counter::LimitDeltaLog);
            }
            (after, position) = (revision, next);
        }
    }
}

/// Parses a subscribe request, and returns (service feed, filter, `after_revision`, `deltas`).
fn open_feed(caller: &Caller<'_>, message: &[u8]) -> RpcResult<(Rc<Feed>, Filter, u64, bool)> {
    let request: SubscribeRequest = decode_request(message)?;
    let filter = subscription_filter(&request);
    let key = validated_key(&parse_name(request.service)?, true)?;
    let merges = !request.deltas && !request.require_current;
    let feed = caller.api.feeds.get_or_create_feed(key, merges).inspect_err(|_| {
        caller.api.metrics.inc(Counter::LimitSubscribedServices);
    })?;
    Ok((feed, filter, request.after_revision, request.deltas))
}

/// Implements `require_current`: waits until this node has applied all committed changes, unless
/// the service has only ephemeral instances, which do not depend on the Raft log.
async fn wait_until_up_to_date(caller: &Caller<'_>, message: &[u8]) -> RpcResult<()> {
    let Some(barrier) = &caller.api.read_barrier else { return Ok(()) };
    let request: SubscribeRequest = decode_request(message)?;
    if !request.require_current {
        return Ok(());
    }
    let name = parse_name(request.service)?;
    caller.authorize_service(Action::Read, &name).await?;
    let entry = caller.api.tables.services().get(&validated_key(&name, true)?);
    if entry.is_none_or(|entry| entry.instances.is_empty()) {
        let (clusters, needs) = (String::new(), ExistenceCheck::OwnOrEmpty);
        let call = Call::List { name, clusters, healthy_only: false, needs, poller: None };
        let reply = caller.api.call_shard(call).await?;
        if matches!(reply, CallResult::Instances { view, .. } if !view.is_empty()) {
            return Ok(());
        }
    }
    barrier.wait().await.map_err(|_| CallError::busy(STALE_SERVER_ERROR).into())
}

/// Waits until a service has instances again, or until the re-registration period ends.
async fn wait_for_instances(
    caller: &Caller<'_>,
    feed: &Feed,
    mut empty: Arc<View>,
) -> RpcResult<()> {
    let timeout = async {
        sleep(caller.api.redo_window.remaining()).await;
        None
    };
    let mut timeout = pin!(timeout);
    loop {
        let newer = async { Some(feed.next_view(empty.revision).await) };
        match future::or(newer, &mut timeout).await {
            Some(view) => empty = view?,
            None => return Ok(()),
        }
        if !empty.is_empty() {
            return Ok(());
        }
    }
}

pub async fn list_services(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let ListServicesRequest { namespace, group, page, page_size } = decode_request(message)?;
    if page_size > PAGE_SIZE_MAX {
        let text = format!("page_size must be at most {PAGE_SIZE_MAX}");
        return Err(RpcError::invalid("page_size", text));
    }
    let name = RawName { namespace, group, service: String::new() };
    let all = RawName { service: "all".to_owned(), ..name.clone() };
    let key = validated_key(&all, true)?;
    let resource = nacre_shards::auth::Resource::Item {
        namespace: key.namespace(),
        group: key.group(),
        kind: nacre_shards::auth::ResourceKind::Naming,
        name: "",
    };
    let user = caller.authorize(Action::Read, &resource).await?;
    let hidden =
        caller.api.tables.identities().load().hidden_items_by_user_name(&user, key.namespace());
    let page_size = if page_size == 0 { PAGE_SIZE_DEFAULT } else { page_size };
    let (page_no, page_size) = (i64::from(page.max(1)), i64::from(page_size));
    match caller.api.call_shard(Call::Names { name, page_no, page_size, hidden }).await? {
        CallResult::Names(page) => {
            let names = page.iter().map(|service| service.service().to_owned()).collect();
            let total = u32::try_from(page.count()).unwrap_or(u32::MAX);
            Ok(ListServicesResponse { names, total }.encode_to_vec())
        }
        other => Err(unexpected_reply(&other)),
    }
}
