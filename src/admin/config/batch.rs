//! Atomic batch writes of configs, and the baselines (last applied versions) that they record.

use super::history;
use nacre_api::denial::explain_denial;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::config::{
    HandlerError, HandlerResult, NameParams, check_committed, success_response, write_source,
};
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::{Api, permissions};
use nacre_messages::changes::{ApplyLogEntry, ItemAction, ItemRequest};
use nacre_messages::requests::{ApplyBatch, GetBaselines};
use nacre_node::audit;
use nacre_node::audit::action::{Action as AuditAction, ConfigAction, Object};
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::code::Code;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::budget::usage::Amount;
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::applies;
use nacre_shards::durable::query::{StateQuery, StateReply};
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{self, BatchAction, BatchItem, ConfigBatchRequest};
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::check::Params;
use nacre_shards::validate;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

/// Above any quota, and far below an overflow.
const EARLIER_BYTES_MAX: u64 = 1 << 50;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Body")]
struct BatchBody<T> {
    items: Vec<T>,
    apply: Option<ApplyLogEntry>,
}

pub fn parse_apply(entry: ApplyLogEntry) -> Result<applies::ApplyLogEntry<String>, CallError> {
    let digest = Md5::parse(&entry.digest).ok_or_else(|| {
        CallError::invalid("invalid digest: expected 32 lower-case hexadecimal digits")
    })?;
    Ok(applies::ApplyLogEntry {
        number: entry.after,
        group: entry.group,
        digest,
        revision: entry.revision,
    })
}

/// Replaces all attributes of an item. It omits those that are `None`.
pub fn with_attributes(
    item: ItemRequest,
    attributes: ConfigAttributes<Option<&str>>,
) -> ItemRequest {
    let ConfigAttributes {
        config_type,
        encrypted_data_key,
        app_name,
        tags,
        description,
        usage,
        effect,
        schema,
    } = attributes.map(|value| value.map(str::to_owned));
    ItemRequest {
        r#type: config_type,
        app_name,
        config_tags: tags,
        desc: description,
        r#use: usage,
        effect,
        schema,
        encrypted_data_key,
        ..item
    }
}

pub fn parse_item(item: ItemRequest, namespace: &str) -> BatchItem {
    let parts =
        NameParams { data_id: &item.data_id, group: &item.group_name, tenant: Some(namespace) };
    let mut request = parts.into_publish_request(item.content);

    let attributes = ConfigAttributes {
        config_type: item.r#type,
        encrypted_data_key: item.encrypted_data_key,
        app_name: item.app_name,
        tags: item.config_tags,
        description: item.desc,
        usage: item.r#use,
        effect: item.effect,
        schema: item.schema,
    };
    request.addition = attributes.into_addition_map();
    if let Some(comment) = item.comment {
        request.addition.0.push(("comment".into(), comment.into()));
    }

    let action = match item.action {
        ItemAction::Publish => BatchAction::Publish,
        ItemAction::Delete => BatchAction::Delete,
        ItemAction::Keep => BatchAction::Keep,
        ItemAction::Claim => BatchAction::Claim,
    };
    BatchItem {
        action,
        base_md5: item.base_md5,
        request,
        is_verbatim: item.verbatim.unwrap_or(false),
    }
}

pub(super) async fn apply_batch(
    api: &Api,
    input: &Input<'_>,
    request: ApplyBatch,
) -> HandlerResult {
    let result = submit_batch(api, input, request).await;
    if matches!(&result, Err(HandlerError::Rejected(error)) if error.reason == ErrorKind::TooLarge)
    {
        api.metrics.inc(Counter::LimitConfigBatch);
    }
    result
}

async fn submit_batch(api: &Api, input: &Input<'_>, request: ApplyBatch) -> HandlerResult {
    let (namespace, dry_run) = (request.namespace.id(), request.dry_run);
    if input.body.is_empty() {
        // A denial precedes the rejection of the body, as on other routes.
        authorize_config_write(api, input, [namespace, "", ""]).await?;
    }
    // Check the number of items before allocating them.
    validate::batch::check_item_count(input.json_body::<BatchBody<IgnoredAny>>()?.items.len())?;
    let BatchBody { items, apply } = input.json_body::<BatchBody<ItemRequest>>()?;
    for item in &items {
        authorize_config_write(api, input, [namespace, &item.group_name, &item.data_id]).await?;
    }
    let action = ConfigAction::BatchRequest { items: items.len(), is_dry_run: dry_run };
    audit::describe_change(AuditAction::Config(action), Object::Namespace(namespace.to_string()));
    let earlier = Amount {
        configs: request.earlier_configs.unwrap_or(0).max(0).into(),
        stored_bytes: request.earlier_bytes.unwrap_or(0).min(EARLIER_BYTES_MAX) as i64,
        ..Amount::default()
    };
    let batch = ConfigBatchRequest {
        namespace: namespace.to_owned(),
        source: request.source.clone().unwrap_or_default(),
        apply: apply.map(parse_apply).transpose()?,
        dry_run: dry_run.then_some(earlier),
        items: items.into_iter().map(|item| parse_item(item, namespace)).collect(),
    };
    send_batch(api, input, batch).await?;
    Ok(success_response(input.version))
}

