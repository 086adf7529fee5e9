//! The problems of the clients of all nodes.

mod addresses;
pub mod catalog;
mod convert;
mod deletions;
mod near;
mod outages;
pub mod presence;
mod scan;
mod spelling;
mod text;

use crate::caller::Caller;
use crate::context::Context;
use crate::fairness::interleave;
use crate::processes::names::{self, ApplicationNames, ClientFields};
use crate::query::gather;
use crate::timeline::outages::state::OutageState;
pub use addresses::AddressesQuery;
use nacre_messages::problems::{ClientProblem, ClientProblems, NearMatch, ProblemResource};
use nacre_runtime::executor::for_each;
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::message::result::CallError;
use nacre_shards::problems::names::dubbo_interface;
use nacre_shards::problems::{Kind, REQUESTED_MAX};
use nacre_types::ResourceName;
pub(crate) use outages::missing_service;
pub use scan::ProblemsQuery;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Maximum problems in a response. `total` still counts all of them.
const ROWS_MAX: usize = 200;

/// Maximum time between a failed login and the requests that it may explain. The Java SDK repeats a
/// failed login every 5 s.
const LOGIN_GAP_MS_MAX: u64 = 30_000;

/// Maximum near matches of one problem.
const MATCHES_MAX: usize = 3;

/// Selects problems.
#[derive(Clone, Copy)]
pub struct Selection<'a> {
    /// The only namespace whose registered addresses are examined.
    pub namespace: Option<&'a str>,
    /// Applied first. It cannot rely on `app_name`, because only the candidates are named.
    pub is_candidate: &'a dyn Fn(&ClientProblem) -> bool,
    pub is_wanted: &'a dyn Fn(&ClientProblem) -> bool,
    /// The names of the clients, if a survey has been made already.
    pub names: Option<&'a ApplicationNames>,
}

impl Selection<'_> {
    fn contains(self, problem: &ClientProblem) -> bool {
        (self.is_candidate)(problem) && (self.is_wanted)(problem)
    }
}

/// Collects the selected problems of all nodes that the caller may see, and the failed logins that
/// may be their cause.
pub async fn collect(
    cx: &Context,
    caller: &dyn Caller,
    selection: Selection<'_>,
) -> Result<ClientProblems, CallError> {
    let found = find_all(cx, caller, selection, |_| false).await?;
    Ok(describe(cx, found.visible, found.silent).await)
}

pub(crate) struct FoundProblems {
    pub visible: Vec<ClientProblem>,
    /// Those that the caller may not see. They must not reach a response.
    pub hidden: Vec<ClientProblem>,
    /// The nodes that did not respond.
    pub silent: Vec<String>,
}

/// Limits the result of [`find_all`], and adds its texts.
pub(crate) async fn describe(
    cx: &Context,
    all: Vec<ClientProblem>,
    silent: Vec<String>,
) -> ClientProblems {
    let total = all.len();
    let mut rows = interleave_kinds(all);
    deletions::explain(cx, &mut rows).await;
    for row in &mut rows {
        (row.message, row.remedy) = text::describe(row);
    }
    ClientProblems { total, rows, silent }
}

/// Like [`collect`], without its limit and its texts. `keeps_hidden` selects the hidden problems.
pub(crate) async fn find_all(
    cx: &Context,
    caller: &dyn Caller,
    selection: Selection<'_>,
    keeps_hidden: fn(&ClientProblem) -> bool,
) -> Result<FoundProblems, CallError> {
    let (mut replies, silent) = gather(cx, &ProblemsQuery).await?.into_parts();
    if silent.is_empty() {
        replies.extend(presence::unconnected_logins(cx).await?);
    }

    replies.extend(addresses::find(cx, selection.namespace).await?);

    let outages = cx.state::<OutageState>().table();
    let mut candidates = Vec::new();
    let mut hidden = Vec::new();
    let mut failed_logins = HashMap::<String, Vec<ClientProblem>>::new();

    for (node, rows) in replies {
        for_each(rows, |mut problem| {
            if let Some(service) = outages::missing_service(&problem) {
                if outages::is_dismissed(cx, &outages, service) {
                    return;
                }
                problem.outage = outages.find(service).and_then(|it| it.to_message());
            }

            problem.nodes.extend((!node.is_empty()).then(|| node.clone()));
            if is_failed_login(&problem) {
                failed_logins.entry(problem.address.clone()).or_default().push(problem.clone());
            }

            let is_kept = |it: &ClientProblem| is_failed_login(it) || (selection.is_candidate)(it);
            let copy = keeps_hidden(&problem).then(|| problem.clone());
            match restrict(caller, problem) {
                Some(problem) => candidates.extend(Some(problem).filter(is_kept)),
                None => hidden.extend(copy),
            }
        })
        .await;
    }

    name_applications(cx, caller, selection.names, &mut candidates).await;
    let (visible_logins, others): (Vec<_>, Vec<_>) =
        candidates.into_iter().partition(is_failed_login);

    let mut merged = BTreeMap::new();
    for_each(others, |problem| {
        if (selection.is_wanted)(&problem) {
            merge(&mut merged, problem);
        }
    })
    .await;

    let listed = merged.values().filter_map(outages::missing_service).map(ResourceName::from);
    let listed = BTreeSet::from_iter(listed);
    for_each(outages.services.iter().filter(|it| !listed.contains(&it.service)), |outage| {
        let problem = outages::to_problem(outage, cx.now().unix_ms);
        if let Some(problem) = restrict(caller, problem).filter(|it| selection.contains(it)) {
            merge(&mut merged, problem);
        }
    })
    .await;

    add_failed_logins(&mut merged, &failed_logins, visible_logins, selection);
    Ok(FoundProblems { visible: merged.into_values().collect(), hidden, silent })
}

