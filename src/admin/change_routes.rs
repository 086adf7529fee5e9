//! The routes of config changes and approval policies (`docs/changes.md`).

mod attention;
mod checks;
mod json;
mod policies;
mod rollback;

use crate::config::batch::{namespace, parse_apply, parse_item};
use crate::controllers::{RequestCaller, control};
use nacre_api::changes::{self, ChangeDraft, ChangeSession, parse_action, parse_digest};
use nacre_api::denial::missing_permission;
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::typed_reply::{Encoded, Json};
use nacre_api::http_api::{Api, permissions};
use nacre_control::caller::Caller;
use nacre_control::processes::names::ApplicationNames;
use nacre_control::rollout::{conditions, messages, problems, survey};
use nacre_messages::changes::{
    self as message, ChangeClients, CheckRequest, DraftRequest, ItemContents,
};
use nacre_messages::policies::PolicyRequest;
use nacre_messages::rollback::RollbackRequest;
use nacre_messages::to_json;
use nacre_node::reactor::proposal;
use nacre_node::{jobs, memory};
use nacre_proto::code::Code;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::resource::for_all;
use nacre_shards::auth::{Action, ResourceKind};
use nacre_shards::config::change::{Change, ChangeState};
use nacre_shards::durable::changes::request::ChangeRef;
use nacre_shards::message::config::ConfigBatchRequest;
use nacre_shards::message::result::{CallError, ErrorKind};
use serde::Deserialize;
use serde::de::IgnoredAny;

