//! The providers of a rolling deployment. Client `i` registers instance `i`, and client
//! `instances + i` replaces it.

use super::group::{ListReceiver, RollingGroup};
use super::{Deployment, Plan};
use crate::progress::ProgressBar;
use crate::report::Report;
use crate::scenario::{CostSnapshot, Target, feed};
use crate::session::Shared;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;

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
        connect_and_register(plan, instances + first..instances + end, &mut group)?;
        deployment.retired.store(end, Ordering::SeqCst);
        deployment.retired_ns.store(group.drive.now_ns(), Ordering::SeqCst);
        for old in first..end.min(group.drive.opened_count()) {
            group.drive.disconnect(old as u32);
        }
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

fn connect_and_register(
    plan: &Plan,
    clients: Range<usize>,
    group: &mut RollingGroup<IgnoreInstanceLists>,
) -> io::Result<()> {
    group.connect_clients_up_to(clients.end)?;
    group.call_from_each(clients, |client| {
        Shared::encode(&feed::register_request(&plan.run, 0, feed::instance(client, 0, 0)))
    })
}
