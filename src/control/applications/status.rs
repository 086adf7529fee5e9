//! Decides the status of applications and processes. The list and the page take it from here.

use super::client_problems::{self, ProblemIndex};
use super::dubbo::{self, Substitutes};
use super::list::Member;
use super::stopped::{stopped_applications, visible_outages};
use crate::caller::Caller;
use crate::context::Context;
use crate::problems;
use crate::processes::fleet::ServiceId;
use crate::processes::grouping::Process;
use crate::processes::names::ApplicationNames;
use crate::processes::view::{Usage, View};
use crate::service_status::ServiceStatuses;
use nacre_messages::applications::{InstanceState, ProcessCoverage, ProcessEndpoint};
use nacre_messages::problems::ClientProblem;
use nacre_messages::resource_status::{CauseKind, InstanceTally, ResourceStatus, StatusCause};
use nacre_messages::timeline::TimelineName;
use nacre_runtime::executor::run_blocking;
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use std::collections::{BTreeMap, BTreeSet};

/// The most services or addresses that a cause names.
const NAMES_MAX: usize = 5;

/// Everything on which the statuses of one namespace depend, as one user may see it.
pub(super) struct Evidence {
    pub namespace: String,
    pub services: ServiceStatuses,
    /// The visible services that are down and that no process registers, by application.
    pub stopped: BTreeMap<String, BTreeSet<ResourceName>>,
    pub coverage: ProcessCoverage,
    names: ApplicationNames,
    /// The names of the visible services that a client uses.
    service_names: BTreeSet<String>,
    substitutes: Substitutes,
    problems: ProblemIndex,
    /// They only make a status unknown.
    hidden_problems: ProblemIndex,
    /// The failing calls of unattributed connections, by the applications that they may belong to.
    ambiguous_calls: BTreeMap<String, BTreeSet<ServiceId>>,
}

/// A status, and its causes with the most urgent first.
pub(super) type Assessment = (ResourceStatus, Vec<StatusCause>);

impl Evidence {
    pub async fn load(
        cx: &Context,
        caller: &dyn Caller,
        view: View,
        namespace: String,
    ) -> Result<Self, CallError> {
        let mut services =
            ServiceStatuses::load(cx, &namespace, &view.survey.fleet.services).await?;
        services.rules.has_silent_node |= !view.survey.coverage.silent.is_empty();
        let outages = services.rules.outages.clone();
        let mut visible = visible_outages(caller, &outages, Some(&namespace)).await;
        let names = run_blocking(move || ApplicationNames::from_view(view)).await;

        let found = client_problems::load(cx, caller, &names, &namespace).await?;
        let now_ms = cx.now().unix_ms;

        let tables = cx.tables.clone();
        let build = move || {
            let substitutes = Substitutes::find(names.view(), &tables, &services, &namespace);
            visible.retain(|it| !substitutes.replace(it));

            let mut coverage = names.view().survey.coverage.clone();
            coverage.add_silent(found.silent);
            let mut evidence = Self {
                stopped: stopped_applications(names.view(), &tables, &outages, visible),
                service_names: service_names(names.view(), &services, &namespace),
                problems: ProblemIndex::new(found.visible, &names, now_ms),
                hidden_problems: ProblemIndex::new(found.hidden, &names, now_ms),
                ambiguous_calls: BTreeMap::new(),
                substitutes,
                namespace,
                services,
                coverage,
                names,
            };
            evidence.ambiguous_calls = evidence.find_ambiguous_calls();
            evidence
        };
        Ok(run_blocking(build).await)
    }

    pub fn view(&self) -> &View {
        self.names.view()
    }

    fn find_ambiguous_calls(&self) -> BTreeMap<String, BTreeSet<ServiceId>> {
        let mut calls = BTreeMap::<_, BTreeSet<_>>::new();
        for process in self.view().survey.processes.iter().filter(|it| it.name().is_none()) {
            let usage = self.view().usage(process, &self.namespace);
            let mut failing = Vec::from_iter(self.needed_calls(&usage));
            failing.retain(|id| self.call_failure(self.view().service(*id)).is_some());
            for name in &process.names {
                let (name, _) = self.view().restrict(process, name);
                calls.entry(name.to_owned()).or_default().extend(&failing);
            }
        }
        calls
    }

