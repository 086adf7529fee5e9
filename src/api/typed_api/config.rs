//! The typed API's config calls: publish, get, remove, batch and watch.

use super::access::Caller;
use super::contents::plain_content;
use super::error::RpcError;
use super::updates::send_latest;
use super::{RpcResult, decode_request, require_field};
use nacre_node::audit;
use nacre_node::audit::action::{Action as AuditAction, ConfigAction, Object};
use nacre_node::jobs::Tenant;
use nacre_node::reactor::task_calls::{ClientHandle, EncodedMessage};
use nacre_node::telemetry::counter::Counter;
use nacre_proto::config::{ConfigPublishRequest, ConfigRemoveRequest};
use nacre_proto::standard::Message;
use nacre_proto::text::Pairs;
use nacre_proto::typed::config::{
    BatchWriteConfigsRequest, BatchWriteConfigsResponse, ConfigWrite, GetConfigRequest,
    GetConfigResponse, Key, PublishConfigRequest, PublishConfigResponse, RemoveConfigRequest,
    WatchConfigRequest, WatchConfigResponse,
};
use nacre_proto::typed::{BatchWriteCount, write_field_prefix};
use nacre_shards::auth::Action;
use nacre_shards::auth::resource::for_config;
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::answer::CommandReply as Decision;
use nacre_shards::key::{ConfigKey, ConfigName, DEFAULT_GROUP, PUBLIC};
use nacre_shards::limits::POLL_MS_MAX;
use nacre_shards::message;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{
    BatchAction, BatchItem, ConfigBatchRequest, Poll, PollItem, WriteSource,
};
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::message::waiter::Purpose;
use nacre_shards::validate;
use nacre_shards::validate::read::{ReadParams, ReadResult};
use nacre_transport::grpc::Status;
use std::pin::pin;

const GET_CONTENT_FIELD_NUMBER: u32 = 1;
const WATCH_CONTENT_FIELD_NUMBER: u32 = 2;

const STALE_SERVER_ERROR: &str = "this server cannot confirm that its config is newer than the client's; retry on another server";

/// Validates a config key and applies Nacos' default namespace and group.
pub(super) fn parse_key(key: Option<Key>) -> RpcResult<ConfigKey> {
    let Key { namespace, group, data_id } = require_field("key", key)?;
    if data_id.trim().is_empty() {
        return Err(RpcError::invalid("key.data_id", "key.data_id is required"));
    }
    let or_default = |text: &str, default: &str| match text.trim() {
        "" => default.to_owned(),
        text => text.to_owned(),
    };
    let (namespace, group) = (or_default(&namespace, PUBLIC), or_default(&group, DEFAULT_GROUP));
    let name = ConfigName { data_id: &data_id, group: &group, namespace: &namespace };
    ConfigKey::new(name).map_err(|error| RpcError::invalid("key", error.to_string()))
}

impl Caller<'_> {
    async fn authorize_write(&self, key: &ConfigKey) -> RpcResult<WriteSource> {
        let user = self.authorize(Action::Write, &for_config(key)).await?;
        let client_ip = self.peer.to_string().into();
        Ok(WriteSource { client_ip, user: user.into(), purpose: Purpose::TypedApi })
    }

    pub(super) async fn wait_for_read_barrier(&self) -> RpcResult<()> {
        match &self.api.read_barrier {
            Some(barrier) if barrier.is_active() => {
                Ok(barrier.wait().await.map_err(CallError::from)?)
            }
            _ => Ok(()),
        }
    }

    fn find_config(&self, key: &ConfigKey) -> RpcResult<ReadResult> {
        let ConfigName { data_id, group, namespace } = key.name();
        let params = ReadParams {
            parts: [Some(data_id), Some(group), Some(namespace)],
            tag: None,
            auto_tag: None,
            client_ip: &self.peer.to_string(),
        };
        Ok(validate::read::find_variant(&self.api.tables, &self.api.config_settings, &params)?)
    }
}

fn check_committed(reply: CallResult) -> RpcResult<()> {
    match reply {
        CallResult::Proposed(Ok(Decision::Done { .. })) => Ok(()),
        CallResult::Proposed(Ok(Decision::Rejected(rejection))) => {
            Err(validate::read::to_call_error(rejection).into())
        }
        CallResult::Proposed(Err(uncommitted)) => Err(CallError::from(uncommitted).into()),
        _ => Err(RpcError::new(Status::Internal, "internal error: unexpected response type")),
    }
}

