//! Everything about one application.

use super::dependencies::{callers, namespaces_of, used_service, used_services, with_links};
use super::list::{JOB, Member, is_relevant, limit, load_view, name_source, unattributed};
use super::starts::count_starts;
use super::status::Evidence;
use crate::caller::Caller;
use crate::context::Context;
use crate::operator_edits::{self, Selection};
use crate::problems;
use crate::processes::fleet::ConfigId;
use crate::processes::view::View;
use crate::timeline::queries::fetch_recent;
use crate::timeline::reader::Reader;
use nacre_messages::applications::{
    Application, ApplicationConfig, ApplicationProcess, StartCounts,
};
use nacre_messages::operator_edits::OperatorEdits;
use nacre_messages::problems::ClientProblem;
use nacre_node::jobs;
use nacre_proto::code::Code;
use nacre_shards::config::table::Tables;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_timeline::record::format_address;
use nacre_types::ResourceName;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The period of the recent events.
const EVENTS_MS: u64 = 86_400_000;

struct Subject {
    evidence: Evidence,
    tables: Arc<Tables>,
    name: String,
}

/// Describes an application. Fails with "not found" if the caller may see none of its processes
/// and outages.
pub async fn describe(
    cx: &Context,
    caller: &dyn Caller,
    reader: &Reader,
    namespace: String,
    name: String,
) -> Result<Application, CallError> {
    let view = load_view(cx, caller, [namespace.clone()].into()).await?;
    let evidence = Box::pin(Evidence::load(cx, caller, view, namespace)).await?;
    let subject = Subject { evidence, tables: cx.tables.clone(), name };
    let (called_names, subject) =
        jobs::run(JOB, move || subject.called_names().map(|it| (it, subject))).await??;

    let namespaces = namespaces_of(&called_names);
    let wider_view = match namespaces.len() {
        0 | 1 => None,
        _ => Some(load_view(cx, caller, namespaces).await?),
    };
    let build = move || {
        let mut application = subject.to_message();
        let view = wider_view.as_ref().unwrap_or(subject.view());
        let coverage = &mut application.coverage;
        coverage.truncated |= view.survey.coverage.truncated;
        coverage.add_silent(view.survey.coverage.silent.clone());
        application.callers = limit(callers(view, &called_names), coverage);
        application
    };
    let mut application = jobs::run(JOB, build).await?;

    let found = std::mem::take(&mut application.problems);
    application.problems = problems::describe(cx, found, Vec::new()).await.rows;
    application.edits = Box::pin(find_edits(cx, caller, reader, &application)).await?;

    let since = cx.now().unix_ms.saturating_sub(EVENTS_MS);
    if let Ok(page) = fetch_recent(cx, reader, resources_of(&application), since).await {
        application.events = Some(page.rows);
        application.silent_timelines = page.silent;
    }
    Ok(application)
}

fn resources_of(application: &Application) -> BTreeSet<ResourceName> {
    let configs = application.configs.iter().map(|it| (&it.group_name, &it.data_id));
    let services = application.services.iter().map(|it| (&it.group_name, &it.service_name));
    configs
        .chain(services)
        .map(|(group, name)| ResourceName::new(&application.namespace_id, group, name))
        .collect()
}

async fn find_edits(
    cx: &Context,
    caller: &dyn Caller,
    reader: &Reader,
    application: &Application,
) -> Result<OperatorEdits, CallError> {
    let services = application.services.iter().map(|it| [&*it.group_name, &it.service_name]);
    let services = BTreeSet::from_iter(services);
    let configs = application.configs.iter().map(|it| [&*it.group_name, &it.data_id]);
    let configs = BTreeSet::from_iter(configs);
    let addresses = BTreeSet::from_iter(application.processes.iter().flat_map(|it| &it.instances));

    let selection = Selection {
        namespace: Some(&application.namespace_id),
        has_instance: &|service, ip, port| {
            services.contains(&service) && addresses.contains(&format_address(ip, port.into()))
        },
        has_config: &|config| configs.contains(&config),
        has_idle_hosts: false,
    };
    operator_edits::list(cx, caller, reader, selection).await
}

impl Subject {
    fn view(&self) -> &View {
        self.evidence.view()
    }

