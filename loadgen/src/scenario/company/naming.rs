//! The registrations and subscriptions of all processes, and the lists that they must receive.

use super::layout::Company;
use super::lists::{self, ReceivedList};
use super::wire::{self, Outcome, Request};
use crate::report::Report;
use crate::scenario::clients::oracle::ListCache;
use crate::series::Series;
use nacre_client::envelope::Envelope;
use std::collections::{HashMap, VecDeque};
use std::time::Duration;

/// Number of registrations per service whose latency can still be measured.
const RECENT_CHANGES_MAX: usize = 64;

/// A list must have the instances of a new process after this time. Nodes replicate independently,
/// so a slow one may lack them at first.
const REPLICATION_NS_MAX: u64 = 120_000_000_000;

/// At most one incomplete list is logged in this time.
const LOG_INTERVAL_NS: u64 = 5_000_000_000;

#[derive(Clone, Default)]
struct ExpectedList {
    fingerprint: u64,
    /// The time and fingerprint of the last registrations by deployments, oldest first.
    changes: VecDeque<(u64, u64)>,
}

#[derive(Clone, Copy, Default)]
struct Subscription {
    fingerprint: u64,
    revision: i64,
    /// Registrations up to this time have been received, or preceded the subscription.
    current_ns: u64,
}

struct NamingClient {
    release: u32,
    /// The number of finished calls on this connection: registrations, then subscriptions.
    step: usize,
    /// The fingerprint of each instance; zero before its first registration.
    instances: Vec<u64>,
    /// From this time, every list must have its instances. `None` until a new process has
    /// registered all of them.
    required_ns: Option<u64>,
    subscriptions: Vec<Subscription>,
}

pub(super) struct NamingClients<'a> {
    company: &'a Company,
    clients: Vec<NamingClient>,
    expected: Vec<ExpectedList>,
    service_indexes: HashMap<&'a str, usize>,
    cache: ListCache<ReceivedList>,
    change_each: Series,
    lists: u64,
    outdated_lists: u64,
    incomplete_lists: u64,
    next_log_ns: u64,
    /// The lists that had to have an instance; `None` before the measurement.
    checked_lists: Option<u64>,
}

impl<'a> NamingClients<'a> {
    pub(super) fn new(company: &'a Company) -> Self {
        let clients = company.processes.iter().map(|process| NamingClient {
            release: 0,
            step: 0,
            required_ns: Some(0),
            instances: vec![0; company.applications[process.application].services.len()],
            subscriptions: vec![Subscription::default(); process.subscriptions.len()],
        });

        Self {
            company,
            clients: clients.collect(),
            expected: vec![ExpectedList::default(); company.services.len()],
            service_indexes: company.services.iter().map(|it| it.name.as_str()).zip(0..).collect(),
            cache: ListCache::default(),
            change_each: Series::default(),
            lists: 0,
            outdated_lists: 0,
            incomplete_lists: 0,
            next_log_ns: 0,
            checked_lists: None,
        }
    }

    /// Returns the process's next registration, and from now on expects it in lists.
    pub(super) fn next_registration(&mut self, process: usize, now_ns: u64) -> Option<Request> {
        let application = self.company.application_of(process);
        let client = &mut self.clients[process];
        let index = application.services.clone().nth(client.step)?;
        let service = &self.company.services[index];

        let mut instance = service.instance(process, client.release);
        if self.company.shape.unique_metadata {
            instance.make_metadata_unique();
        }

        let new = lists::fingerprint(&instance);
        let old = std::mem::replace(&mut client.instances[client.step], new);
        self.expected[index].replace_instance(old, new, now_ns);
        Some(Request::register(&application.namespace, &service.name, &instance))
    }

    pub(super) fn next_subscription(&mut self, process: usize, now_ns: u64) -> Option<Request> {
        let company = self.company;
        let client = &mut self.clients[process];
        let at = client.step.checked_sub(client.instances.len())?;
        client.subscriptions.get_mut(at)?.current_ns = now_ns;

        let service = &company.services[company.processes[process].subscriptions[at]];
        let clusters = company.shape.clusters.as_deref().unwrap_or_default();
        Some(Request::subscribe(
            &company.application_of(process).namespace,
            &service.name,
            clusters,
        ))
    }

    /// A rejected call is not retried.
    pub(super) fn on_response(
        &mut self,
        process: usize,
        outcome: Outcome<'_>,
        now_ns: u64,
    ) -> Result<(), String> {
        let client = &mut self.clients[process];
        client.step += 1;
        if client.step == client.instances.len() {
            client.required_ns.get_or_insert(now_ns + REPLICATION_NS_MAX);
        }

        if client.step <= client.instances.len() {
            wire::expect_success(&outcome?, "InstanceResponse")
        } else {
            self.on_list(process, &outcome?, now_ns)
        }
    }

