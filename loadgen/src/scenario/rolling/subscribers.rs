//! The subscribers of a rolling deployment, and the check of their lists. Each distinct list is
//! parsed once; for the other subscribers it costs a comparison of bytes.

use super::Plan;
use super::group::{Group, Receiver};
use crate::report::Report;
use crate::scenario::crowd::truth::{Glance, Glances};
use crate::scenario::{Costs, Target, feed, report_counts};
use crate::series::Series;
use crate::session::Script;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// What a list contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Contents {
    /// Exactly the old instances.
    Old,
    /// Each old instance, its replacement, or both.
    Mixed,
    /// Exactly the new instances.
    New,
    /// Neither an instance nor its replacement.
    Incomplete,
    /// A duplicate or unknown instance, or no list at all.
    Invalid,
}

impl Contents {
    fn new(list: &Glance, instances: usize) -> Self {
        let mut listed = vec![false; 2 * instances];
        for instance in list.instances() {
            match listed.get_mut(instance) {
                Some(seen) if !*seen => *seen = true,
                _ => return Self::Invalid,
            }
        }
        let (old, new) = listed.split_at(instances);
        if old.iter().zip(new).any(|(old, new)| !old && !new) {
            Self::Incomplete
        } else if !new.contains(&true) {
            Self::Old
        } else if !old.contains(&true) {
            Self::New
        } else {
            Self::Mixed
        }
    }
}

/// The last list of a subscriber.
#[derive(Clone, Copy)]
struct Subscriber {
    contents: Contents,
    revision: i64,
    /// Since when its lists have had these contents.
    since_ns: u64,
}

struct Subscribers {
    instances: usize,
    all: Vec<Subscriber>,
    glances: Glances,
    lists: u64,
    incomplete: u64,
    invalid: u64,
    out_of_order: u64,
}

impl Receiver for Subscribers {
    fn receive(&mut self, client: u32, body: &[u8], now_ns: u64) {
        self.lists += 1;
        let Some(list) = self.glances.read(body) else {
            self.invalid += 1;
            return;
        };
        let subscriber = &mut self.all[client as usize];
        // An SDK ignores such a list.
        if list.revision() < subscriber.revision {
            self.out_of_order += 1;
            return;
        }
        let contents = Contents::new(&list, self.instances);
        self.incomplete += u64::from(contents == Contents::Incomplete);
        self.invalid += u64::from(contents == Contents::Invalid);
        let since_ns = if contents == subscriber.contents { subscriber.since_ns } else { now_ns };
        *subscriber = Subscriber { contents, revision: list.revision(), since_ns };
    }
}

/// The number of connected subscribers whose last list has other contents.
fn lacking(group: &Group<Subscribers>, contents: Contents) -> usize {
    let all = group.events.receiver.all.iter().zip(0..);
    all.filter(|(it, client)| it.contents != contents && group.drive.is_ready(*client)).count()
}

pub(super) fn run(
    plan: &Plan,
    clients: usize,
    deployed_ns: &AtomicU64,
    target: &Target,
    report: &mut Report,
) -> io::Result<()> {
    let subscribers = Subscribers {
        instances: plan.instances,
        all: vec![Subscriber { contents: Contents::Invalid, revision: 0, since_ns: 0 }; clients],
        glances: Glances::default(),
        lists: 0,
        incomplete: 0,
        invalid: 0,
        out_of_order: 0,
    };
    let mut group = Group::new(plan, clients, "SubscribeServiceResponse", subscribers, target)?;
    group.connect(clients)?;
    group.barrier()?;
    let message = Script::message(&feed::subscribe(&plan.run, 0, true));
    group.call(0..clients, |_| message.clone())?;
    let wrong_before = group.converge(|group| lacking(group, Contents::Old))?;
    wait_for_silence(&mut group)?;
    group.barrier()?;
    group.events.receiver.lists = 0;
    let traffic = group.drive.traffic();
    group.barrier()?;
    let before = Costs::now(None, &group.drive)?;
    group.barrier()?;
    group.converge(|group| lacking(group, Contents::New))?;
    group.barrier()?;
    Costs::now(None, &group.drive)?.report_own(&before, report);
    let received = group.drive.traffic().received_bytes - traffic.received_bytes;
    report.count("received_bytes", received, "bytes received");
    report_counts(&[(wrong_before as u64, "wrong lists before the deployment")], report);
    report_lists(&group, deployed_ns.load(Ordering::SeqCst), target, report);
    group.report(report);
    group.barrier()
}

/// Waits for the push that follows each subscription, so that the quiet time is quiet.
fn wait_for_silence(group: &mut Group<Subscribers>) -> io::Result<()> {
    const SILENCE_NS: u64 = 500_000_000;
    loop {
        let lists = group.events.receiver.lists;
        group.run_until(group.drive.now_ns() + SILENCE_NS)?;
        let now = &group.events.receiver;
        if now.lists == lists || now.lists > 2 * now.all.len() as u64 {
            return Ok(());
        }
    }
}

fn report_lists(
    group: &Group<Subscribers>,
    deployed_ns: u64,
    target: &Target,
    report: &mut Report,
) {
    let subscribers = &group.events.receiver;
    let mut delays = Series::default();
    delays.begin(deployed_ns, Duration::ZERO);
    for subscriber in subscribers.all.iter().filter(|it| it.contents == Contents::New) {
        delays.record(deployed_ns, subscriber.since_ns.saturating_sub(deployed_ns));
    }
    let wrong = subscribers.all.len() as u64 - delays.total().len();
    report.count("lists", subscribers.lists, "lists received");
    report.count("wrong_final_lists", wrong, "wrong final lists");
    report.count("incomplete_lists", subscribers.incomplete, "incomplete lists");
    report.series("final_list", "last batch to final list", &delays);
    // In a cluster, a node may learn of a disconnect before a registration on another node.
    let incomplete = if target.other_nodes.is_empty() { subscribers.incomplete } else { 0 };
    let counts = [
        (if group.drive.is_interrupted() { 0 } else { wrong }, "subscribers lack the final list"),
        (incomplete, "lists had neither an instance nor its replacement"),
        (subscribers.invalid, "lists were unreadable or had a duplicate or unknown instance"),
        (subscribers.out_of_order, "lists older than one before them"),
    ];
    report_counts(&counts, report);
}
