//! The subscribers of a rolling deployment, which check every instance list that they receive.
//!
//! A standalone node orders all changes, so each list must contain every old instance or its
//! replacement. Cluster nodes replicate independently: a subscription or disconnect on one node may
//! overtake an earlier registration on another. In a cluster, a list is therefore wrong only if it
//! drops a live instance that the subscriber has seen before.

use super::group::{ListReceiver, RollingGroup};
use super::latency::ChangeLatencies;
use super::{Deployment, Plan};
use crate::report::Report;
use crate::scenario::clients::oracle::{InstanceList, ListCache};
use crate::scenario::{CostSnapshot, Target, feed, report_errors};
use crate::series::Series;
use crate::session::Shared;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ListState {
    /// Exactly the old instances.
    Old,
    /// For every old instance, the list has that instance, its replacement, or both.
    Mixed,
    /// Exactly the new instances.
    New,
    /// Some old instance and its replacement are both missing.
    Gap,
    /// The list is missing, or has a duplicate or unknown instance.
    Invalid,
}

impl ListState {
    fn classify(listed: &[bool]) -> Self {
        let (old, new) = listed.split_at(listed.len() / 2);
        if old.iter().zip(new).any(|(old, new)| !old && !new) {
            Self::Gap
        } else if !new.contains(&true) {
            Self::Old
        } else if !old.contains(&true) {
            Self::New
        } else {
            Self::Mixed
        }
    }
}

/// Returns a flag per old and new instance, set if `list` contains it. Returns `None` if `list` has
/// an unknown or duplicate instance.
fn instance_presence_flags(list: &InstanceList, instances: usize) -> Option<Vec<bool>> {
    let mut listed = vec![false; 2 * instances];
    for instance in list.instance_numbers() {
        *listed.get_mut(instance).filter(|is_listed| !**is_listed)? = true;
    }
    Some(listed)
}

#[derive(Clone)]
struct Subscriber {
    contents: ListState,
    revision: i64,
    /// Time of the last change of `contents`.
    since_ns: u64,
    /// Per instance: true once it has appeared in any of this subscriber's lists.
    seen: Vec<bool>,
}

impl Subscriber {
    /// Records a list. Returns true if it lacks a previously seen instance that is still live
    /// (index `retired` or above).
    fn loses_live_instance(&mut self, listed: &[bool], retired: usize) -> bool {
        let mut is_lost = false;
        for (seen, is_listed) in self.seen[retired..].iter_mut().zip(&listed[retired..]) {
            is_lost |= *seen & !is_listed;
            *seen |= is_listed;
        }
        is_lost
    }
}

struct SubscriberSet<'a> {
    deployment: &'a Deployment,
    is_cluster: bool,
    instances: usize,
    all: Vec<Subscriber>,
    cache: ListCache,
    latencies: ChangeLatencies<'a>,
    lists: u64,
    /// Number of lists that dropped a live instance or, if standalone, were a `ListState::Gap`.
    incomplete: u64,
    /// Cluster only: lists that lack an instance and its replacement due to replication reordering.
    reordered: u64,
    invalid: u64,
    out_of_order: u64,
}

impl<'a> SubscriberSet<'a> {
    fn new(instances: usize, clients: usize, deployment: &'a Deployment, is_cluster: bool) -> Self {
        let seen = vec![false; 2 * instances];
        let subscriber =
            Subscriber { contents: ListState::Invalid, revision: 0, since_ns: 0, seen };
        Self {
            deployment,
            is_cluster,
            instances,
            all: vec![subscriber; clients],
            cache: ListCache::default(),
            latencies: ChangeLatencies::new(deployment, clients),
            lists: 0,
            incomplete: 0,
            reordered: 0,
            invalid: 0,
            out_of_order: 0,
        }
    }
}

impl ListReceiver for SubscriberSet<'_> {
    fn on_instance_list(&mut self, client: u32, body: &[u8], now_ns: u64) {
        self.lists += 1;
        let Some(list) = self.cache.get_or_decode(body) else {
            self.invalid += 1;
            return;
        };
        let subscriber = &mut self.all[client as usize];
        // SDKs ignore a list with an older revision.
        if list.revision() < subscriber.revision {
            self.out_of_order += 1;
            return;
        }
        let listed = instance_presence_flags(&list, self.instances);
        if let Some(listed) = &listed {
            self.latencies.record(client as usize, list.highest_sequence(), listed, now_ns);
        }
        let contents = listed.as_deref().map_or(ListState::Invalid, ListState::classify);
        let retired = self.deployment.retired.load(Ordering::SeqCst);
        let is_lost = listed.is_some_and(|it| subscriber.loses_live_instance(&it, retired));
        let has_gap = contents == ListState::Gap;
        self.incomplete += u64::from(is_lost || has_gap && !self.is_cluster);
        self.reordered += u64::from(!is_lost && has_gap && self.is_cluster && retired > 0);
        self.invalid += u64::from(contents == ListState::Invalid);
        if contents != subscriber.contents {
            (subscriber.contents, subscriber.since_ns) = (contents, now_ns);
        }
        subscriber.revision = list.revision();
    }
}

fn count_mismatched(group: &RollingGroup<SubscriberSet<'_>>, contents: ListState) -> usize {
    let all = group.events.receiver.all.iter().zip(0..);
    all.filter(|(it, client)| it.contents != contents && group.drive.is_ready(*client)).count()
}

