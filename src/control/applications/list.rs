//! The applications of a namespace.

use super::status::Evidence;
use super::stopped::{stopped_applications, visible_outages};
use crate::caller::Caller;
use crate::context::Context;
use crate::processes::fleet::ConfigId;
use crate::processes::grouping::Process;
use crate::processes::naming::Origin;
use crate::processes::survey::{survey_by_name, survey_namespaces};
use crate::processes::view::{Usage, View};
use crate::timeline::outages::state::OutageState;
use nacre_messages::applications::{
    ApplicationList, ApplicationSummary, FoundApplication, FoundApplications, NameSource,
    ProcessCoverage, UnattributedClients,
};
use nacre_node::jobs;
use nacre_shards::application::is_dubbo_interface;
use nacre_shards::config::table::Tables;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::message::call::CaseSensitivity;
use nacre_shards::message::result::CallError;
use nacre_shards::problems::names::is_probed_config;
use std::collections::{BTreeMap, BTreeSet};

/// The most rows of each list in a response.
pub(super) const ROWS_MAX: usize = 5_000;

/// The component of the jobs that build the responses.
pub(super) const JOB: &str = "applications";

pub(super) type Member<'a> = (&'a Process, Usage);

pub(super) async fn load_view(
    cx: &Context,
    caller: &dyn Caller,
    namespaces: BTreeSet<String>,
) -> Result<View, CallError> {
    let survey = Box::pin(survey_namespaces(cx, namespaces)).await?;
    Ok(View::new(survey, &|it| caller.may_see_clients_of(it)).await)
}

/// The processes that use something visible in the namespace.
pub(super) fn members<'a>(view: &'a View, namespace: &'a str) -> impl Iterator<Item = Member<'a>> {
    let all = view.survey.processes.iter().map(move |it| (it, view.usage(it, namespace)));
    all.filter(|(_, usage)| !usage.is_empty())
}

pub(super) fn limit<T>(mut rows: Vec<T>, coverage: &mut ProcessCoverage) -> Vec<T> {
    coverage.truncated |= rows.len() > ROWS_MAX;
    rows.truncate(ROWS_MAX);
    rows
}

/// Whether `client` is the name, an address or a connection of a process that the caller may see.
pub async fn has_client(
    cx: &Context,
    caller: &dyn Caller,
    namespaces: BTreeSet<String>,
    client: String,
) -> Result<bool, CallError> {
    let view = load_view(cx, caller, namespaces.clone()).await?;

    let search = move || {
        let is_named = |process: &Process| {
            view.name(process).is_some_and(|(name, _)| name == client)
                || process.address == client
                || process.source.is_some_and(|it| it.to_string() == client)
                || view.clients(process).any(|it| it.id == client)
        };
        let mut named = view.survey.processes.iter().filter(|it| is_named(it));
        named.any(|process| namespaces.iter().any(|it| !view.usage(process, it).is_empty()))
    };
    Ok(jobs::run(JOB, search).await?)
}

/// Lists the applications that use a service or config whose clients the caller may see, and those
/// that have stopped while a service of theirs is needed. The worst status is first.
pub async fn list(
    cx: &Context,
    caller: &dyn Caller,
    namespace: String,
) -> Result<ApplicationList, CallError> {
    let view = load_view(cx, caller, [namespace.clone()].into()).await?;
    let evidence = Box::pin(Evidence::load(cx, caller, view, namespace)).await?;
    let tables = cx.tables.clone();

    let build = move || {
        let view = evidence.view();
        let mut applications =
            BTreeMap::from_iter(evidence.stopped.keys().map(|it| (&**it, Vec::new())));
        for (process, usage) in members(view, &evidence.namespace) {
            if let Some((name, _)) = view.name(process) {
                applications.entry(name).or_default().push((process, usage));
            }
        }

        let summaries =
            applications.iter().map(|(name, it)| summarize(&evidence, &tables, name, it));
        let mut rows = Vec::from_iter(summaries);
        rows.sort_by_key(|it| it.status);

        let mut coverage = evidence.coverage.clone();
        ApplicationList {
            rows: limit(rows, &mut coverage),
            unattributed: limit(unattributed(view, &evidence.namespace), &mut coverage),
            coverage,
        }
    };
    Ok(jobs::run(JOB, build).await?)
}

