//! The typed API's calls for staged config changes.

use super::access::Caller;
use super::config::{parse_key, to_batch_item};
use super::{RpcError, RpcResult, decode_request, decode_without_lists, require_field};
use crate::changes::{self, ChangeDraft, ChangeSession, is_item_stale, parse_action, parse_digest};
use nacre_auth::ext_authz::Protocol;
use nacre_node::jobs::Tenant;
use nacre_node::reactor::proposal;
use nacre_proto::standard::Message;
use nacre_proto::typed::config::{self as wire, Key, RolloutPlan, rollout_plan};
use nacre_proto::typed::{DraftElementCounts, has_more_fields_than};
use nacre_runtime::executor::for_each;
use nacre_shards::auth::Action;
use nacre_shards::config::change::plan::{Plan, ServiceName, Stage};
use nacre_shards::config::change::{Change, ChangeEvent, ChangeItem};
use nacre_shards::durable::changes::request::ChangeRef;
use nacre_shards::key::{ConfigKey, PUBLIC};
use nacre_shards::message::config::ConfigBatchRequest;
use nacre_transport::grpc::Status;
use std::pin::pin;

/// Far more than the fields of the largest valid draft and its writes.
const DRAFT_FIELDS_MAX: usize = 16_384;

async fn open_change_session<'a>(
    caller: &Caller<'a>,
    namespace: &'a str,
    action: Action,
) -> RpcResult<ChangeSession<'a>> {
    let api = caller.api;
    let session = ChangeSession {
        tables: &api.tables,
        shard_client: &api.shard_client,
        authenticator: &api.authenticator,
        read_barrier: api.read_barrier.as_ref(),
        plugins: &api.plugins,
        settings: &api.config_settings,
        metrics: &api.metrics,
        claims: caller.authenticate_operator().await?,
        client_ip: caller.peer.to_canonical(),
        protocol: Protocol::Grpc,
        namespace: Some(namespace.trim()).filter(|it| !it.is_empty()).unwrap_or(PUBLIC),
        cluster: proposal::cluster_number(api.cluster_id.get().map(|id| id.0)),
    };
    let session = session.authorize_namespace(action).await?;
    caller.wait_for_read_barrier().await.map(|()| session)
}

fn config_key(session: &ChangeSession<'_>, key: Option<Key>) -> RpcResult<ConfigKey> {
    let key = require_field("key", key)?;
    if !["", session.namespace].contains(&key.namespace.trim()) {
        return Err(RpcError::invalid("key.namespace", "a key is not in the change's namespace"));
    }
    parse_key(Some(Key { namespace: session.namespace.to_owned(), ..key }))
}

pub async fn save_change(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let size: DraftElementCounts = decode_without_lists(message)?;
    let session = open_change_session(caller, &size.namespace, Action::Write).await?;
    let plan_size = size.plan.as_ref().map(|plan| (plan.stages.len(), plan.services.len(), 0));
    session.check_limits(size.writes.len(), plan_size)?;
    // Conditions are strings, which cannot be counted without decoding them.
    if has_more_fields_than(message, DRAFT_FIELDS_MAX) {
        return Err(RpcError::invalid("plan", "the draft has too many fields"));
    }
    let wire::SaveChangeRequest { id, digest, comment, writes, plan, .. } =
        decode_without_lists(message)?;
    let mut items = Vec::new();
    for mut write in writes {
        let key = config_key(&session, write.key.take())?;
        items.push(to_batch_item(write, key.name()));
    }
    let (namespace, source) = (session.namespace.to_owned(), String::new());
    let draft = ChangeDraft {
        replaces: if id == 0 {
            None
        } else {
            Some(ChangeRef { id, digest: parse_digest(&digest)? })
        },
        comment,
        plan: plan.as_ref().map(parse_plan).transpose()?,
        needs_check: plan.is_some_and(|plan| plan.check),
        batch: ConfigBatchRequest { namespace, source, apply: None, dry_run: None, items },
    };
    let tenant = Tenant::new(session.user(), session.namespace);
    let stored = tenant.scope(pin!(session.save_draft(draft))).await?;
    Ok(wire::SaveChangeResponse { change: Some(to_detail_message(&session, &stored.change)) }
        .encode_to_vec())
}

