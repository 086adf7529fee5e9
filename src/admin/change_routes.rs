//! The routes of config changes and approval policies (`docs/changes.md`).

mod attention;
mod checks;
mod json;
pub(crate) mod policies;
mod rollback;

use crate::config::batch::{parse_apply, parse_item};
use crate::controllers::{RequestCaller, control};
use nacre_api::changes::{self, ChangeDraft, ChangeSession, parse_action, parse_digest};
use nacre_api::denial::missing_permission;
use nacre_api::http_api::config::HandlerResult;
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::CheckFuture;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::typed_reply::{Encoded, Json};
use nacre_api::http_api::{Api, permissions};
use nacre_control::caller::Caller;
use nacre_control::processes::names::ApplicationNames;
use nacre_control::rollout::{conditions, messages, problems, survey};
use nacre_messages::changes::{self as message, ChangeClients, DraftRequest, ItemContents};
use nacre_messages::requests::{
    ApplyChangeAction, CheckDraft, CreateChange, DeletePolicy, EditChange, GetChange,
    GetChangeItem, ListChangeClients, ListChanges, ListPolicies, ListWaitingChanges,
    NamespaceParam, PreviewRollback, ReportCheck, SetPolicy, SubmitRollback,
};
use nacre_messages::to_json;
use nacre_node::audit;
use nacre_node::audit::action::{Action as AuditAction, ConfigAction, Object};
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
    config!(CreateChange => create_change)
        .authenticated()
        .content()
        .point(Point::ConfigPublish)
        .reads_configs()
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    config!(EditChange => edit_change)
        .authenticated()
        .content()
        .point(Point::ConfigPublish)
        .reads_configs()
        .if_invalid(require_writer)
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    config!(CheckDraft => check_draft)
        .authenticated()
        .content()
        .point(Point::ConfigPublish)
        .reads_configs()
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    config!(ListWaitingChanges => |api, input, _| attention::list(api, input).await)
        .authenticated()
        .reads_configs()
        .access(&[READ_ADMIN, READ_CONSOLE]),
    config!(GetChange => get_change)
        .authenticated()
        .reads_configs()
        .if_invalid(require_reader)
        .access(&[READ_ADMIN, READ_CONSOLE]),
    config!(ListChanges => list_changes)
        .authenticated()
        .reads_configs()
        .if_invalid(require_reader)
        .access(&[READ_ADMIN, READ_CONSOLE]),
    config!(GetChangeItem => get_change_item)
        .authenticated()
        .reads_configs()
        .if_invalid(require_reader)
        .access(&[READ_ADMIN, READ_CONSOLE]),
    config!(ListChangeClients => list_change_clients)
        .authenticated()
        .if_invalid(require_reader)
        .access(&[READ_ADMIN, READ_CONSOLE]),
    config!(ApplyChangeAction => apply_change_action)
        .authenticated()
        .if_invalid(require_writer)
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    config!(ReportCheck => checks::report)
        .authenticated()
        .body_limit(32 * 1024)
        .if_invalid(require_writer)
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    reader!(PreviewRollback => rollback::preview)
        .authenticated()
        .if_invalid(require_reader)
        .access(&[READ_ADMIN, READ_CONSOLE]),
    reader!(SubmitRollback => rollback::submit)
        .authenticated()
        .body_limit(128 * 1024)
        .point(Point::ConfigPublish)
        .if_invalid(require_writer)
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    config!(ListPolicies => policies::list_policies)
        .authenticated()
        .reads_configs()
        .access(&[READ_ADMIN, READ_CONSOLE]),
    config!(SetPolicy => policies::set_policy)
        .on("console/policies")
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
    config!(DeletePolicy => policies::delete_policy)
        .on("console/policies")
        .access(&[WRITE_ADMIN, WRITE_CONSOLE]),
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
    namespace: &'a NamespaceParam,
    action: Action,
) -> Result<ChangeSession<'a>, CallError> {
    new_session(api, input, namespace.id()).authorize_namespace(action).await
}

async fn require_namespace(api: &Api, input: &Input<'_>, action: Action) -> HandlerResult<()> {
    open_session(api, input, &input.parameters()?, action).await?;
    Ok(())
}

pub(crate) fn require_reader<'a>(api: &'a Api, input: &'a Input<'a>) -> CheckFuture<'a> {
    Box::pin(require_namespace(api, input, Action::Read))
}

fn require_writer<'a>(api: &'a Api, input: &'a Input<'a>) -> CheckFuture<'a> {
    Box::pin(require_namespace(api, input, Action::Write))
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

async fn create_change(
    api: &Api,
    input: &Input<'_>,
    request: CreateChange,
) -> Result<Json<message::Change>, CallError> {
    let session = open_session(api, input, &request.namespace, Action::Write).await?;
    let draft = parse_draft(&session, input, request.source)?;
    Ok(Json::new(&json::detail(&session, &session.save_draft(draft).await?.change)))
}