/// Finds the applications of all namespaces whose names contain a text, ignoring case.
pub async fn find(
    cx: &Context,
    caller: &dyn Caller,
    text: String,
) -> Result<FoundApplications, CallError> {
    let view = load_view_by_name(cx, caller, &text).await?;
    let outages = cx.state::<OutageState>().table();
    let down = visible_outages(caller, &outages, None).await;
    let tables = cx.tables.clone();

    let search = move || {
        let mut found = BTreeSet::new();
        for (name, services) in stopped_applications(&view, &tables, &outages, down) {
            // An interface is found as a service.
            if !is_dubbo_interface(&name) && CaseSensitivity::Insensitive.contains(&name, &text) {
                found.extend(services.into_iter().map(|it| (name.clone(), it.namespace)));
            }
        }
        for (name, process) in with_name_part(&view, &text) {
            let namespaces = view.namespaces(process).into_iter();
            found.extend(namespaces.map(|it| (name.to_owned(), it.to_owned())));
        }

        let rows =
            found.into_iter().map(|(name, namespace_id)| FoundApplication { name, namespace_id });
        let mut coverage = view.survey.coverage.clone();
        FoundApplications { rows: limit(rows.collect(), &mut coverage), coverage }
    };
    Ok(jobs::run(JOB, search).await?)
}

/// Returns the IDs of the connections that report no name, but belong to an application whose name
/// contains a text.
pub async fn find_connections(
    cx: &Context,
    caller: &dyn Caller,
    text: String,
) -> Result<BTreeSet<String>, CallError> {
    let view = load_view_by_name(cx, caller, &text).await?;

    let search = move || {
        let clients = with_name_part(&view, &text).flat_map(|(_, process)| view.clients(process));
        let unnamed = clients.filter(|it| it.connected_ms.is_some() && it.reported_name.is_none());
        unnamed.take(ROWS_MAX).map(|it| it.id.clone()).collect()
    };
    Ok(jobs::run(JOB, search).await?)
}

async fn load_view_by_name(
    cx: &Context,
    caller: &dyn Caller,
    text: &str,
) -> Result<View, CallError> {
    let survey = Box::pin(survey_by_name(cx, text)).await?;
    Ok(View::new(survey, &|it| caller.may_see_clients_of(it)).await)
}

fn with_name_part<'a>(
    view: &'a View,
    text: &'a str,
) -> impl Iterator<Item = (&'a str, &'a Process)> {
    view.survey.processes.iter().filter_map(move |process| {
        let (name, origin) = view.name(process)?;
        let is_match =
            origin != Origin::Address && CaseSensitivity::Insensitive.contains(name, text);
        is_match.then_some((name, process))
    })
}

/// An application without processes is named after its service.
pub(super) fn name_source(view: &View, members: &[Member<'_>]) -> NameSource {
    let origins = members.iter().filter_map(|(process, _)| Some(view.name(process)?.1));
    origins.min().map_or(NameSource::Service, Origin::to_source)
}

/// Whether a config is worth a row: it exists, or the application itself has asked for it.
pub(super) fn is_relevant(view: &View, tables: &Tables, id: ConfigId) -> bool {
    let config = view.config(id);
    !is_probed_config(&config.group, &config.name)
        || tables.modify_time(config_name(config.parts())).is_some()
}

fn summarize(
    evidence: &Evidence,
    tables: &Tables,
    name: &str,
    members: &[Member<'_>],
) -> ApplicationSummary {
    let view = evidence.view();
    let mut sdks = BTreeSet::new();
    let mut instances = BTreeMap::new();
    for (process, usage) in members {
        for client in view.clients(process) {
            sdks.extend(Some(&client.sdk).filter(|it| !it.is_empty()));
            for (address, services) in &client.instances {
                let visible = services.iter().filter(|(id, _)| usage.registers.contains(id));
                instances.extend(visible.map(|(id, is_available)| ((*id, address), *is_available)));
            }
        }
    }

    let configs = BTreeSet::from_iter(members.iter().flat_map(|(_, usage)| &usage.listens));
    let (status, causes) = evidence.assess_application(name, members);
    ApplicationSummary {
        name: name.to_owned(),
        name_source: name_source(view, members),
        processes: members.iter().map(|(process, _)| process.count).sum(),
        sdks: sdks.into_iter().cloned().collect(),
        instances: instances.len(),
        available_instances: instances.values().filter(|it| **it).count(),
        configs: configs.into_iter().filter(|id| is_relevant(view, tables, **id)).count(),
        calls: evidence.calls(members).len(),
        status,
        causes,
    }
}

pub(super) fn unattributed(view: &View, namespace: &str) -> Vec<UnattributedClients> {
    let mut counts = BTreeMap::<_, usize>::new();
    for process in view.survey.processes.iter().filter(|it| it.name().is_none()) {
        if !view.usage(process, namespace).is_empty() {
            let names =
                BTreeSet::from_iter(process.names.iter().map(|it| view.restrict(process, it).0));
            *counts.entry((&process.address, names)).or_default() += process.clients.len();
        }
    }

    let rows = counts.into_iter().map(|((address, names), connections)| UnattributedClients {
        address: address.clone(),
        connections,
        candidates: names.into_iter().map(str::to_owned).collect(),
    });
    rows.collect()
}