pub async fn publish(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let request: PublishConfigRequest = super::decode_without_lists(message)?;
    let key = parse_key(request.key)?;
    let author = caller.authorize_write(&key).await?;
    let ConfigName { data_id, group, namespace } = key.name();
    let mut publish = ConfigPublishRequest {
        data_id: Some(data_id.to_owned().into()),
        group: Some(group.to_owned().into()),
        tenant: Some(namespace.to_owned().into()),
        content: Some(request.content.into()),
        cas_md5: Some(request.if_md5).filter(|md5| !md5.is_empty()).map(Into::into),
        addition: addition_map(request.r#type),
        content_md5: None,
    };
    let (api, tenant) = (caller.api, Tenant::new(&author.user, namespace));
    tenant.scope(pin!(api.plugins.prepare(&api.tables, &mut publish))).await?;
    let md5 = content_md5(&publish);
    let call = message::config::Call::Publish { request: Box::new(publish), source: author };
    check_committed(caller.api.call_shard(Call::Config(call)).await?)?;
    Ok(PublishConfigResponse { md5 }.encode_to_vec())
}

/// Returns the MD5 of the content that `request` publishes; empty for a removal.
fn content_md5(request: &ConfigPublishRequest<'_>) -> String {
    request.content_md5.map(|md5| Md5(md5).to_hex()).unwrap_or_default()
}

pub async fn remove(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let key = parse_key(decode_request::<RemoveConfigRequest>(message)?.key)?;
    let author = caller.authorize_write(&key).await?;
    let ConfigName { data_id, group, namespace } = key.name();
    let request = ConfigRemoveRequest {
        data_id: Some(data_id.to_owned().into()),
        group: Some(group.to_owned().into()),
        tenant: Some(namespace.to_owned().into()),
        tag: None,
    };
    let call = message::config::Call::Remove { request: Box::new(request), source: author };
    check_committed(caller.api.call_shard(Call::Config(call)).await?)?;
    Ok(Vec::new())
}

pub async fn write_batch(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let api = caller.api;
    let rejected = |error: CallError| match error.reason {
        ErrorKind::TooLarge => {
            api.metrics.inc(Counter::LimitConfigBatch);
            RpcError::invalid("writes", error.text)
        }
        _ => error.into(),
    };
    // Decoding as `BatchWriteCount` counts the batch's writes without allocating them.
    validate::batch::check_item_count(
        super::decode_without_lists::<BatchWriteCount>(message)?.writes.len(),
    )
    .map_err(rejected)?;
    let BatchWriteConfigsRequest { writes, validate_only } = super::decode_without_lists(message)?;
    let (mut items, mut first) = (Vec::new(), None);
    for write in writes {
        let key = parse_key(write.key.clone())?;
        let author = caller.authorize_write(&key).await?;
        let (namespace, _) = first.get_or_insert((key.name().namespace.to_owned(), author));
        if namespace != key.name().namespace {
            return Err(RpcError::invalid("writes", "all keys must have the same namespace"));
        }
        items.push(to_batch_item(write, key.name()));
    }
    let (namespace, author) = require_field("writes", first)?;
    let action = ConfigAction::BatchRequest { items: items.len(), is_dry_run: validate_only };
    audit::describe_change(AuditAction::Config(action), Object::Namespace(namespace.to_string()));
    let tenant = Tenant::new(&author.user, &namespace);
    let mut batch = ConfigBatchRequest {
        namespace,
        source: String::new(),
        apply: None,
        dry_run: validate_only.then(Default::default),
        items,
    };
    tenant.scope(pin!(api.plugins.prepare_batch(&api.tables, &mut batch))).await?;
    let md5s = batch.items.iter().map(|item| content_md5(&item.request)).collect();
    let call = message::config::Call::Batch { batch: Box::new(batch), source: author };
    match api.shard_client.call(Call::Config(call)).await {
        CallResult::Done => {}
        CallResult::Rejected(error) => return Err(rejected(error)),
        reply => check_committed(reply)?,
    }
    Ok(BatchWriteConfigsResponse { md5s }.encode_to_vec())
}

pub(super) fn to_batch_item(write: ConfigWrite, name: ConfigName<'_>) -> BatchItem {
    let mut addition = addition_map(write.r#type);
    if !write.comment.is_empty() {
        addition.0.push(("comment".into(), write.comment.into()));
    }

    let request = ConfigPublishRequest {
        data_id: Some(name.data_id.to_owned().into()),
        group: Some(name.group.to_owned().into()),
        tenant: Some(name.namespace.to_owned().into()),
        content: (!write.remove).then(|| write.content.into()),
        addition,
        ..Default::default()
    };
    let action = if write.remove { BatchAction::Delete } else { BatchAction::Publish };
    BatchItem { action, base_md5: write.base_md5, request, is_verbatim: false }
}

/// The type is the only attribute that the typed API sets.
fn addition_map(config_type: String) -> Pairs<'static> {
    let attributes = ConfigAttributes { config_type, ..ConfigAttributes::default() };
    attributes.non_blank().into_addition_map()
}

fn content_bytes(lookup: &ReadResult) -> usize {
    lookup.variant().map_or(0, |variant| variant.escaped.len())
}

/// Encodes a response and appends the config content as field number `field`, without copying it.
fn encode_with_content(
    response: &impl Message,
    field: u32,
    lookup: &ReadResult,
) -> RpcResult<EncodedMessage> {
    let (mut head, shared) = (response.encode_to_vec(), plain_content(lookup)?);
    if !shared.is_empty() {
        write_field_prefix(field, shared.len(), &mut head);
    }
    Ok(EncodedMessage { head, shared })
}

pub async fn get(
    caller: &Caller<'_>,
    message: &[u8],
    client: &ClientHandle,
) -> RpcResult<EncodedMessage> {
    let key = parse_key(decode_request::<GetConfigRequest>(message)?.key)?;
    caller.authorize(Action::Read, &for_config(&key)).await?;
    caller.wait_for_read_barrier().await?;
    let bytes = |lookup: &RpcResult<ReadResult>| lookup.as_ref().ok().map(content_bytes);
    let lookup = client.when_ready(|| caller.find_config(&key), bytes).await?;
    let absent = || RpcError::new(Status::NotFound, "there is no such configuration");
    let variant = lookup.variant().ok_or_else(absent)?;
    let response = GetConfigResponse {
        content: String::new(),
        r#type: variant.config_type().to_owned(),
        md5: variant.md5.to_hex(),
        modified_unix_ms: variant.modified_ms,
    };
    encode_with_content(&response, GET_CONTENT_FIELD_NUMBER, &lookup)
}

fn md5_of(lookup: &ReadResult) -> String {
    lookup.variant().map(|variant| variant.md5.to_hex()).unwrap_or_default()
}

/// Returns the encoded `WatchConfigResponse` and the MD5 of its content.
fn encode_watch_response(lookup: ReadResult) -> RpcResult<(EncodedMessage, String)> {
    let config_type = lookup.variant().map(|variant| variant.config_type());
    let response = WatchConfigResponse {
        absent: config_type.is_none(),
        content: String::new(),
        r#type: config_type.unwrap_or_default().to_owned(),
        md5: md5_of(&lookup),
    };
    Ok((encode_with_content(&response, WATCH_CONTENT_FIELD_NUMBER, &lookup)?, response.md5))
}

/// Returns whether the config differs from the client's copy, or changes within `hold_ms`. Like any
/// long poll, it reports no change while the client's copy may be newer than this node's.
async fn poll_for_change(
    caller: &Caller<'_>,
    key: &ConfigKey,
    md5: &str,
    hold_ms: Option<u32>,
) -> RpcResult<bool> {
    let watched = vec![PollItem { key: key.clone(), md5: md5.into(), with_tenant: true }];
    let poll =
        Poll { items: watched, client_ip: caller.peer.to_string().into(), tag: None, hold_ms };
    let call = Call::Config(message::config::Call::Poll(Box::new(poll)));
    let cancel = Call::Config(message::config::Call::CancelPoll);
    match caller.api.shard_client.call_cancellable(call, cancel).await {
        CallResult::Changed(changed) => Ok(!changed.is_empty()),
        CallResult::Rejected(error) => Err(error.into()),
        _ => Err(RpcError::new(Status::Internal, "internal error: unexpected response type")),
    }
}

pub async fn watch(
    caller: &Caller<'_>,
    message: &[u8],
    client: &ClientHandle,
) -> RpcResult<Vec<u8>> {
    let WatchConfigRequest { key, after_md5: mut client_md5, cached_md5 } =
        decode_request(message)?;
    let key = parse_key(key)?;
    caller.authorize(Action::Read, &for_config(&key)).await?;
    caller.wait_for_read_barrier().await?;
    let is_cached = || caller.find_config(&key).map(|lookup| md5_of(&lookup) == cached_md5);
    if !cached_md5.is_empty()
        && !is_cached()?
        && !poll_for_change(caller, &key, &cached_md5, None).await?
        && !is_cached()?
    {
        return Err(CallError::busy(STALE_SERVER_ERROR).into());
    }
    // A client that has no copy of the config gets an initial response even if it does not exist.
    let mut is_due = client_md5.is_empty();
    // The client's copy may be newer than this node's: send nothing until a poll finds it stale.
    let mut may_send = is_due;
    loop {
        let changed = || {
            let lookup = caller.find_config(&key)?;
            let bytes = content_bytes(&lookup);
            Ok((is_due || md5_of(&lookup) != client_md5).then_some((lookup, bytes)))
        };
        let sent = if may_send {
            send_latest(client, changed, encode_watch_response).await?
        } else {
            None
        };
        may_send = match sent {
            Some(md5) => {
                (client_md5, is_due) = (md5, false);
                true
            }
            None => poll_for_change(caller, &key, &client_md5, Some(POLL_MS_MAX)).await?,
        };
        // The permission may be revoked, or the token expire, during the watch.
        caller.authorize(Action::Read, &for_config(&key)).await?;
    }
}