async fn edit_change(
    api: &Api,
    input: &Input<'_>,
    request: EditChange,
) -> Result<Json<message::Change>, CallError> {
    let session = open_session(api, input, &request.change.namespace, Action::Write).await?;
    let replaces =
        Some(ChangeRef { id: request.change.id, digest: parse_digest(&request.digest)? });
    let draft = ChangeDraft { replaces, ..parse_draft(&session, input, request.source)? };
    Ok(Json::new(&json::detail(&session, &session.save_draft(draft).await?.change)))
}

async fn check_draft(
    api: &Api,
    input: &Input<'_>,
    request: CheckDraft,
) -> Result<Json<message::Change>, CallError> {
    let session = open_session(api, input, &request.namespace, Action::Write).await?;
    let change = session.check_draft(parse_draft(&session, input, request.source)?).await?;
    let action = ConfigAction::BatchRequest { items: change.items.len(), is_dry_run: true };
    audit::describe_change(
        AuditAction::Config(action),
        Object::Namespace(session.namespace.to_owned()),
    );

    let mut checked = json::summary(&api.tables, &change, &[]);
    if change.plan.is_some() {
        checked.clients = Some(survey_clients(api, input, change, false).await?);
    }
    Ok(Json::new(&checked))
}

fn parse_draft(
    session: &ChangeSession<'_>,
    input: &Input<'_>,
    source: Option<String>,
) -> Result<ChangeDraft, CallError> {
    let size = input.json_body::<DraftSize>()?;
    let plan_size =
        size.plan.map(|plan| (plan.stages.len(), plan.services.len(), plan.conditions.len()));
    session.check_limits(size.items.len(), plan_size)?;
    let DraftRequest { items, comment, plan, apply } = input.json_body::<DraftRequest>()?;
    let batch = ConfigBatchRequest {
        namespace: session.namespace.to_owned(),
        source: source.unwrap_or_default(),
        apply: apply.map(parse_apply).transpose()?,
        dry_run: None,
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

async fn get_change(
    api: &Api,
    input: &Input<'_>,
    request: GetChange,
) -> Result<Json<message::Change>, CallError> {
    let session = open_session(api, input, &request.change.namespace, Action::Read).await?;
    Ok(Json::new(&json::detail(&session, &session.get(request.change.id).await?.change)))
}

async fn list_changes(
    api: &Api,
    input: &Input<'_>,
    request: ListChanges,
) -> Result<Encoded<Vec<message::Change>>, CallError> {
    let session = open_session(api, input, &request.namespace, Action::Read).await?;
    let kind = ResourceKind::Config;
    let granted =
        input.claims.as_ref().map(|it| api.tables.identities().load().permissions_of(&it.user));
    if granted.is_some_and(|it| !it.may_read_some(kind, session.namespace)) {
        return Err(missing_permission(Action::Read, &for_all(kind, session.namespace)));
    }

    let (all, mut rows) = (session.list(request.open).await, Vec::new());
    for_each(all, |stored| rows.push((session.permitted_actions(&stored.change), stored))).await;
    let tables = api.tables.clone();
    let list = Document::default().array(rows, move |(actions, stored)| {
        Some(to_json(&json::summary(&tables, &stored.change, &actions)))
    });
    list.in_success_envelope().into_reply(input.deadline).map(Encoded::new)
}

async fn get_change_item(
    api: &Api,
    input: &Input<'_>,
    request: GetChangeItem,
) -> Result<Json<ItemContents>, CallError> {
    let session = open_session(api, input, &request.change.namespace, Action::Read).await?;
    let (group, data_id) = (&*request.group_name, &*request.data_id);
    let stored = session.get(request.change.id).await?;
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
    request: ListChangeClients,
) -> Result<Json<ChangeClients>, CallError> {
    let session = open_session(api, input, &request.change.namespace, Action::Read).await?;
    let stored = session.get(request.change.id).await?;
    Ok(Json::new(&survey_clients(api, input, stored.change.clone(), request.problems).await?))
}

async fn survey_clients(
    api: &Api,
    input: &Input<'_>,
    change: Change,
    with_problems: bool,
) -> Result<ChangeClients, CallError> {
    let (observed, gate) = survey::observe(control(api), &change).await;
    memory::check_memory_for_rows(observed.clients.len())?;
    let has_preview = change.state == ChangeState::Draft && !change.conditions().is_empty();
    let (conditions, warnings) = match has_preview {
        true => conditions::preview(control(api), &change, &observed).await,
        false => Default::default(),
    };

    let mut problems = None;
    if change.progress.selection.is_some() && with_problems {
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
    request: ApplyChangeAction,
) -> Result<Json<Option<message::Change>>, CallError> {
    let action = parse_action(&request.action);
    let permission = action.as_ref().map_or(Action::Write, |it| changes::namespace_permission(*it));
    let session = open_session(api, input, &request.change.namespace, permission).await?;
    let digest = request.digest.as_deref().map(parse_digest).transpose()?;
    let comment = request.comment.unwrap_or_default();
    let stored =
        session.apply_action(request.change.id, action?, (digest, request.stage), &comment).await?;
    Ok(Json::new(&stored.map(|stored| json::detail(&session, &stored.change))))
}
