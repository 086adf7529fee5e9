//! Names the applications of the clients that another feature lists.

use super::fleet::{Client, ClientKind};
use super::grouping::Process;
use super::naming::Origin;
use super::survey::{self, HOSTS_MAX, ProcessesQuery};
use super::view::{View, Visibility};
use crate::caller::Caller;
use crate::context::Context;
use ahash::AHashMap;
use nacre_runtime::executor::{for_each, run_blocking, with_timeout};
use nacre_shards::application::reported_name;
use nacre_shards::auth::Resource;
use nacre_types::ResourceName;
use std::collections::BTreeSet;
use std::time::Duration;

/// After this time, clients are shown with their addresses alone.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// The applications on some hosts.
#[derive(Debug, Default)]
pub struct ApplicationNames {
    view: View,
    /// The indexes of the processes with each address and each connection ID.
    processes: AHashMap<String, Vec<usize>>,
}

impl ApplicationNames {
    /// Surveys the first `HOSTS_MAX` addresses that clients report. If that fails, no name is
    /// found.
    pub async fn look_up(cx: &Context, may_see: Visibility<'_>, addresses: Vec<&str>) -> Self {
        let mut hosts = BTreeSet::new();
        for address in addresses.into_iter().filter_map(|it| it.parse().ok()) {
            if hosts.len() < HOSTS_MAX {
                hosts.insert(address);
            }
        }
        if hosts.is_empty() {
            return Self::default();
        }

        Self::survey(cx, may_see, ProcessesQuery { hosts, ..Default::default() }).await
    }

    /// Like [`Self::look_up`], for all clients of a namespace.
    pub async fn in_namespace(cx: &Context, may_see: Visibility<'_>, namespace: &str) -> Self {
        let query =
            ProcessesQuery { namespaces: [namespace.to_owned()].into(), ..Default::default() };
        Self::survey(cx, may_see, query).await
    }

    async fn survey(cx: &Context, may_see: Visibility<'_>, query: ProcessesQuery) -> Self {
        let view = match with_timeout(LOOKUP_TIMEOUT, Box::pin(survey::run(cx, &query))).await {
            Some(Ok(survey)) if !survey.coverage.truncated => View::new(survey, may_see).await,
            _ => return Self::default(),
        };

        run_blocking(move || Self::from_view(view)).await
    }

    /// Takes the names from a survey that has already been made.
    pub(crate) fn from_view(view: View) -> Self {
        let mut processes = AHashMap::<_, Vec<_>>::new();
        for (at, process) in view.survey.processes.iter().enumerate() {
            for key in view.clients(process).map(|it| &it.id).chain([&process.address]) {
                processes.entry(key.clone()).or_default().push(at);
            }
        }
        Self { view, processes }
    }

    pub(crate) fn view(&self) -> &View {
        &self.view
    }

    /// Whether a process has this address or connection ID.
    pub(crate) fn contains(&self, key: &str) -> bool {
        self.processes.contains_key(key)
    }

    /// Returns the same names as another user may see them.
    pub async fn with_visibility(self, may_see: Visibility<'_>) -> Self {
        Self { view: View::new(self.view.survey, may_see).await, processes: self.processes }
    }

    /// Fills in the names that the clients have not reported.
    pub async fn fill_in(&self, rows: Vec<ClientFields<'_>>) {
        for_each(rows, |(id, address, name)| {
            if reported_name(name).is_none()
                && let Some(found) = self.of_client(id, address)
            {
                found.clone_into(name);
            }
        })
        .await;
    }

    /// Returns the name of each process that has a selected client; `None` for one without a name.
    fn select(&self, key: &str, is_selected: &dyn Fn(&Client) -> bool) -> BTreeSet<Option<&str>> {
        let all = self
            .processes
            .get(key)
            .into_iter()
            .flatten()
            .map(|at| &self.view.survey.processes[*at]);
        all.filter(|it| self.view.clients(it).any(is_selected)).map(|it| self.name(it)).collect()
    }

    fn name<'a>(&self, process: &'a Process) -> Option<&'a str> {
        let (name, origin) = self.view.name(process)?;
        (origin != Origin::Address).then_some(name)
    }

    /// Returns the application of a connection or, with an empty ID, of the HTTP clients at a host.
    pub fn of_client(&self, id: &str, address: &str) -> Option<&str> {
        let mut names = match id {
            "" => self.select(address, &|it| it.kind == ClientKind::Http),
            _ => self.select(id, &|_| true),
        };
        names.pop_first()?.filter(|_| names.is_empty())
    }

    /// Returns the named applications at an address that listen to one of these data IDs.
    pub fn of_listeners(&self, address: &str, data_ids: &BTreeSet<String>) -> Vec<String> {
        let listens = |it: &Client| {
            it.listens.iter().any(|id| {
                self.view.may_see_config(*id) && data_ids.contains(&*self.view.config(*id).name)
            })
        };
        self.select(address, &listens).into_iter().flatten().map(str::to_owned).collect()
    }

    /// Returns the applications at an address that subscribe to a service; none if one is unnamed.
    pub fn of_subscribers(&self, address: &str, service: &ResourceName) -> Vec<&str> {
        let subscribes =
            |it: &Client| it.subscribes.iter().any(|id| self.view.service(*id) == service);
        self.select(address, &subscribes).into_iter().collect::<Option<_>>().unwrap_or_default()
    }
}

/// A row's connection ID, the address that its client reports, and the name of its application.
pub type ClientFields<'a> = (&'a str, &'a str, &'a mut String);

/// Fills in the names that the clients have not reported, where they can be determined.
pub async fn complete(cx: &Context, caller: &dyn Caller, rows: Vec<ClientFields<'_>>) {
    complete_with(cx, &|it| caller.may_see_clients_of(it), rows).await;
}

/// Like [`complete`], but takes no name from another namespace.
pub async fn complete_within(
    cx: &Context,
    caller: &dyn Caller,
    own: &str,
    rows: Vec<ClientFields<'_>>,
) {
    let may_see = |it: &Resource<'_>| {
        matches!(it, Resource::Item { namespace, .. } if *namespace == own)
            && caller.may_see_clients_of(it)
    };
    complete_with(cx, &may_see, rows).await;
}

async fn complete_with(cx: &Context, may_see: Visibility<'_>, mut rows: Vec<ClientFields<'_>>) {
    rows.retain(|(_, _, name)| reported_name(name).is_none());
    let addresses = rows.iter().map(|(_, address, _)| *address).collect();
    ApplicationNames::look_up(cx, may_see, addresses).await.fill_in(rows).await;
}
