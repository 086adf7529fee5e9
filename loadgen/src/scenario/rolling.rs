//! `rolling`: a rolling deployment of one large service with many subscribers.
//!
//! Instances are replaced in batches: the new ones connect and register, then as many old ones
//! disconnect. No instance list may lack a live instance, and every subscriber must end with
//! exactly the new ones. Bystanders (clients of small unrelated services) measure the side effects.
//!
//! Providers and bystanders have their own threads, so that subscribers reading large lists do not
//! delay them. All threads pass these barriers in order: old instances registered, initial list
//! received, isolated changes made, baseline measured, instances replaced, final list received,
//! results reported.

mod group;
mod latency;
pub(super) mod metadata;
mod providers;
mod subscribers;

pub use metadata::Metadata;

use super::clients::{ClientGroup, GroupSettings};
use super::{Target, fanout};
use crate::engine::priority;
use crate::report::Report;
use crate::team;
use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

/// Thread indices: bystanders (clients of unrelated services), providers, then subscribers.
/// Bystanders run on the caller's thread, whose priority must not change.
const BYSTANDER_THREAD: usize = 0;
const PROVIDER_THREAD: usize = 1;
const SUBSCRIBER_THREAD: usize = 2;

/// Number of instances, and of subscribers, of each small service unrelated to the deployment.
const CLIENTS_PER_SERVICE: usize = 10;

/// Maximum instance count, so that all old and new instances have distinct addresses in 10/8.
pub const INSTANCES_MAX: usize = 1 << 23;

#[derive(Debug, Clone)]
pub struct Plan {
    pub instances: usize,
    pub subscribers: usize,
    /// Instances that are replaced at a time, and the minimum time between two batches.
    pub batch: usize,
    pub every: Duration,
    /// Whether the changes of a batch are spread over `every`, and old instances deregister.
    pub is_staggered: bool,
    pub metadata: Metadata,
    /// Metadata changes before the deployment, each between two pauses of the length `quiet`.
    pub isolated_changes: usize,
    pub bystanders: usize,
    /// Interval between metadata changes of the bystanders (clients of unrelated services).
    pub bystander_every: Duration,
    /// Time before the deployment, for measuring the baseline latency of unrelated clients.
    pub quiet: Duration,
    pub keepalive: Duration,
    /// How long to wait without any progress for registrations and instance lists.
    pub timeout: Duration,
    /// Whether the deployment's threads run at idle priority, yielding to the unrelated clients.
    pub idle_priority: bool,
    pub run: String,
}

/// The progress of the deployment. Providers update it before they disconnect old instances.
#[derive(Default)]
struct Deployment {
    /// Old instances with a number below this value may already have disconnected.
    retired: AtomicUsize,
    /// Time at which the latest batch of old instances began to disconnect.
    retired_ns: AtomicU64,
    /// When each isolated change was sent; 0 until then.
    isolated_ns: Vec<AtomicU64>,
    /// When each old instance deregistered and each new one registered; empty unless staggered.
    changed_ns: Vec<AtomicU64>,
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let mut workload = format!(
        "{} instances, {} subscribers, {} replaced every {} ms, {} bystanders",
        plan.instances,
        plan.subscribers,
        plan.batch,
        plan.every.as_millis(),
        plan.bystanders
    );
    if plan.is_staggered {
        workload += ", staggered";
    }
    if plan.metadata != Metadata::Minimal {
        workload += &format!(", {:?} metadata", plan.metadata);
    }

    target.check_enough_for_threads(plan.subscribers, "subscribers")?;
    let threads = target.threads;
    let times = |count: usize| (0..count).map(|_| AtomicU64::new(0)).collect();
    let deployment = Deployment {
        isolated_ns: times(plan.isolated_changes),
        changed_ns: times(if plan.is_staggered { 2 * plan.instances } else { 0 }),
        ..Deployment::default()
    };

    target.run_on_n_threads(SUBSCRIBER_THREAD + threads, "rolling", workload, |target, report| {
        let index = target.team.index();
        if plan.idle_priority && index != BYSTANDER_THREAD {
            priority::set_idle_priority()?;
        }
        match index {
            BYSTANDER_THREAD => run_bystanders(plan, target, report),
            PROVIDER_THREAD => providers::run_providers(plan, &deployment, target, report),
            _ => {
                let clients = team::share(plan.subscribers, index - SUBSCRIBER_THREAD, threads);
                subscribers::run(plan, clients, &deployment, target, report)
            }
        }
    })
}

fn run_bystanders(plan: &Plan, target: &Target, report: &mut Report) -> io::Result<()> {
    let (team, drive) = (&target.team, &mut target.new_event_loop("naming", plan.bystanders)?);
    let mut group = ClientGroup::new(GroupSettings {
        clients: plan.bystanders,
        per_client: 1,
        per_service: CLIENTS_PER_SERVICE,
        metadata_bytes: 0,
        keepalive: plan.keepalive,
        changers: plan.bystanders,
        change_period: plan.bystander_every.saturating_mul(plan.bystanders as u32),
        timeout: plan.timeout,
        run: format!("{}-beside", plan.run),
    });
    group.connect_up_to(plan.bystanders, drive)?;
    group.barrier(team, drive)?;
    group.barrier(team, drive)?;
    group.barrier(team, drive)?;
    group.start_measurement(plan.quiet, drive);
    group.run_for(plan.quiet, drive)?;
    group.wait_for_convergence(drive)?;
    let quiet = std::mem::take(&mut group.change_each);
    group.barrier(team, drive)?;
    group.start_measurement(Duration::ZERO, drive);
    group.barrier(team, drive)?;
    group.barrier(team, drive)?;
    let stale = group.wait_for_convergence(drive)?;
    fanout::report_bystanders(&quiet, &std::mem::take(&mut group.change_each), report);
    report.add_count("disconnects", drive.lost_connections().0, "disconnects");
    group.report_results(stale, drive, report);
    group.barrier(team, drive)
}
