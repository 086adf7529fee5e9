//! The routes of applications, of their starts since a config has changed, and of operators' edits.

use crate::change_routes::{open_session, require_reader};
use crate::config::keys::later_versions::{self, ItemState};
use crate::controllers::{RequestCaller, control};
use crate::timeline_routes::{permitted_service, reader_of};
use nacre_api::denial::missing_permission;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::CheckFuture;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::typed_reply::Json;
use nacre_api::http_api::typed_request::raw_name;
use nacre_control::applications::contents::ExpectedContent;
use nacre_control::applications::restarts::{self, Assumptions};
use nacre_control::applications::{dependencies, details, list};
use nacre_control::operator_edits::{self, Selection};
use nacre_messages::applications::{
    Application, ApplicationList, FoundApplications, RestartReport, ServiceDependencies,
};
use nacre_messages::operator_edits::OperatorEdits;
use nacre_messages::requests::{
    FindApplications, GetApplication, GetChangeRestarts, GetConfigRestarts, GetDependencies,
    ListApplications, ListOperatorEdits,
};
use nacre_messages::verdict::Verdict;
use nacre_node::jobs;
use nacre_proto::code::Code;
use nacre_runtime::executor::run_blocking;
use nacre_shards::auth::Action;
use nacre_shards::auth::resource::for_config_name;
use nacre_shards::config::change::{Change, ChangeState, EventKind};
use nacre_shards::key::{ConfigKey, ConfigName, DEFAULT_GROUP, PUBLIC};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_shards::validate::call::validated_key;

pub static OPERATIONS: &[Operation] = &[
    handler!(ListApplications => list_applications)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(GetApplication => get_application)
        .authenticated()
        .exceeds_target()
        .if_invalid(require_clients)
        .access(&[READ_CONSOLE]),
    handler!(FindApplications => find_applications)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(ListOperatorEdits => list_edits)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    naming!(GetDependencies => get_dependencies).exceeds_target().access(&[READ_CONSOLE]),
    config!(GetConfigRestarts => get_config_restarts).exceeds_target().access(&[READ_CONSOLE]),
    config!(GetChangeRestarts => get_change_restarts)
        .authenticated()
        .exceeds_target()
        .if_invalid(require_reader)
        .access(&[READ_CONSOLE]),
];

fn require_clients<'a>(api: &'a Api, input: &'a Input<'a>) -> CheckFuture<'a> {
    Box::pin(async move {
        let ListApplications { namespace_id } = input.parameters()?;
        permitted_namespace(&RequestCaller { api, input }, namespace_id.as_deref())?;
        Ok(())
    })
}

fn permitted_namespace(caller: &RequestCaller<'_>, id: Option<&str>) -> Result<String, CallError> {
    let namespace = id.unwrap_or(PUBLIC);
    caller.require_clients_in(namespace)?;
    Ok(namespace.to_owned())
}

async fn list_applications(
    api: &Api,
    input: &Input<'_>,
    request: ListApplications,
) -> Result<Json<ApplicationList>, CallError> {
    let caller = RequestCaller { api, input };
    let namespace = permitted_namespace(&caller, request.namespace_id.as_deref())?;

    let _permit = api.searches.acquire()?;
    let list = list::list(control(api), &caller, namespace).await?;
    Ok(run_blocking(move || Json::new(&list)).await)
}

async fn get_application(
    api: &Api,
    input: &Input<'_>,
    request: GetApplication,
) -> Result<Json<Application>, CallError> {
    let caller = RequestCaller { api, input };
    let namespace = permitted_namespace(&caller, request.namespace_id.as_deref())?;
    let name = request.name;

    let _permit = api.searches.acquire()?;
    let application =
        details::describe(control(api), &caller, &reader_of(api, input), namespace, name).await?;
    Ok(run_blocking(move || Json::new(&application)).await)
}

async fn find_applications(
    api: &Api,
    input: &Input<'_>,
    request: FindApplications,
) -> Result<Json<FoundApplications>, CallError> {
    let text = request.text;

    let _permit = api.searches.acquire()?;
    let found = list::find(control(api), &RequestCaller { api, input }, text).await?;
    Ok(run_blocking(move || Json::new(&found)).await)
}