pub(super) fn run(
    plan: &Plan,
    clients: usize,
    deployment: &Deployment,
    target: &Target,
    report: &mut Report,
) -> io::Result<()> {
    let subscribers =
        SubscriberSet::new(plan.instances, clients, deployment, target.node_count() > 1);
    let mut group =
        RollingGroup::new(plan, clients, "SubscribeServiceResponse", subscribers, target)?;
    group.connect_clients_up_to(clients)?;
    group.wait_for_other_threads()?;
    let message = Shared::encode(&feed::subscribe_request(&plan.run, 0, true));
    group.call_from_each(0..clients, |_| message.clone())?;
    let wrong_before =
        group.run_until_converged(|group| count_mismatched(group, ListState::Old))?;
    wait_for_initial_pushes(&mut group)?;
    group.wait_for_other_threads()?;
    group.wait_for_other_threads()?;
    group.events.receiver.lists = 0;
    let traffic = group.drive.traffic_bytes();
    group.wait_for_other_threads()?;
    let before = CostSnapshot::capture(None, &group.drive)?;
    group.wait_for_other_threads()?;
    group.run_until_converged(|group| count_mismatched(group, ListState::New))?;
    group.wait_for_other_threads()?;
    CostSnapshot::capture(None, &group.drive)?.report_generator_cpu(&before, report);
    let received = group.drive.traffic_bytes().received_bytes - traffic.received_bytes;
    report.add_count("received_bytes", received, "bytes received");
    report_errors(&[(wrong_before as u64, "wrong lists before the deployment")], report);
    report_lists(&group, deployment.retired_ns.load(Ordering::SeqCst), report);
    group.report_results(report);
    group.wait_for_other_threads()
}

/// Waits for each subscription's initial push, so that none arrives during the baseline phase.
fn wait_for_initial_pushes(group: &mut RollingGroup<SubscriberSet<'_>>) -> io::Result<()> {
    const IDLE_NS: u64 = 500_000_000;
    loop {
        let lists = group.events.receiver.lists;
        group.run_until(group.drive.now_ns() + IDLE_NS)?;
        let now = &group.events.receiver;
        if now.lists == lists || now.lists > 2 * now.all.len() as u64 {
            return Ok(());
        }
    }
}

fn report_lists(group: &RollingGroup<SubscriberSet<'_>>, deployed_ns: u64, report: &mut Report) {
    let subscribers = &group.events.receiver;
    let mut delays = Series::default();
    delays.restart(deployed_ns, Duration::ZERO);
    for subscriber in subscribers.all.iter().filter(|it| it.contents == ListState::New) {
        delays.record(deployed_ns, subscriber.since_ns.saturating_sub(deployed_ns));
    }
    let wrong = subscribers.all.len() as u64 - delays.total_histogram().len();
    report.add_count("lists", subscribers.lists, "lists received");
    report.add_count("wrong_final_lists", wrong, "wrong final lists");
    report.add_count("incomplete_lists", subscribers.incomplete, "incomplete lists");
    report.add_series("final_list", "last batch to final list", &delays);
    subscribers.latencies.report(report);
    let incomplete = if subscribers.is_cluster {
        let label = "lists in which a disconnect overtook a registration";
        report.add_count("reordered_lists", subscribers.reordered, label);
        "lists lost a live instance"
    } else {
        "lists lost a live instance, or had neither an instance nor its replacement"
    };
    let counts = [
        (if group.drive.is_interrupted() { 0 } else { wrong }, "subscribers lack the final list"),
        (subscribers.incomplete, incomplete),
        (subscribers.invalid, "lists were unreadable or had a duplicate or unknown instance"),
        (subscribers.out_of_order, "lists older than one before them"),
    ];
    report_errors(&counts, report);
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Feeds `lists` of (retired instance count, instance numbers) to one subscriber, and returns
    /// the numbers of incomplete and of reordered lists. Instances 2 and 3 replace 0 and 1.
    fn count_list_errors(is_cluster: bool, lists: &[(usize, &[usize])]) -> (u64, u64) {
        let deployment = Deployment::default();
        let mut subscribers = SubscriberSet::new(2, 1, &deployment, is_cluster);
        for (revision, (retired, list)) in lists.iter().enumerate() {
            deployment.retired.store(*retired, Ordering::SeqCst);
            let hosts: Vec<_> = list.iter().map(|number| feed::instance(*number, 0, 0)).collect();
            let name = feed::service_name("run", 0);
            let info = json!({"name": name, "hosts": hosts, "lastRefTime": revision});
            let body = json!({"requestId": "1", "serviceInfo": info});
            subscribers.on_instance_list(0, body.to_string().as_bytes(), 0);
        }
        assert_eq!(subscribers.invalid, 0);
        (subscribers.incomplete, subscribers.reordered)
    }

    #[test]
    fn list_lacking_instance_and_replacement_is_an_error_only_when_standalone() {
        let lists: [(usize, &[usize]); 3] = [(0, &[0, 1]), (1, &[1]), (1, &[1, 2])];
        assert_eq!(
            (count_list_errors(true, &lists), count_list_errors(false, &lists)),
            ((0, 1), (1, 0))
        );
    }

    #[test]
    fn incomplete_first_list_is_an_error_only_when_standalone() {
        let lists: [(usize, &[usize]); 2] = [(0, &[1]), (0, &[0, 1])];
        assert_eq!(
            (count_list_errors(true, &lists), count_list_errors(false, &lists)),
            ((0, 0), (1, 0))
        );
    }

    #[test]
    fn missing_live_instance_is_an_error_standalone_and_in_a_cluster() {
        for is_cluster in [false, true] {
            // The missing instance is, in turn: old and replaced, old and not replaced, and new.
            assert_eq!(count_list_errors(is_cluster, &[(0, &[0, 1]), (0, &[1, 2])]), (1, 0));
            assert_eq!(count_list_errors(is_cluster, &[(0, &[0, 1]), (1, &[2])]), (1, 0));
            assert_eq!(
                count_list_errors(is_cluster, &[(1, &[1, 2]), (1, &[1]), (2, &[3])]),
                (2, 0)
            );
        }
    }
}
