//! `idle`: clients connect, set up and stay idle. Measures what each costs the server.

use super::{CostSnapshot, Target, report_lost_connections};
use crate::drive::{EventContext, Scenario};
use crate::push;
use crate::report::Report;
use crate::session::Event;
use std::io;
use std::time::Duration;

#[derive(Debug, Clone)]
pub struct Plan {
    pub clients: usize,
    /// Clients to connect before the memory baseline, so that the server has allocated its pools.
    pub warmup_clients: usize,
    /// Pause before each measurement.
    pub settle: Duration,
    pub hold: Duration,
}

#[derive(Debug, Default)]
struct IdleClients {
    pushes: u64,
    acks_missed: u64,
}

impl Scenario for IdleClients {
    fn on_event(&mut self, mut cx: EventContext<'_>, event: Event<'_>) {
        if let Event::Push(push) = event {
            self.pushes += 1;
            self.acks_missed += u64::from(!push::acknowledge(&mut cx, &push));
        }
    }
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    target.check_enough_for_threads(plan.clients, "clients")?;
    let workload = format!("{} clients held {} s", plan.clients, plan.hold.as_secs_f64());
    target.run_on_threads("idle", workload, |target, report| {
        let clients = target.team.thread_share(plan.clients);
        let warmup_clients = target.team.thread_share(plan.warmup_clients);
        run_thread(&Plan { clients, warmup_clients, ..*plan }, target, report)
    })
}

fn run_thread(plan: &Plan, target: &Target, report: &mut Report) -> io::Result<()> {
    let mut idle = IdleClients::default();
    let mut drive = target.new_event_loop("naming", plan.clients)?;
    let warm = plan.warmup_clients.min(plan.clients);
    let server = target.server.as_ref();
    drive.open_clients(warm, &mut idle)?;
    drive.wait_at_barrier(&mut idle)?;
    drive.run_for(plan.settle, &mut idle)?;
    let first = CostSnapshot::capture(server, &drive)?;
    drive.open_clients(plan.clients, &mut idle)?;
    drive.wait_at_barrier(&mut idle)?;
    let connected = CostSnapshot::capture(server, &drive)?;
    drive.run_for(plan.settle, &mut idle)?;
    let pushes = idle.pushes;
    let before = CostSnapshot::capture(server, &drive)?;
    drive.run_for(plan.hold, &mut idle)?;
    let after = CostSnapshot::capture(server, &drive)?;
    let detections = idle.pushes - pushes;

    let grown = plan.clients - warm;
    report.add_count("clients_held", drive.ready_count() as u64, "clients held");
    if grown > 0 {
        let rate = grown as f64 * 1e9 / (connected.at_ns - first.at_ns).max(1) as f64;
        report.add_figure("connects_per_s", rate, "connects/s", format!("{rate:.0}"));
        connected.report_cpu_per_item(&first, "connect", grown as u64, report);
        connected.warn_if_bottleneck(&first, "the connect rate", report);
    }
    report.add_count("detections", detections, "detections answered");
    before.report_memory(&first, grown, report);
    let each = (detections > 0).then_some(("detection", detections));
    after.report_server_usage(&before, each, report);
    after.report_generator_cpu(&before, report);
    report_lost_connections(&drive, report);
    if idle.acks_missed > 0 {
        report.fail(format!("{} pushes found no window to be acked", idle.acks_missed));
    }
    if drive.is_interrupted() {
        report.add_note("interrupted: figures are of the part that was run".to_owned());
    }
    drive.wait_at_barrier(&mut idle)?;
    drive.close_all();
    drive.run_for(plan.settle, &mut idle)?;
    CostSnapshot::capture(server, &drive)?.report_memory_after_close(report);
    Ok(())
}