pub static OPERATIONS: &[Operation] = &[
    config!(|api, input| save_draft(api, input, false).await)
        .accepts::<DraftRequest>()
        .authenticated()
        .content()
        .point(Point::ConfigPublish)
        .reads_configs()
        .takes(&["{} namespaceId source"])
        .route(Post, "/v3/admin/cs/change", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/change", WRITE_CONSOLE),
    config!(|api, input| save_draft(api, input, true).await)
        .accepts::<DraftRequest>()
        .authenticated()
        .content()
        .point(Point::ConfigPublish)
        .reads_configs()
        .takes(&["{} namespaceId id!:i digest! source"])
        .route(Put, "/v3/admin/cs/change", WRITE_ADMIN)
        .route(Put, "/v3/console/cs/change", WRITE_CONSOLE),
    config!(check_draft)
        .accepts::<DraftRequest>()
        .authenticated()
        .content()
        .point(Point::ConfigPublish)
        .reads_configs()
        .takes(&["{} namespaceId source"])
        .route(Post, "/v3/admin/cs/change/check", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/change/check", WRITE_CONSOLE),
    config!(attention::list)
        .authenticated()
        .reads_configs()
        .route(Get, "/v3/admin/cs/change/attention", READ_ADMIN)
        .route(Get, "/v3/console/cs/change/attention", READ_CONSOLE),
    config!(get_change)
        .authenticated()
        .reads_configs()
        .takes(&["namespaceId id!:i"])
        .route(Get, "/v3/admin/cs/change", READ_ADMIN)
        .route(Get, "/v3/console/cs/change", READ_CONSOLE),
    config!(list_changes)
        .authenticated()
        .reads_configs()
        .takes(&["namespaceId open:b"])
        .route(Get, "/v3/admin/cs/change/list", READ_ADMIN)
        .route(Get, "/v3/console/cs/change/list", READ_CONSOLE),
    config!(get_change_item)
        .authenticated()
        .reads_configs()
        .takes(&["namespaceId id!:i groupName! dataId!"])
        .route(Get, "/v3/admin/cs/change/item", READ_ADMIN)
        .route(Get, "/v3/console/cs/change/item", READ_CONSOLE),
    config!(list_change_clients)
        .authenticated()
        .takes(&["namespaceId id!:i problems:b"])
        .route(Get, "/v3/admin/cs/change/clients", READ_ADMIN)
        .route(Get, "/v3/console/cs/change/clients", READ_CONSOLE),
    config!(apply_change_action)
        .authenticated()
        .takes(&["namespaceId id!:i action! digest stage:i comment"])
        .route(Post, "/v3/admin/cs/change/action", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/change/action", WRITE_CONSOLE),
    config!(checks::report)
        .accepts::<CheckRequest>()
        .authenticated()
        .body_limit(32 * 1024)
        .takes(&["{} namespaceId id!:i"])
        .route(Post, "/v3/admin/cs/change/runner", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/change/runner", WRITE_CONSOLE),
    reader!(rollback::preview)
        .authenticated()
        .takes(&["namespaceId since!:i groupName user from"])
        .route(Get, "/v3/admin/cs/change/rollback", READ_ADMIN)
        .route(Get, "/v3/console/cs/change/rollback", READ_CONSOLE),
    reader!(rollback::submit)
        .accepts::<RollbackRequest>()
        .authenticated()
        .body_limit(128 * 1024)
        .point(Point::ConfigPublish)
        .takes(&["{} namespaceId since!:i user"])
        .route(Post, "/v3/admin/cs/change/rollback", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/change/rollback", WRITE_CONSOLE),
    config!(policies::list_policies)
        .authenticated()
        .reads_configs()
        .takes(&["namespaceId"])
        .route(Get, "/v3/admin/cs/policy/list", READ_ADMIN)
        .route(Get, "/v3/console/cs/policy/list", READ_CONSOLE),
    config!(policies::set_policy)
        .accepts::<PolicyRequest>()
        .on("console/policies")
        .takes(&["{} namespaceId"])
        .route(Put, "/v3/admin/cs/policy", WRITE_ADMIN)
        .route(Put, "/v3/console/cs/policy", WRITE_CONSOLE),
    config!(policies::delete_policy)
        .on("console/policies")
        .takes(&["namespaceId name!"])
        .route(Delete, "/v3/admin/cs/policy", WRITE_ADMIN)
        .route(Delete, "/v3/console/cs/policy", WRITE_CONSOLE),
];

/// Counts the elements of a draft without allocating them.
#[derive(Deserialize)]
struct DraftSize {
    items: Vec<IgnoredAny>,
    plan: Option<PlanSize>,
}

#[derive(Deserialize)]
struct PlanSize {
    stages: Vec<IgnoredAny>,
    #[serde(default)]
    services: Vec<IgnoredAny>,
    #[serde(default)]
    conditions: Vec<IgnoredAny>,
}

pub(crate) async fn open_session<'a>(
    api: &'a Api,
    input: &'a Input<'_>,
    action: Action,
) -> Result<ChangeSession<'a>, CallError> {
    new_session(api, input, namespace(input)).authorize_namespace(action).await
}

/// The caller must still authorize the namespace.
fn new_session<'a>(api: &'a Api, input: &Input<'_>, namespace: &'a str) -> ChangeSession<'a> {
    let (client_ip, protocol) = permissions::origin(input);
    ChangeSession {
        tables: &api.tables,
        shard_client: &api.shard_client,
        authenticator: &api.authenticator,
        read_barrier: api.read_barrier.as_ref(),
        plugins: &api.info.plugins,
        settings: &api.info.config,
        metrics: &api.metrics,
        claims: input.claims.clone(),
        client_ip,
        protocol,
        namespace,
        cluster: proposal::cluster_number(api.info.cluster_id.get().map(|id| id.0)),
    }
}

pub(crate) fn change_id_param(input: &Input<'_>) -> Result<u64, CallError> {
    let id = input.required("id")?.trim().parse();
    id.map_err(|_| CallError::invalid("invalid id: expected the number of a change"))
}

async fn save_draft(
    api: &Api,
    input: &Input<'_>,
    is_edit: bool,
) -> Result<Json<message::Change>, CallError> {
    let session = open_session(api, input, Action::Write).await?;
    let replaces = match is_edit {
        true => Some(ChangeRef {
            id: change_id_param(input)?,
            digest: parse_digest(input.required("digest")?)?,
        }),
        false => None,
    };
    let draft = ChangeDraft { replaces, ..parse_draft(&session, input)? };
    Ok(Json::new(&json::detail(&session, &session.save_draft(draft).await?.change)))
}

async fn check_draft(api: &Api, input: &Input<'_>) -> Result<Json<message::Change>, CallError> {
    let session = open_session(api, input, Action::Write).await?;
    let change = session.check_draft(parse_draft(&session, input)?).await?;

    let mut checked = json::summary(&api.tables, &change, &[]);
    if change.plan.is_some() {
        checked.clients = Some(survey_clients(api, input, change).await?);
    }
    Ok(Json::new(&checked))
}

fn parse_draft(session: &ChangeSession<'_>, input: &Input<'_>) -> Result<ChangeDraft, CallError> {
    let size = input.json_body::<DraftSize>()?;
    let plan_size =
        size.plan.map(|plan| (plan.stages.len(), plan.services.len(), plan.conditions.len()));
    session.check_limits(size.items.len(), plan_size)?;
    let DraftRequest { items, comment, plan, apply } = input.json_body::<DraftRequest>()?;
    let batch = ConfigBatchRequest {
        namespace: session.namespace.to_owned(),
        source: input.string("source"),
        apply: apply.map(parse_apply).transpose()?,
        dry_run: false,
        items: items.into_iter().map(|item| parse_item(item, session.namespace)).collect(),
    };
    let needs_check = plan.as_ref().is_some_and(|plan| plan.check);
    let plan = plan.map(json::parse_plan).transpose().map_err(CallError::invalid)?;
    Ok(ChangeDraft {
        replaces: None,
        comment: comment.unwrap_or_default(),
        plan,
        needs_check,
        batch,
    })
}

async fn get_change(api: &Api, input: &Input<'_>) -> Result<Json<message::Change>, CallError> {
    let session = open_session(api, input, Action::Read).await?;
    Ok(Json::new(&json::detail(&session, &session.get(change_id_param(input)?).await?.change)))
}

async fn list_changes(
    api: &Api,
    input: &Input<'_>,
) -> Result<Encoded<Vec<message::Change>>, CallError> {
    let session = open_session(api, input, Action::Read).await?;
    let kind = ResourceKind::Config;
    let granted =
        input.claims.as_ref().map(|it| api.tables.identities().load().permissions_of(&it.user));
    if granted.is_some_and(|it| !it.may_read_some(kind, session.namespace)) {
        return Err(missing_permission(Action::Read, &for_all(kind, session.namespace)));
    }

    let (all, mut rows) = (session.list(input.flag("open")? == Some(true)).await, Vec::new());
    for_each(all, |stored| rows.push((session.permitted_actions(&stored.change), stored))).await;
    let tables = api.tables.clone();
    let list = Document::default().array(rows, move |(actions, stored)| {
        Some(to_json(&json::summary(&tables, &stored.change, &actions)))
    });
    list.in_success_envelope().into_reply(input.deadline).map(Encoded::new)
}

async fn get_change_item(api: &Api, input: &Input<'_>) -> Result<Json<ItemContents>, CallError> {
    let session = open_session(api, input, Action::Read).await?;
    let (group, data_id) = (input.required("groupName")?, input.required("dataId")?);
    let stored = session.get(change_id_param(input)?).await?;
    let name = stored.change.configs().find(|name| (name.group, name.data_id) == (group, data_id));
    let name = name.ok_or_else(|| {
        CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, "the change has no such item")
    })?;
    let linked = session.overridden_config(&stored.change, name).await?;
    let before = changes::replaced_content(&stored, name, linked.as_deref())?;
    let after = changes::published_content(&stored.batch, name)?;
    let bytes = before.iter().chain(&after).map(|(content, _)| content.len()).sum();
    let item = ItemContents {
        digest: hex::encode(stored.change.digest),
        before: before.map(json::item_version),
        after: after.map(json::item_version),
    };
    Ok(Json::new(&item).with_held_bytes(bytes))
}

