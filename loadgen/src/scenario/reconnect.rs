//! `reconnect`: the server stops and starts again. Measures how long it takes until the last client
//! is complete again.
//!
//! The server is restarted by a command given here, or from outside. Clients reconnect as Java's do
//! (`crowd/redo.rs`), and the report counts incomplete lists that they receive meanwhile: with an
//! empty list every caller would fail.

use super::crowd::Crowd;
use super::crowd::phases::{self, ConnectedCrowd};
use super::crowd::redo::Redo;
use super::{Costs, Target, fleet};
use crate::progress::Progress;
use crate::report::Report;
use std::io;
use std::process::{Child, Command};
use std::time::Duration;

/// The settings of a run. The fleet's `hold` is the time before the server stops.
#[derive(Debug, Clone)]
pub struct Plan {
    pub fleet: fleet::Plan,
    /// A shell command that stops the server and starts it again. Without one, the run waits for a
    /// restart from outside.
    pub restart: Option<String>,
    /// How long to wait for the server to stop.
    pub wait: Duration,
    /// Period of the task that registers and subscribes again (Java's is 3 s).
    pub redo: Duration,
}

/// Connects the clients, waits for the restart, checks the lists, and reports.
pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let redo = plan.redo.as_secs_f64();
    let workload = format!("{}, redo every {redo} s", plan.fleet.workload());
    target.in_threads("reconnect", workload, |target, report| {
        let mut fleet =
            phases::connect(plan.fleet.crowd_settings(), &plan.fleet.phases(), target, report)?;
        let clients = fleet.crowd.clients();
        fleet.crowd.redo.get_or_insert_with(|| Redo::new(clients, plan.redo)).restart(plan.redo);
        fleet.hold_until_restart(plan, report)?;
        fleet.crowd.barrier(&target.team, &mut fleet.drive)?;
        let restart = plan.restart.as_deref().filter(|_| target.team.is_leader());
        let mut command = restart.map(shell).transpose()?;
        let outcome = fleet.await_recovery(plan, target, report);
        if let Some(command) = &mut command {
            report_command(command, report)?;
        }
        outcome?;
        fleet.finish(report)
    })
}

fn shell(command: &str) -> io::Result<Child> {
    let context = |error| io::Error::other(format!("{command}: {error}"));
    Command::new("sh").args(["-c", command]).spawn().map_err(context)
}

/// Reports a command that failed. One that is still running is not stopped.
fn report_command(command: &mut Child, report: &mut Report) -> io::Result<()> {
    if let Some(status) = command.try_wait()?.filter(|status| !status.success()) {
        report.fault(format!("the restart command ended with {status}"));
    }
    Ok(())
}

impl ConnectedCrowd {
    /// Holds all clients until the planned time or until the server stops, and checks that each has
    /// the correct list.
    fn hold_until_restart(&mut self, plan: &Plan, report: &mut Report) -> io::Result<()> {
        let Self { crowd, drive } = self;
        crowd.measure(plan.fleet.hold, drive);
        let end_ns = drive.now_ns() + plan.fleet.hold.as_nanos() as u64;
        let has_lost = |crowd: &Crowd| crowd.redo.as_ref().is_some_and(Redo::has_lost);
        while drive.now_ns() < end_ns && !has_lost(crowd) && !drive.is_interrupted() {
            crowd.turn(end_ns, drive)?;
        }
        let wrong = if has_lost(crowd) { 0 } else { crowd.settle(drive)? };
        if wrong > 0 && !has_lost(crowd) {
            report.fault(format!("{wrong} subscriptions had a wrong list before the restart"));
        }
        crowd.oracle.set_steady(false);
        Ok(())
    }

    /// Waits until the server has stopped and every client is complete again, or nothing changes
    /// any more.
    fn await_recovery(
        &mut self,
        plan: &Plan,
        target: &Target,
        report: &mut Report,
    ) -> io::Result<()> {
        let clients = self.crowd.clients();
        let before = Costs::now(target.server.as_ref(), &self.drive)?;
        let wait_ns = self.drive.now_ns() + plan.wait.as_nanos() as u64;
        while self.first_lost_ns().is_none() {
            if self.drive.now_ns() > wait_ns || self.drive.is_interrupted() {
                report.fault("the server did not stop".to_owned());
                return Ok(());
            }
            self.crowd.turn(wait_ns, &mut self.drive)?;
        }
        let stopped_ns = self.first_lost_ns().unwrap_or_default();
        let mut progress = Progress::new("clients reconnected", 0, clients as u64, stopped_ns);
        let mut last_change = (self.crowd.steps_done, self.drive.now_ns());
        while self.crowd.complete < clients || self.drive.connecting() > 0 {
            let now_ns = self.drive.now_ns();
            let timeout_ns = plan.fleet.timeout.as_nanos() as u64;
            if now_ns - last_change.1 > timeout_ns || self.drive.is_interrupted() {
                let left = clients - self.crowd.complete.min(clients);
                report.fault(format!("{left} clients are not complete again"));
                break;
            }
            self.crowd.turn(now_ns + 100_000_000, &mut self.drive)?;
            progress.update(self.crowd.complete as u64, self.drive.now_ns());
            if self.crowd.steps_done != last_change.0 {
                last_change = (self.crowd.steps_done, self.drive.now_ns());
            }
        }
        drop(progress);
        let after = Costs::now(target.server.as_ref(), &self.drive)?;
        self.report_recovery(stopped_ns, report);
        after.report_own(&before, report);
        Ok(())
    }

    fn first_lost_ns(&self) -> Option<u64> {
        self.crowd.redo.as_ref().and_then(|redo| redo.first_lost_ns)
    }

    fn report_recovery(&mut self, stopped_ns: u64, report: &mut Report) {
        let (_, reasons) = self.drive.take_losses();
        let Some(redo) = &self.crowd.redo else { return };
        let seconds = redo.last_complete_ns.saturating_sub(stopped_ns) as f64 / 1e9;
        let text = format!("{seconds:.2} s");
        report.figure("whole_again_s", seconds, "first loss to last complete client", text);
        report.count("clients_lost", redo.lost, "clients lost");
        report.count("asked_to_leave", redo.redirected, "clients asked to reconnect");
        report.series("outage", "outage of each client", &redo.outage);
        let errors = self.crowd.oracle.errors();
        report.count("empty_lists", errors.emptied, "empty lists shown meanwhile");
        report.count("shrunk_lists", errors.shrunk, "partial lists shown meanwhile");
        if !reasons.is_empty() {
            report.note(Redo::note(&reasons));
        }
    }
}