pub(crate) fn is_failed_login(problem: &ClientProblem) -> bool {
    let kind = Kind::from_name(&problem.kind);
    matches!(kind, Some(Kind::WrongPassword | Kind::UnknownUser | Kind::LoginThrottled))
}

/// Marks the requests that a failed login explains, and adds those logins and the selected ones.
fn add_failed_logins(
    merged: &mut BTreeMap<[String; 8], ClientProblem>,
    by_address: &HashMap<String, Vec<ClientProblem>>,
    visible: Vec<ClientProblem>,
    selection: Selection<'_>,
) {
    let mut explained = HashMap::<String, Vec<ClientProblem>>::new();
    for problem in merged.values_mut().filter(|it| it.kind == Kind::NoCredentials.name()) {
        let mut logins = by_address.get(&problem.address).into_iter().flatten();
        problem.after_failed_login = logins.any(|login| are_concurrent(login, problem));
        explained.entry(problem.address.clone()).or_default().push(problem.clone());
    }

    for login in visible {
        let mut effects = explained.get(&login.address).into_iter().flatten();
        if selection.contains(&login) || effects.any(|effect| are_concurrent(&login, effect)) {
            merge(merged, login);
        }
    }
}

/// A lookup covers a limited number of hosts, so the namespaces take turns.
async fn name_applications(
    cx: &Context,
    caller: &dyn Caller,
    known: Option<&ApplicationNames>,
    problems: &mut [ClientProblem],
) {
    let namespace = |it: &&mut ClientProblem| Some(it.resource.as_ref()?.namespace_id.clone());
    let clients =
        interleave(problems.iter_mut().collect(), namespace).into_iter().map(client_fields);

    match known {
        Some(names) => names.fill_in(clients.collect()).await,
        None => names::complete(cx, caller, clients.collect()).await,
    }
}

/// The fields from which a problem's application is named.
pub(crate) fn client_fields(problem: &mut ClientProblem) -> ClientFields<'_> {
    let ClientProblem { client_ids, address, reported_address, app_name, .. } = problem;
    let host = if reported_address.is_empty() { address } else { reported_address };
    (client_ids.last().map_or("", String::as_str), host, app_name)
}

fn are_concurrent(login: &ClientProblem, requests: &ClientProblem) -> bool {
    login.first_time <= requests.last_time + LOGIN_GAP_MS_MAX
        && requests.first_time <= login.last_time + LOGIN_GAP_MS_MAX
}

/// Whether `client` is the problem's connection, address or application.
pub fn concerns_client(problem: &ClientProblem, client: &str) -> bool {
    let texts = [&problem.address, &problem.reported_address, &problem.app_name];
    texts.into_iter().chain(&problem.client_ids).any(|text| text == client)
}