async fn list_change_clients(
    api: &Api,
    input: &Input<'_>,
) -> Result<Json<ChangeClients>, CallError> {
    let stored = open_session(api, input, Action::Read).await?.get(change_id_param(input)?).await?;
    Ok(Json::new(&survey_clients(api, input, stored.change.clone()).await?))
}

async fn survey_clients(
    api: &Api,
    input: &Input<'_>,
    change: Change,
) -> Result<ChangeClients, CallError> {
    let (observed, gate) = survey::observe(control(api), &change).await;
    memory::check_memory_for_rows(observed.clients.len())?;
    let has_preview = change.state == ChangeState::Draft && !change.conditions().is_empty();
    let (conditions, warnings) = match has_preview {
        true => conditions::preview(control(api), &change, &observed).await,
        false => Default::default(),
    };

    let mut problems = None;
    if change.progress.selection.is_some() && input.flag("problems")? == Some(true) {
        let caller = &RequestCaller { api, input };
        problems = Some(problems::list_new(control(api), caller, &change, &observed).await?);
    }

    let namespace = change.namespace.clone();
    let data_ids = change.items.iter().map(|it| it.data_id.clone()).collect();
    let mut clients = jobs::run("review", move || json::clients(&change, &observed, gate)).await?;
    clients.warnings.extend(warnings.iter().map(messages::finding));

    if problems.is_some() {
        let caller = RequestCaller { api, input };
        let names = ApplicationNames::in_namespace(
            control(api),
            &|it| caller.may_see_clients_of(it),
            &namespace,
        )
        .await;
        for row in &mut clients.rows {
            row.names = names.of_listeners(&row.ip, &data_ids);
        }
    }
    Ok(ChangeClients { conditions, problems, ..clients })
}

async fn apply_change_action(
    api: &Api,
    input: &Input<'_>,
) -> Result<Json<Option<message::Change>>, CallError> {
    let action = input.required("action").and_then(parse_action);
    let permission = action.as_ref().map_or(Action::Write, |it| changes::namespace_permission(*it));
    let session = open_session(api, input, permission).await?;
    let digest = input.get("digest").map(parse_digest).transpose()?;
    let stage = input.get("stage").map(|stage| stage.trim().parse()).transpose();
    let stage = stage.map_err(|_| CallError::invalid("invalid stage: expected a number"))?;
    let stored = session
        .apply_action(change_id_param(input)?, action?, (digest, stage), &input.string("comment"))
        .await?;
    Ok(Json::new(&stored.map(|stored| json::detail(&session, &stored.change))))
}