pub async fn get_change(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let wire::GetChangeRequest { namespace, id, item } = decode_request(message)?;
    let session = open_change_session(caller, &namespace, Action::Read).await?;
    let stored = session.get(id).await?;
    let change = Some(to_detail_message(&session, &stored.change));
    let mut response = wire::GetChangeResponse { change, ..Default::default() };
    if item.is_some() {
        let key = config_key(&session, item)?;
        if !stored.change.configs().any(|name| name == key.name()) {
            return Err(RpcError::new(Status::NotFound, "the change has no such item"));
        }
        let linked = session.overridden_config(&stored.change, key.name()).await?;
        response.base_content = changes::replaced_content(&stored, key.name(), linked.as_deref())?
            .unwrap_or_default()
            .0;
        response.content =
            changes::published_content(&stored.batch, key.name())?.unwrap_or_default().0;
    }
    Ok(response.encode_to_vec())
}

pub async fn list(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let wire::ListChangesRequest { namespace, open_only } = decode_request(message)?;
    let (session, mut changes) =
        (open_change_session(caller, &namespace, Action::Read).await?, Vec::new());
    for_each(session.list(open_only).await, |it| {
        changes.push(to_summary_message(&session, &it.change))
    })
    .await;
    Ok(wire::ListChangesResponse { changes }.encode_to_vec())
}

pub async fn act_on_change(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let wire::ActOnChangeRequest { namespace, id, digest, comment, action } =
        decode_request(message)?;
    let action = parse_action(&action);
    let permission = action.as_ref().map_or(Action::Write, |it| changes::namespace_permission(*it));
    let session = open_change_session(caller, &namespace, permission).await?;
    let digest = (!digest.is_empty()).then(|| parse_digest(&digest)).transpose()?;
    let stored = session.apply_action(id, action?, (digest, None), &comment).await?;
    let change = stored.map(|stored| to_detail_message(&session, &stored.change));
    Ok(wire::ActOnChangeResponse { change }.encode_to_vec())
}

fn parse_plan(plan: &RolloutPlan) -> RpcResult<Plan> {
    let stages = plan.stages.iter().map(|it| Stage::new(it.clients, it.percent, it.bake_seconds));
    let stages = stages.collect::<Result<_, _>>().map_err(|it| RpcError::invalid("plan", it))?;
    let services = plan.services.iter().map(|it| ServiceName::new(&it.group, &it.name)).collect();
    Ok(Plan {
        stages,
        services,
        conditions: plan.conditions.clone(),
        replace_seconds: plan.replace_seconds,
    })
}

fn encode_plan(plan: &Plan, check: bool) -> RolloutPlan {
    let stage = |it: &Stage| {
        let (clients, percent) = it.size.clients_or_percent();
        let (clients, percent) = (clients.unwrap_or(0), percent.unwrap_or(0));
        rollout_plan::Stage { clients, percent, bake_seconds: it.bake_seconds }
    };
    let service = |ServiceName { group, name }| rollout_plan::Service { group, name };
    let services = plan.services.iter().cloned().map(service).collect();
    RolloutPlan {
        stages: plan.stages.iter().map(stage).collect(),
        services,
        conditions: plan.conditions.clone(),
        replace_seconds: plan.replace_seconds,
        check,
    }
}

fn to_summary_message(session: &ChangeSession<'_>, change: &Change) -> wire::Change {
    let changes = session.tables.changes();
    let review = changes.review(change);
    wire::Change {
        id: change.id,
        state: review.state_name().to_owned(),
        author: change.author.clone(),
        comment: change.comment.clone(),
        digest: hex::encode(change.digest),
        plan: change.plan.as_ref().map(|it| encode_plan(it, change.extras.check.is_some())),
        stage: change.progress.stage,
        approvers: change.approvals.iter().map(|it| it.approver.user.clone()).collect(),
        approvals_missing: review.approvals_missing(),
        actions: session.permitted_actions(change).into_iter().map(str::to_owned).collect(),
        reverts: change.reverts.unwrap_or(0),
        ..wire::Change::default()
    }
}

fn to_detail_message(session: &ChangeSession<'_>, change: &Change) -> wire::Change {
    let item = |item: &ChangeItem| wire::change::Item {
        key: Some(Key {
            namespace: change.namespace.clone(),
            group: item.group.clone(),
            data_id: item.data_id.clone(),
        }),
        base_md5: item.base.map(|md5| md5.to_hex()).unwrap_or_default(),
        md5: item.md5.map(|md5| md5.to_hex()).unwrap_or_default(),
        stale: is_item_stale(session.tables, change, item),
    };
    let event = |event: &ChangeEvent| wire::change::Event {
        unix_ms: event.at_ms,
        user: event.user.clone(),
        r#type: event.kind.name().to_owned(),
        stage: event.stage,
        reason: event.reason.name().to_owned(),
        text: event.text.clone(),
    };
    wire::Change {
        items: change.items.iter().map(item).collect(),
        events: change.events.iter().map(event).collect(),
        ..to_summary_message(session, change)
    }
}