    fn call_failure(&self, service: &ResourceName) -> Option<CauseKind> {
        if self.services.is_callable(service)
            || self.services.rules.outages.is_dismissed(service.parts())
        {
            return None;
        }

        match self.services.status_of(service) {
            ResourceStatus::Down => Some(CauseKind::DependencyDown),
            ResourceStatus::Unknown => None,
            ResourceStatus::NoInstances if dubbo::is_old_name(&service.name) => None,
            _ => Some(CauseKind::DependencyMissing),
        }
    }

    /// Omits a service of Dubbo without instances if the process calls through another.
    fn needed_calls<'a>(&'a self, usage: &'a Usage) -> impl Iterator<Item = ServiceId> + 'a {
        let called = usage.calls.iter().copied();
        called.filter(|id| !self.substitutes.replace_for(self.view(), *id, &usage.calls))
    }

    /// The services that the members call. Dubbo also subscribes to older forms of an interface's
    /// name, which are omitted while they are empty.
    pub fn calls(&self, members: &[Member<'_>]) -> BTreeSet<&ResourceName> {
        let called = members.iter().flat_map(|(_, usage)| self.needed_calls(usage));
        let mut called = BTreeSet::from_iter(called.map(|id| self.view().service(id)));

        called.retain(|service| {
            !dubbo::is_old_name(&service.name)
                || self.services.own_status_of(service) != Some(ResourceStatus::NoInstances)
        });
        called
    }

    /// The problems of some processes of an application, and the failed logins that explain them.
    pub fn problems_of(&self, name: &str, members: &[Member<'_>]) -> Vec<&ClientProblem> {
        let mut own = self.problems.of_application(self.view(), [&self.namespace, name], members);

        own.retain(|problem| {
            let missing = problems::missing_service(problem).map(ResourceName::from);
            let replaced = missing.filter(|it| self.substitutes.replace(it));
            replaced.is_none_or(|it| self.calls(members).contains(&it))
        });
        own
    }

    /// The visible addresses that a process registers.
    pub fn endpoints(&self, (process, usage): &Member<'_>) -> Vec<ProcessEndpoint> {
        let mut endpoints = Vec::new();
        for client in self.view().clients(process) {
            for (address, services) in &client.instances {
                let visible = services.iter().filter(|(id, _)| usage.registers.contains(id));
                let Some(is_available) = visible.map(|(_, it)| *it).min() else { continue };
                let state = match client.exclusions.get(address) {
                    _ if is_available => InstanceState::Available,
                    exclusion => exclusion.copied().unwrap_or(InstanceState::Unavailable),
                };

                let client_id = client.connected_ms.map(|_| client.id.clone());
                endpoints.push(ProcessEndpoint { address: address.clone(), client_id, state });
            }
        }
        endpoints.sort();
        endpoints
    }

    /// Without members, the application has stopped.
    pub fn assess_application(&self, name: &str, members: &[Member<'_>]) -> Assessment {
        let registered = members.iter().flat_map(|(_, usage)| &usage.registers);
        let mut down = BTreeSet::from_iter(registered.map(|id| self.view().service(*id)));
        down.retain(|it| self.services.status_of(it) == ResourceStatus::Down);
        down.retain(|it| !self.substitutes.replace(it));
        down.extend(self.stopped.get(name).into_iter().flatten());

        let mut causes = Vec::from_iter(self.service_cause(CauseKind::ServiceDown, &down));
        let ambiguous = self.ambiguous_calls.get(name).into_iter().flatten();
        let refused =
            members.iter().flat_map(|(it, _)| self.problems.ambiguous_calls(self.view(), it));
        let refused = Vec::from_iter(refused);
        let ambiguous = ambiguous.map(|id| self.view().service(*id)).chain(&refused).collect();
        causes.extend(self.service_cause(CauseKind::Ambiguous, &ambiguous));

        self.assess(members, &self.problems_of(name, members), &down, causes)
    }

    /// `problems` are those of its application.
    pub fn assess_process(&self, member: &Member<'_>, problems: &[&ClientProblem]) -> Assessment {
        let (process, _) = member;
        let is_own = |it: &&ClientProblem| self.problems.is_of_process(self.view(), it, process);

        let own = Vec::from_iter(problems.iter().copied().filter(is_own));
        self.assess(std::slice::from_ref(member), &own, &BTreeSet::new(), Vec::new())
    }

    /// `causes` already has the outages of the services in `down`.
    fn assess(
        &self,
        members: &[Member<'_>],
        problems: &[&ClientProblem],
        down: &BTreeSet<&ResourceName>,
        mut causes: Vec<StatusCause>,
    ) -> Assessment {
        let mut failing = BTreeMap::<_, BTreeSet<_>>::new();
        for service in self.calls(members).difference(down) {
            if let Some(kind) = self.call_failure(service) {
                failing.entry(kind).or_default().insert(*service);
            }
        }
        causes.extend(failing.iter().filter_map(|(kind, it)| self.service_cause(*kind, it)));

        let is_named = |service: ResourceName| {
            failing.values().chain([down]).any(|services| services.contains(&service))
        };
        let others = problems.iter().filter(|problem| {
            !problems::missing_service(problem).map(ResourceName::from).is_some_and(is_named)
        });
        let problem_count = others.filter(|it| self.problems.is_current(it)).count();

        let is_hidden =
            members.iter().any(|it| self.has_hidden_services(it.0) || self.has_hidden_problems(it));
        let is_incomplete = !self.services.rules.is_complete || self.coverage != Default::default();
        for (kind, count) in [
            (CauseKind::ClientProblems, problem_count),
            (CauseKind::Hidden, is_hidden.into()),
            (CauseKind::Incomplete, is_incomplete.into()),
        ] {
            causes.extend((count > 0).then(|| StatusCause::new(kind, count)));
        }

        let endpoints = Vec::from_iter(members.iter().flat_map(|it| self.endpoints(it)));
        causes.extend(endpoint_causes(&endpoints));
        causes.sort_by_key(|it| it.kind);

        let statuses = causes.iter().map(|it| it.kind.status());
        (statuses.fold(self.instance_status(members, &endpoints), ResourceStatus::min), causes)
    }

    fn instance_status(
        &self,
        members: &[Member<'_>],
        endpoints: &[ProcessEndpoint],
    ) -> ResourceStatus {
        let is_available = |(process, usage): &Member<'_>| {
            let instances = self.view().clients(process).flat_map(|it| it.instances.values());
            instances
                .flatten()
                .any(|(id, is_available)| *is_available && usage.registers.contains(id))
        };

        // A hidden instance may be available. Its actual state must not show in the status.
        let may_serve = |it: &Member<'_>| is_available(it) || self.has_hidden_instances(it.0);
        if members.iter().any(may_serve) {
            return ResourceStatus::Healthy;
        }

        if endpoints.is_empty() {
            let is_provider = members.iter().any(|(process, _)| self.is_provider(process));
            return if is_provider { ResourceStatus::NoInstances } else { ResourceStatus::Healthy };
        }

        if endpoints.iter().all(|it| it.state == InstanceState::Drained) {
            return ResourceStatus::Drained;
        }
        let has_enabled = endpoints.iter().any(|it| it.state > InstanceState::Disabled);
        let tally = InstanceTally { all: endpoints.len(), has_enabled, ..InstanceTally::default() };
        ResourceStatus::from_instances(tally)
    }

    /// Whether it has deregistered a visible service, or has the name of one.
    fn is_provider(&self, process: &Process) -> bool {
        let view = self.view();
        let is_here = |id: &ServiceId| {
            view.service(*id).namespace == self.namespace && view.may_see_service(*id)
        };

        view.clients(process).filter_map(|it| it.former_service).any(|id| is_here(&id))
            || view.name(process).is_some_and(|(name, _)| self.service_names.contains(name))
    }

    fn has_hidden_instances(&self, process: &Process) -> bool {
        let view = self.view();
        let mut registered = view.clients(process).flat_map(|it| it.registers());
        registered
            .any(|id| view.service(id).namespace == self.namespace && !view.may_see_service(id))
    }

    fn has_hidden_problems(&self, member: &Member<'_>) -> bool {
        let Some((name, _)) = self.view().name(member.0) else { return false };
        let members = std::slice::from_ref(member);

        let own =
            self.hidden_problems.of_application(self.view(), [&self.namespace, name], members);
        own.iter().any(|it| self.hidden_problems.is_current(it))
    }

    /// Whether the user cannot see one of its services here, or it registers only elsewhere.
    fn has_hidden_services(&self, process: &Process) -> bool {
        let view = self.view();
        let is_here = |id: &ServiceId| view.service(*id).namespace == self.namespace;
        let registered = || view.clients(process).flat_map(|it| it.registers());
        let called = view.clients(process).flat_map(|it| it.subscribes.iter().copied());

        registered().chain(called).filter(is_here).any(|id| !view.may_see_service(id))
            || registered().any(|id| view.may_see_service(id))
                && !registered().any(|id| is_here(&id))
    }

    fn service_cause(&self, kind: CauseKind, all: &BTreeSet<&ResourceName>) -> Option<StatusCause> {
        let to_name = |it: &&ResourceName| TimelineName {
            group_name: it.group.clone(),
            name: it.name.clone(),
        };
        let mut services = Vec::from_iter(all.iter().map(to_name));
        services.sort_by(TimelineName::compare_by_prominence);
        services.truncate(NAMES_MAX);

        let outages = all.iter().filter_map(|it| self.services.rules.outages.find(it.parts()));
        let since = outages.map(|it| it.since_ms).min();
        (!all.is_empty()).then(|| StatusCause {
            services,
            since,
            ..StatusCause::new(kind, all.len())
        })
    }
}

/// Omits the services whose instances belong to no process, such as persistent ones.
fn service_names(view: &View, services: &ServiceStatuses, namespace: &str) -> BTreeSet<String> {
    let fleet = &view.survey.fleet;
    let mut is_registered = vec![false; fleet.services.len()];
    for id in fleet.clients.iter().flat_map(|it| it.registers()) {
        is_registered[id] = true;
    }

    let all = fleet.services.iter().enumerate();
    let visible = all.filter(|(id, it)| it.namespace == namespace && view.may_see_service(*id));
    let own = visible.filter(|(id, it)| is_registered[*id] || !services.is_callable(it));
    own.map(|(_, it)| it.name.clone()).collect()
}

fn endpoint_causes(endpoints: &[ProcessEndpoint]) -> Vec<StatusCause> {
    let mut by_kind = BTreeMap::<_, BTreeSet<_>>::new();
    for endpoint in endpoints {
        let kind = match endpoint.state {
            InstanceState::Drained => CauseKind::Drained,
            InstanceState::Disabled => CauseKind::Disabled,
            InstanceState::Unhealthy => CauseKind::Unhealthy,
            InstanceState::ZeroWeight => CauseKind::ZeroWeight,
            InstanceState::Unavailable => CauseKind::Unavailable,
            InstanceState::Available => continue,
        };
        by_kind.entry(kind).or_default().insert(&endpoint.address);
    }

    let causes = by_kind.into_iter().map(|(kind, all)| StatusCause {
        addresses: all.iter().take(NAMES_MAX).map(|it| it.to_string()).collect(),
        ..StatusCause::new(kind, all.len())
    });
    causes.collect()
}