    pub(super) fn on_list(
        &mut self,
        process: usize,
        message: &Envelope<'_>,
        now_ns: u64,
    ) -> Result<(), String> {
        let unexpected = || format!("expected a subscribed list, got {}", wire::quote(message));
        let parse = |body: &[u8]| ReceivedList::parse(body, &self.service_indexes);
        let list = self.cache.get_or_parse(message.body, parse).ok_or_else(unexpected)?;
        self.lists += 1;

        let subscribed = &self.company.processes[process].subscriptions;
        let at = subscribed.iter().position(|it| *it == list.service).ok_or_else(unexpected)?;
        let subscription = &mut self.clients[process].subscriptions[at];
        if list.revision < subscription.revision {
            self.outdated_lists += 1;
            return Ok(());
        }
        subscription.revision = list.revision;
        subscription.fingerprint = list.fingerprint;

        let expected = &self.expected[list.service];
        let previous_ns = subscription.current_ns;
        for &(started_ns, instance) in &expected.changes {
            if started_ns > previous_ns && list.instances.contains(&instance) {
                self.change_each.record(now_ns, now_ns - started_ns);
                subscription.current_ns = started_ns;
            }
        }

        let Some(checked_lists) = &mut self.checked_lists else { return Ok(()) };
        let (required, missing) = find_missing(self.company, &self.clients, &list, now_ns);
        *checked_lists += u64::from(required > 0);
        self.incomplete_lists += u64::from(!missing.is_empty());

        if !missing.is_empty() && now_ns >= self.next_log_ns {
            self.next_log_ns = now_ns + LOG_INTERVAL_NS;

            let service = &self.company.services[list.service].name;
            let calls: Vec<_> = missing.iter().map(|&it| self.clients[it].step).collect();
            eprintln!(
                "incomplete list: revision {} of {service}, in a {} to process {process}, lacks \
                 the processes {missing:?}, which have made {calls:?} calls on their connections",
                list.revision, message.kind
            );
        }
        Ok(())
    }

    pub(super) fn on_disconnect(&mut self, process: usize) {
        let client = &mut self.clients[process];
        client.step = 0;
        client.subscriptions.fill(Subscription::default());
    }

    /// Whether half of the processes of its application are new, and have not yet registered.
    pub(super) fn is_deployment_blocked(&self, process: usize) -> bool {
        let replicas = &self.clients[self.company.application_of(process).processes.clone()];
        2 * replicas.iter().filter(|it| it.required_ns.is_none()).count() >= replicas.len()
    }

    /// Replaces a disconnected process with one of the next release.
    pub(super) fn replace_process(&mut self, process: usize) {
        self.clients[process].release += 1;
        self.clients[process].required_ns = None;
    }

    pub(super) fn count_wrong_lists(&self) -> usize {
        let received = self.clients.iter().flat_map(|client| &client.subscriptions);
        let services = self.company.processes.iter().flat_map(|process| &process.subscriptions);
        let expected = services.map(|&service| self.expected[service].fingerprint);
        received.zip(expected).filter(|(list, expected)| list.fingerprint != *expected).count()
    }

    pub(super) fn start_measurement(&mut self, now_ns: u64, time: Duration) {
        self.change_each.restart(now_ns, time);
        self.lists = 0;
        self.checked_lists = Some(0);
    }

    pub(super) fn report_results(&self, report: &mut Report) {
        report.add_count("lists", self.lists, "lists received");
        report.add_count("outdated_lists", self.outdated_lists, "outdated lists");
        report.add_count("checked_lists", self.checked_lists.unwrap_or(0), "checked lists");
        report.add_count("incomplete_lists", self.incomplete_lists, "incomplete lists");
        report.add_series("change_each", "change to each subscriber", &self.change_each);
    }
}

/// Returns the number of instances that a list must have, and the processes that it lacks.
fn find_missing(
    company: &Company,
    clients: &[NamingClient],
    list: &ReceivedList,
    now_ns: u64,
) -> (usize, Vec<usize>) {
    let index = company.applications.partition_point(|it| it.services.end <= list.service);
    let application = &company.applications[index];
    let at = list.service - application.services.start;

    let is_required = |&it: &usize| clients[it].required_ns.is_some_and(|ns| ns <= now_ns);
    let required = application.processes.clone().filter(is_required);
    let is_missing = |&it: &usize| !list.instances.contains(&clients[it].instances[at]);
    (required.clone().count(), required.filter(is_missing).collect())
}

impl ExpectedList {
    fn replace_instance(&mut self, old: u64, new: u64, now_ns: u64) {
        self.fingerprint = self.fingerprint.wrapping_sub(old).wrapping_add(new);

        if old != 0 && old != new {
            if self.changes.len() == RECENT_CHANGES_MAX {
                self.changes.pop_front();
            }
            self.changes.push_back((now_ns, new));
        }
    }
}