/// Without a namespace, lists the edits in all.
async fn list_edits(
    api: &Api,
    input: &Input<'_>,
    request: ListOperatorEdits,
) -> Result<Json<OperatorEdits>, CallError> {
    let caller = RequestCaller { api, input };
    let selection = Selection {
        namespace: request.namespace_id.as_deref(),
        has_instance: &|_, _, _| true,
        has_config: &|_| true,
        has_idle_hosts: true,
    };

    let _permit = api.searches.acquire()?;
    let edits =
        operator_edits::list(control(api), &caller, &reader_of(api, input), selection).await?;
    Ok(run_blocking(move || Json::new(&edits)).await)
}

async fn get_dependencies(
    api: &Api,
    input: &Input<'_>,
    request: GetDependencies,
) -> Result<Json<ServiceDependencies>, CallError> {
    validated_key(&raw_name(&request.service), true)?;
    let service = permitted_service(api, input, &request.service, Action::Read)?.parts().into();

    let _permit = api.searches.acquire()?;
    let found =
        dependencies::of_service(control(api), &RequestCaller { api, input }, service).await?;
    Ok(run_blocking(move || Json::new(&found)).await)
}

async fn get_config_restarts(
    api: &Api,
    input: &Input<'_>,
    request: GetConfigRestarts,
) -> Result<Json<RestartReport>, CallError> {
    let namespace = request.namespace_id.as_deref().unwrap_or(PUBLIC);
    let group = request.group_name.as_deref().unwrap_or(DEFAULT_GROUP);
    let data_id = &request.data_id;
    let key = ConfigKey::new(ConfigName { namespace, group, data_id })?;
    if !api.is_allowed(input, Action::Read, &for_config_name(key.name())) {
        return Err(missing_permission(Action::Read, &for_config_name(key.name())));
    }

    let missing =
        || CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, "the config does not exist");
    let entry = api.tables.config_for_default_client(key.name());
    let formal = entry.as_ref().and_then(|it| it.formal.as_ref()).ok_or_else(missing)?;
    let since = formal.modified_ms;

    let expected = ExpectedContent { key, accepted: vec![Some(formal.md5)] };
    let report = report_restarts(api, input, vec![expected], since, Assumptions::default()).await?;
    Ok(run_blocking(move || Json::new(&report)).await)
}

async fn get_change_restarts(
    api: &Api,
    input: &Input<'_>,
    request: GetChangeRestarts,
) -> Result<Json<RestartReport>, CallError> {
    let session = open_session(api, input, &request.change.namespace, Action::Read).await?;
    let stored = session.get(request.change.id).await?;
    let change = &stored.change;
    let since = completion_time(change)
        .ok_or_else(|| CallError::invalid(format!("change {} is not completed", change.id)))?;

    let (tables, examined) = (api.tables.clone(), stored.clone());
    let examine = move || {
        let items = examined.change.items.iter();
        items.map(|it| later_versions::examine(&tables, &examined, it)).collect::<Result<_, _>>()
    };
    let (configs, states): (Vec<_>, Vec<_>) = jobs::run("review", examine).await??;

    let assumptions = Assumptions {
        ignores_unused: request.ignore_unused,
        ignores_reconnected: request.ignore_reconnected,
    };

    let mut report = report_restarts(api, input, configs, since, assumptions).await?;
    report.reverted_by = api.tables.changes().reverted_by(change);
    for (item, state) in change.items.iter().zip(&states) {
        report.overwritten_configs.extend((*state != ItemState::InEffect).then(|| item.label()));
    }

    let is_undone = report.reverted_by.is_some() || states.contains(&ItemState::Undone);
    if is_undone || !report.overwritten_configs.is_empty() {
        report.verdict = if is_undone { Verdict::No } else { report.verdict.max(Verdict::Unknown) };
        report.retry_after_ms = None;
    }
    Ok(run_blocking(move || Json::new(&report)).await)
}

/// Comments can displace the event of the completion. The next event is then the earliest bound.
fn completion_time(change: &Change) -> Option<u64> {
    let completion = change.events.iter().rfind(|it| it.kind == EventKind::Completed);
    let event = completion.or(change.events.get(1))?;
    (change.state == ChangeState::Completed).then_some(event.at_ms)
}

async fn report_restarts(
    api: &Api,
    input: &Input<'_>,
    configs: Vec<ExpectedContent>,
    since: u64,
    assumptions: Assumptions,
) -> Result<RestartReport, CallError> {
    let _permit = api.searches.acquire()?;
    restarts::report(control(api), &RequestCaller { api, input }, configs, since, assumptions).await
}
