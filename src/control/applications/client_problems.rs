//! Assigns the problems of clients to the applications and processes of a namespace.

use super::list::Member;
use crate::caller::Caller;
use crate::context::Context;
use crate::problems::{self, FoundProblems, Selection};
use crate::processes::grouping::Process;
use crate::processes::names::{self, ApplicationNames};
use crate::processes::naming::Origin;
use crate::processes::view::View;
use nacre_messages::problems::ClientProblem;
use nacre_shards::application::reported_name;
use nacre_shards::auth::ResourceKind;
use nacre_shards::message::result::CallError;
use nacre_shards::problems::Kind;
use nacre_types::ResourceName;
use std::collections::{BTreeMap, BTreeSet};

/// A failed request affects a status for this time. SDKs repeat one that still matters sooner.
const FAILURE_MS: u64 = 30_000;

pub(super) struct ProblemIndex {
    all: Vec<ClientProblem>,
    /// The indexes of the problems with each connection ID and each application name.
    by_key: BTreeMap<String, Vec<usize>>,
    /// The connections of problems that the survey of the namespace lacks. One with a wrong
    /// password or namespace uses nothing in it, but is a part of its process.
    outside: BTreeSet<String>,
    /// The indexes of their problems that belong to no application, by host.
    unassigned: BTreeMap<String, Vec<usize>>,
    now_ms: u64,
}

/// Returns the problems with the names of their applications. The hidden ones are refusals.
pub(super) async fn load(
    cx: &Context,
    caller: &dyn Caller,
    known: &ApplicationNames,
    namespace: &str,
) -> Result<FoundProblems, CallError> {
    let selection = Selection {
        namespace: Some(namespace),
        is_candidate: &|_| true,
        is_wanted: &|_| true,
        names: Some(known),
    };
    let mut found = Box::pin(problems::find_all(cx, caller, selection, is_refusal)).await?;

    let all = found.visible.iter_mut().chain(&mut found.hidden);
    let outside = all.filter(|it| is_outside(it, known)).map(problems::client_fields);
    Box::pin(names::complete(cx, caller, outside.collect())).await;
    Ok(found)
}

fn host_of(problem: &ClientProblem) -> &str {
    if problem.reported_address.is_empty() { &problem.address } else { &problem.reported_address }
}

/// Whether a request on a connection has failed, or has named a namespace that does not exist.
fn is_refusal(problem: &ClientProblem) -> bool {
    !problem.client_ids.is_empty()
        && (!problem.ongoing || problem.kind == Kind::UnknownNamespace.name())
}

/// Other problems of unknown connections are those of another namespace's application.
fn is_outside(problem: &ClientProblem, known: &ApplicationNames) -> bool {
    is_refusal(problem)
        && known.contains(host_of(problem))
        && !problem.client_ids.iter().any(|id| known.contains(id))
}

impl ProblemIndex {
    pub fn new(all: Vec<ClientProblem>, known: &ApplicationNames, now_ms: u64) -> Self {
        let mut by_key = BTreeMap::<_, Vec<_>>::new();
        let mut outside = BTreeSet::new();
        let mut unassigned = BTreeMap::<_, Vec<_>>::new();

        for (at, problem) in all.iter().enumerate() {
            for key in problem.client_ids.iter().chain([&problem.app_name]) {
                by_key.entry(key.clone()).or_default().push(at);
            }
            if is_outside(problem, known) {
                outside.extend(problem.client_ids.iter().cloned());
                if reported_name(&problem.app_name).is_none() {
                    unassigned.entry(host_of(problem).to_owned()).or_default().push(at);
                }
            }
        }
        Self { all, by_key, outside, unassigned, now_ms }
    }

    /// Whether a problem affects a status. One that has ended is still listed.
    pub fn is_current(&self, problem: &ClientProblem) -> bool {
        problem.ongoing || self.now_ms < problem.last_time + FAILURE_MS
    }

    /// The services that are refused to a connection which may be one of this process.
    pub fn ambiguous_calls(&self, view: &View, process: &Process) -> Vec<ResourceName> {
        let is_derived = process.name().is_some_and(|it| it.origin != Origin::Label);
        let indexes = self.unassigned.get(&process.address).filter(|_| is_derived);

        let current = indexes.into_iter().flatten().map(|at| &self.all[*at]);
        let current =
            current.filter(|it| self.is_current(it) && self.is_of_process(view, it, process));
        let resources = current.flat_map(|it| it.resource.iter().chain(&it.requested));
        let services = resources.filter(|it| it.r#type == ResourceKind::Naming.text());
        let named = services.filter(|it| !it.name.is_empty());
        named.map(|it| ResourceName::new(&it.namespace_id, &it.group_name, &it.name)).collect()
    }

    /// The problems of some processes of an application, and the failed logins that explain them.
    pub fn of_application(
        &self,
        view: &View,
        [namespace, name]: [&str; 2],
        members: &[Member<'_>],
    ) -> Vec<&ClientProblem> {
        let clients = members.iter().flat_map(|(process, _)| view.clients(process));
        let ids = BTreeSet::from_iter(clients.map(|it| &*it.id).filter(|it| !it.is_empty()));

        // Other namespaces have applications of the same name.
        let is_own = |problem: &&ClientProblem| {
            let is_here = problem.resource.as_ref().is_some_and(|it| it.namespace_id == namespace);
            let has_process =
                || members.iter().any(|(process, _)| self.is_of_process(view, problem, process));
            problem.client_ids.iter().any(|id| ids.contains(&**id))
                || problem.app_name == name && (is_here || has_process())
        };
        let indexed = ids.iter().chain([&name]).filter_map(|key| self.by_key.get(*key));
        let indexes = BTreeSet::from_iter(indexed.flatten());
        let mut own = Vec::from_iter(indexes.into_iter().map(|at| &self.all[*at]).filter(is_own));

        let explained = own.iter().filter(|it| it.after_failed_login);
        let addresses = BTreeSet::from_iter(explained.map(|it| it.address.clone()));
        if !addresses.is_empty() {
            let logins = self.all.iter().filter(|it| problems::is_failed_login(it));
            own.extend(logins.filter(|it| addresses.contains(&it.address) && !is_own(it)));
        }
        own
    }

    /// Whether a problem of an application is one of this process.
    pub fn is_of_process(&self, view: &View, problem: &ClientProblem, process: &Process) -> bool {
        let is_on_host = [&problem.address, &problem.reported_address].contains(&&process.address);
        let ids = &problem.client_ids;
        if ids.is_empty() {
            return is_on_host;
        }

        // A failed request stays listed after its process has been replaced.
        let connected_ms = view.clients(process).filter_map(|it| it.connected_ms).min();
        let has_lasted = connected_ms.is_none_or(|it| it <= problem.last_time);
        view.clients(process).any(|it| ids.contains(&it.id))
            || is_on_host && has_lasted && ids.iter().any(|id| self.outside.contains(id))
    }
}
