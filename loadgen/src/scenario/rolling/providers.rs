//! The providers of a rolling deployment. Client `i` registers instance `i`, and client
//! `instances + i` replaces it.

use super::group::{ListReceiver, RollingGroup};
use super::metadata::scatter;
use super::{Deployment, Plan};
use crate::progress::ProgressBar;
use crate::report::Report;
use crate::scenario::{CostSnapshot, Target, feed};
use crate::session::Shared;
use nacre_proto::client::request::InstanceRequest;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;

/// If staggered, an old instance and its replacement overlap for `every` divided by this number.
const OVERLAP_DIVISOR: u64 = 8;

/// No-op receiver, because providers do not subscribe.
struct IgnoreInstanceLists;

impl ListReceiver for IgnoreInstanceLists {
    fn on_instance_list(&mut self, _client: u32, _body: &[u8], _now_ns: u64) {}
}

pub(super) fn run_providers(
    plan: &Plan,
    deployment: &Deployment,
    target: &Target,
    report: &mut Report,
) -> io::Result<()> {
    let (instances, server) = (plan.instances, target.server.as_ref());
    let mut group =
        RollingGroup::new(plan, 2 * instances, "InstanceResponse", IgnoreInstanceLists, target)?;
    connect_and_register(plan, 0..instances, &mut group)?;
    group.wait_for_other_threads()?;
    group.wait_for_other_threads()?;
    make_isolated_changes(plan, deployment, &mut group)?;
    group.wait_for_other_threads()?;
    group.wait_for_other_threads()?;
    let before = CostSnapshot::capture(server, &group.drive)?;
    let mut progress = ProgressBar::new("instances replaced", 0, instances as u64, before.at_ns);
    let mut due_ns = before.at_ns;
    for first in (0..instances).step_by(plan.batch) {
        group.run_until(due_ns)?;
        if group.drive.is_interrupted() {
            break;
        }
        due_ns = group.drive.now_ns() + plan.every.as_nanos() as u64;
        let end = instances.min(first + plan.batch);
        let replace = if plan.is_staggered { replace_one_by_one } else { replace_together };
        replace(plan, deployment, first..end, &mut group)?;
        progress.update(end as u64, group.drive.now_ns());
    }
    drop(progress);
    group.wait_for_other_threads()?;
    group.wait_for_other_threads()?;
    let after = CostSnapshot::capture(server, &group.drive)?;
    let seconds = (after.at_ns - before.at_ns) as f64 / 1e9;
    report.add_figure(
        "deployment_s",
        seconds,
        "first batch to last list",
        format!("{seconds:.2} s"),
    );
    after.report_server_usage(&before, None, report);
    group.report_results(report);
    group.wait_for_other_threads()
}

fn make_isolated_changes(
    plan: &Plan,
    deployment: &Deployment,
    group: &mut RollingGroup<IgnoreInstanceLists>,
) -> io::Result<()> {
    let pause_ns = plan.quiet.as_nanos() as u64;
    for (sent_ns, sequence) in deployment.isolated_ns.iter().zip(1..) {
        if sequence == 1 {
            group.run_until(group.drive.now_ns() + pause_ns)?;
        }

        sent_ns.store(group.drive.now_ns(), Ordering::SeqCst);
        group.call_from_each(0..1, |_| Shared::encode(&registration(plan, 0, sequence)))?;
        group.run_until(group.drive.now_ns() + pause_ns)?;
    }
    Ok(())
}

fn replace_together(
    plan: &Plan,
    deployment: &Deployment,
    batch: Range<usize>,
    group: &mut RollingGroup<IgnoreInstanceLists>,
) -> io::Result<()> {
    connect_and_register(plan, plan.instances + batch.start..plan.instances + batch.end, group)?;

    deployment.retired.store(batch.end, Ordering::SeqCst);
    deployment.retired_ns.store(group.drive.now_ns(), Ordering::SeqCst);
    for old in batch.start..batch.end.min(group.drive.opened_count()) {
        group.drive.disconnect(old as u32);
    }
    Ok(())
}

fn replace_one_by_one(
    plan: &Plan,
    deployment: &Deployment,
    batch: Range<usize>,
    group: &mut RollingGroup<IgnoreInstanceLists>,
) -> io::Result<()> {
    let start_ns = group.drive.now_ns();
    group.connect_clients_up_to(plan.instances + batch.end)?;

    for (offset_ns, client) in staggered_changes(plan, batch) {
        group.run_until(start_ns + offset_ns)?;
        if group.drive.is_interrupted() {
            break;
        }

        let mut request = registration(plan, client, 0);
        if client < plan.instances {
            request.operation = "deregisterInstance".into();
            deployment.retired.store(client + 1, Ordering::SeqCst);
            deployment.retired_ns.store(group.drive.now_ns(), Ordering::SeqCst);
        }
        deployment.changed_ns[client].store(group.drive.now_ns(), Ordering::SeqCst);
        group.call_from_each(client..client + 1, |_| Shared::encode(&request))?;
    }
    Ok(())
}

/// Returns the time within the batch, and the client, of each change, in order. The times are
/// irregular, so that they cannot coincide with a server's push interval.
fn staggered_changes(plan: &Plan, batch: Range<usize>) -> Vec<(u64, usize)> {
    let overlap_ns = (plan.every.as_nanos() as u64 / OVERLAP_DIVISOR).max(1);
    let window_ns = overlap_ns * (OVERLAP_DIVISOR - 1);
    let mut starts: Vec<u64> = batch.clone().map(|old| scatter(old) % window_ns).collect();
    starts.sort_unstable();

    let replacement = |(old, at_ns)| [(at_ns, plan.instances + old), (at_ns + overlap_ns, old)];
    let mut changes: Vec<_> = batch.zip(starts).flat_map(replacement).collect();
    changes.sort_unstable();
    changes
}

fn registration(plan: &Plan, client: usize, sequence: u64) -> InstanceRequest {
    let instance = plan.metadata.instance(client, sequence, client >= plan.instances);
    feed::register_request(&plan.run, 0, instance)
}

fn connect_and_register(
    plan: &Plan,
    clients: Range<usize>,
    group: &mut RollingGroup<IgnoreInstanceLists>,
) -> io::Result<()> {
    group.connect_clients_up_to(clients.end)?;
    group.call_from_each(clients, |client| Shared::encode(&registration(plan, client, 0)))
}