    fn members(&self) -> Vec<Member<'_>> {
        let all = self.view().survey.processes.iter();
        let named =
            all.filter(|it| self.view().name(it).is_some_and(|(name, _)| name == self.name));
        named
            .map(|it| (it, self.view().usage(it, &self.evidence.namespace)))
            .filter(|(_, it)| !it.is_empty())
            .collect()
    }

    /// Its services that are down, and that no process registers.
    fn lost_services(&self) -> impl Iterator<Item = &ResourceName> {
        self.evidence.stopped.get(&self.name).into_iter().flatten()
    }

    fn modify_time(&self, config: ConfigId) -> Option<u64> {
        self.tables.modify_time(config_name(self.view().config(config).parts()))
    }

    /// Its services, and the names that link to them.
    fn called_names(&self) -> Result<BTreeSet<ResourceName>, CallError> {
        let members = self.members();
        if members.is_empty() && self.lost_services().next().is_none() {
            let text = format!(
                "no running application that you may see is named {:.256} in namespace {:.256}",
                self.name, self.evidence.namespace
            );
            let text = [vec![text], self.view().survey.coverage.gaps()].concat().join("; ");
            return Err(CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text));
        }

        let services = BTreeSet::from_iter(members.iter().flat_map(|(_, it)| &it.registers));
        let services = services.into_iter().map(|id| self.view().service(*id));
        Ok(with_links(&self.tables, services.chain(self.lost_services())))
    }

    /// Leaves out the callers, edits and events, and the texts of the problems.
    fn to_message(&self) -> Application {
        let (view, statuses) = (self.view(), &self.evidence.services);
        let members = self.members();
        let problems = self.evidence.problems_of(&self.name, &members);
        let (status, causes) = self.evidence.assess_application(&self.name, &members);

        let mut starts = BTreeMap::new();
        let describe = |it| self.to_process(it, &problems, &mut starts);
        let mut processes = Vec::from_iter(members.iter().map(describe));
        processes.sort_by_key(|it| it.status);
        starts.retain(|id, _| is_relevant(view, &self.tables, *id));

        let mut services = used_services(view, &members, statuses, |it| &it.registers);
        services.extend(self.lost_services().map(|it| used_service(statuses, it, 0)));

        let called = self.evidence.calls(&members);
        let mut calls = used_services(view, &members, statuses, |it| &it.calls);
        calls.retain(|it| {
            called.contains(&ResourceName::new(&it.namespace_id, &it.group_name, &it.service_name))
        });
        calls.sort_by_key(|it| !it.down);

        let mut configs =
            Vec::from_iter(starts.into_iter().map(|(id, starts)| ApplicationConfig {
                group_name: view.config(id).group.clone(),
                data_id: view.config(id).name.clone(),
                modify_time: self.modify_time(id),
                starts,
            }));
        configs.sort_by_cached_key(|it| {
            (it.modify_time.is_none(), it.data_id.clone(), it.group_name.clone())
        });

        let mut shared = unattributed(view, &self.evidence.namespace);
        shared.retain(|it| it.candidates.is_empty() || it.candidates.contains(&self.name));

        let mut coverage = self.evidence.coverage.clone();
        Application {
            namespace_id: self.evidence.namespace.clone(),
            name: self.name.clone(),
            name_source: name_source(view, &members),
            processes: limit(processes, &mut coverage),
            services: limit(services, &mut coverage),
            configs: limit(configs, &mut coverage),
            calls: limit(calls, &mut coverage),
            callers: Vec::new(),
            unattributed: limit(shared, &mut coverage),
            problem_count: problems.len(),
            problems: problems.into_iter().cloned().collect(),
            events: None,
            silent_timelines: Vec::new(),
            coverage,
            status,
            causes,
            edits: OperatorEdits::default(),
        }
    }

    /// Also adds the process to the counts of its configs.
    fn to_process(
        &self,
        member: &Member<'_>,
        problems: &[&ClientProblem],
        starts: &mut BTreeMap<ConfigId, StartCounts>,
    ) -> ApplicationProcess {
        let (process, usage) = member;
        let clients = || self.view().clients(process);
        let mut listeners = BTreeMap::<_, Vec<_>>::new();
        for client in clients() {
            for id in client.listens.iter().filter(|id| usage.listens.contains(id)) {
                listeners.entry(*id).or_default().push(client);
            }
        }

        let mut by_time = Vec::new();
        for (config, listeners) in listeners {
            let counts = starts.entry(config).or_default();
            let Some(since) = self.modify_time(config) else { continue };
            let fleet = &self.view().survey.fleet;
            for (status, count) in count_starts(fleet, process, &listeners, since, &|_| true) {
                counts.add(status, count);
                by_time.push((std::cmp::Reverse(since), status));
            }
        }

        let endpoints = self.evidence.endpoints(member);
        let instances = BTreeSet::from_iter(endpoints.iter().map(|it| it.address.clone()));
        let (status, causes) = self.evidence.assess_process(member, problems);
        ApplicationProcess {
            address: process.address.clone(),
            source_address: process.source.map(|it| it.to_string()),
            count: process.count,
            sdk: clients().map(|it| &it.sdk).max().cloned().unwrap_or_default(),
            client_ids: clients()
                .filter(|it| it.connected_ms.is_some())
                .map(|it| it.id.clone())
                .collect(),
            connected_time: clients().filter_map(|it| it.connected_ms).min(),
            instances: Vec::from_iter(instances),
            start: by_time.into_iter().min().map(|(_, status)| status),
            status,
            causes,
            endpoints,
        }
    }
}