/// The caller has checked the permissions.
pub(super) async fn send_batch(
    api: &Api,
    input: &Input<'_>,
    mut batch: ConfigBatchRequest,
) -> Result<(), CallError> {
    api.info.plugins.prepare_batch(&api.tables, &mut batch).await?;
    let call = config::Call::Batch { batch: Box::new(batch), source: write_source(input) };
    match api.call_shard(Call::Config(call)).await? {
        CallResult::Done => Ok(()),
        reply => check_committed(reply).map_err(|error| match error.code {
            Code::ResourceConflict => CallError { reason: ErrorKind::Conflict, ..error },
            _ => error,
        }),
    }
}

async fn authorize_config_write(
    api: &Api,
    input: &Input<'_>,
    [namespace, group, name]: [&str; 3],
) -> Result<(), HandlerError> {
    let resource = Resource::Item { namespace, group, kind: ResourceKind::Config, name };
    let claims = input.claims.as_deref();
    let allowed: Result<(), Denial> = async {
        claims.map_or(Ok(()), |claims| {
            api.authenticator.check_permission(&claims.user, Action::Write, &resource)
        })?;
        api.authenticator
            .check_policy(claims, (Action::Write, &resource), permissions::origin(input))
            .await
    }
    .await;
    allowed.map_err(|denial| {
        if let Some(request) = audit::current() {
            request.set_authorization(&write_source(input).user, &resource, Some(denial));
        }
        let rejection = explain_denial(denial, Action::Write, &resource);
        let text = format!("failed to write {group:.128}/{name:.256}: {}", rejection.text);
        CallError::new(rejection.reason, rejection.code, text).into()
    })
}

/// Returns the baselines (last applied versions) of a namespace's readable configs and the apply
/// log of one source. If the store does not support baselines, returns the reason.
pub(super) async fn get_baselines(
    api: &Api,
    input: &Input<'_>,
    request: GetBaselines,
) -> HandlerResult {
    let (namespace, group) = (request.namespace_id.trim(), request.group_name.as_deref());
    api.validate_name_params(&Params { namespace: Some(namespace), group, ..Params::default() })?;
    let query = StateQuery::Baselines { namespace: namespace.into() };
    let StateReply::Baselines(all) = history::query_state(api, query).await? else {
        return Err(unexpected_reply().into());
    };
    let unsupported = all.is_none().then_some("database");
    let (all, reader) = (all.unwrap_or_default(), ReadAccess::new(api, input));
    let mut readable = Vec::new();
    for_each(all.baselines.iter(), |(key, baselines)| {
        if reader.may_read_config(key) {
            readable.extend((0..baselines.len()).map(|at| (key.clone(), baselines.clone(), at)));
        }
    })
    .await;
    let log = all
        .applies
        .get(request.source.as_deref().unwrap_or_default())
        .into_iter()
        .flat_map(|log| log.iter());
    let applies = log.filter(|apply| apply.overlaps(group.unwrap_or_default())).map(|apply| {
        let applies::ApplyLogEntry { number, group, digest, revision } = apply;
        json!({ "number": number, "group": group, "digest": digest.to_hex(), "revision": revision })
    });
    let (unsupported, applies) = (json!(unsupported), applies.collect::<Value>());
    let head = format!(r#"{{"unsupported":{unsupported},"applies":{applies},"items":"#);
    let document = Document::default().raw(head).array(readable, move |(key, baselines, at)| {
        Some(json!({
            "groupName": key.name().group,
            "dataId": key.name().data_id,
            "source": &*baselines[at].source,
            "md5": baselines[at].md5.to_hex(),
            "owner": baselines[at].is_owner,
        }))
    });
    Ok(document.raw("}").in_success_envelope().into_reply(input.deadline)?)
}