fn resource_kind(resource: &ProblemResource) -> ResourceKind {
    let others = [ResourceKind::Naming, ResourceKind::Ai, ResourceKind::Lock];
    others.into_iter().find(|kind| kind.text() == resource.r#type).unwrap_or(ResourceKind::Config)
}

/// Whether the caller may see a name. For a whole namespace, anything in it suffices.
fn may_see(caller: &dyn Caller, kind: ResourceKind, name: [&str; 3]) -> bool {
    let [namespace, group, name] = name;
    name.is_empty() && group.is_empty() && caller.may_read_in(namespace)
        || caller.may_see_clients_of(&Resource::Item { namespace, group, kind, name })
}

/// Removes the matches that the caller may not read.
pub fn restrict_matches(caller: &dyn Caller, kind: ResourceKind, matches: &mut Vec<NearMatch>) {
    matches.retain(|it| may_see(caller, kind, [&it.namespace_id, &it.group_name, &it.name]));
    matches.truncate(MATCHES_MAX);
}

/// Returns the problem as the caller may see it; `None` if it must be hidden.
fn restrict(caller: &dyn Caller, mut problem: ClientProblem) -> Option<ClientProblem> {
    let is_own = caller.user() == Some(&*problem.user);
    let Some(resource) = &problem.resource else {
        return (is_own || caller.is_on_call()).then_some(problem);
    };

    let kind = resource_kind(resource);
    restrict_matches(caller, kind, &mut problem.matches);
    problem
        .requested
        .retain(|it| may_see(caller, kind, [&it.namespace_id, &it.group_name, &it.name]));

    // Such a problem exists only because of its matches, so listing it would reveal them.
    let needs_match = problem.kind == Kind::MissingConfig.name()
        || problem.kind == Kind::NoProviders.name() && dubbo_interface(&resource.name).is_some();
    if needs_match && problem.matches.is_empty() && problem.outage.is_none() {
        return None;
    }

    let name = [&*resource.namespace_id, &resource.group_name, &resource.name];
    let means_visible_namespace = problem.kind == Kind::UnknownNamespace.name()
        && problem.matches.iter().any(|found| found.difference == catalog::NAMESPACE_NAME);
    if means_visible_namespace || may_see(caller, kind, name) {
        // The rejection of a publish may quote the content.
        let [namespace, group, name] = name;
        if problem.kind == Kind::InvalidRequest.name()
            && !is_own
            && !caller.may_read(&Resource::Item { namespace, group, kind, name })
        {
            problem.detail.clear();
        }
        return Some(problem);
    }

    // A user who may not read a name learns only that one of its own requests failed.
    (problem.resource, problem.permission) = (None, None);
    problem.matches.clear();
    problem.requested.clear();
    problem.outage = None;
    is_own.then_some(problem)
}

/// Adds a problem, or merges it with the same one of another connection or node.
fn merge(merged: &mut BTreeMap<[String; 8], ClientProblem>, problem: ClientProblem) {
    let resource = problem.resource.clone().unwrap_or_default();
    let permission = problem.permission.as_ref().map(|it| it.resource.clone());
    let key = [
        problem.kind.clone(),
        problem.address.clone(),
        problem.app_name.clone(),
        problem.user.clone(),
        resource.namespace_id,
        resource.group_name,
        resource.name,
        permission.unwrap_or_default(),
    ];
    let Some(first) = merged.get_mut(&key) else { return drop(merged.insert(key, problem)) };

    for name in problem.requested {
        if first.requested.len() < 2 * REQUESTED_MAX && !first.requested.contains(&name) {
            first.requested.push(name);
        }
    }
    if first.jvm_option.is_none() && problem.sdk.is_some() {
        first.sdk = problem.sdk;
        first.jvm_option = problem.jvm_option;
    }

    first.ongoing |= problem.ongoing;
    first.count = if first.ongoing { 1 } else { first.count + problem.count };
    first.first_time = first.first_time.min(problem.first_time);
    first.last_time = first.last_time.max(problem.last_time);
    let lists = [(&mut first.nodes, problem.nodes), (&mut first.client_ids, problem.client_ids)];
    for (all, more) in lists {
        all.extend(more);
        all.sort();
        all.dedup();
    }
}

/// Keeps [`ROWS_MAX`] problems, taken from all kinds and addresses in turn, and sorts them by kind.
fn interleave_kinds(mut all: Vec<ClientProblem>) -> Vec<ClientProblem> {
    all.sort_by_key(|problem| Reverse(problem.last_time));
    all = interleave(all, |problem| (problem.kind.clone(), problem.address.clone()));
    all = interleave(all, |problem| problem.kind.clone());
    all.truncate(ROWS_MAX);

    all.sort_by_key(|problem| Kind::from_name(&problem.kind).map(|kind| kind as u8));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_login_explains_only_the_requests_of_its_time() {
        let during = |first_time, last_time| ClientProblem {
            first_time,
            last_time,
            ..ClientProblem::default()
        };
        let login = during(100_000, 110_000);

        assert!(are_concurrent(&login, &during(115_000, 300_000)));
        assert!(!are_concurrent(&login, &during(200_000, 300_000)));
        assert!(!are_concurrent(&login, &during(1_000, 2_000)));
    }

    #[test]
    fn flood_does_not_displace_other_kinds_or_addresses_from_a_response() {
        let problem = |kind: Kind, address: &str, last_time| ClientProblem {
            kind: kind.name().to_owned(),
            address: address.to_owned(),
            last_time,
            ..ClientProblem::default()
        };
        let mut all = vec![problem(Kind::PermissionDenied, "flood", 9); 1_000];
        all.extend([problem(Kind::PermissionDenied, "old", 1), problem(Kind::Limit, "flood", 1)]);

        let rows = interleave_kinds(all);
        assert_eq!(rows.len(), ROWS_MAX);
        assert_eq!(rows.iter().filter(|row| row.last_time == 1).count(), 2);
    }
}
