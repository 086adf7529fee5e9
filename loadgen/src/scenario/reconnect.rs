//! `reconnect`: the server restarts. Measures the time until the last client has recovered.
//!
//! The server is restarted by a configured command or externally. Clients reconnect like the Java
//! SDK (`clients/redo.rs`). Incomplete instance lists are counted, because they break callers.

use super::clients::ClientGroup;
use super::clients::phases::{self, ConnectedGroup};
use super::clients::redo::Reconnector;
use super::{CostSnapshot, Target, fleet};
use crate::progress::ProgressBar;
use crate::report::Report;
use std::io;
use std::process::{Child, Command};
use std::time::Duration;

/// The settings of a reconnect run. `fleet.hold` is how long clients wait before the restart.
#[derive(Debug, Clone)]
pub struct ReconnectPlan {
    pub fleet: fleet::Plan,
    /// A shell command that restarts the server. Without one, the run awaits an external restart.
    pub restart: Option<String>,
    /// How long to wait for the server to stop.
    pub wait: Duration,
    /// Interval at which clients re-register and resubscribe (3 s in the Java SDK).
    pub redo: Duration,
}

pub fn run(plan: &ReconnectPlan, target: &Target) -> io::Result<Report> {
    let redo = plan.redo.as_secs_f64();
    let workload = format!("{}, redo every {redo} s", plan.fleet.describe_workload());
    target.run_on_threads("reconnect", workload, |target, report| {
        let mut fleet = phases::connect(
            plan.fleet.group_settings(),
            &plan.fleet.phase_settings(),
            target,
            report,
        )?;
        let clients = fleet.group.client_count();
        fleet
            .group
            .redo
            .get_or_insert_with(|| Reconnector::new(clients, plan.redo))
            .reset_stats(plan.redo);
        fleet.run_until_restart(plan, report)?;
        fleet.group.barrier(&target.team, &mut fleet.drive)?;
        let restart = plan.restart.as_deref().filter(|_| target.team.is_leader());
        let mut command = restart.map(spawn_shell).transpose()?;
        let outcome = fleet.await_recovery(plan, target, report);
        if let Some(command) = &mut command {
            check_restart_command(command, report)?;
        }
        outcome?;
        fleet.verify_and_report(report)
    })
}

fn spawn_shell(command: &str) -> io::Result<Child> {
    let context = |error| io::Error::other(format!("{command}: {error}"));
    Command::new("sh").args(["-c", command]).spawn().map_err(context)
}

/// Fails the report if the restart command exited with an error. A running command is left alone.
fn check_restart_command(command: &mut Child, report: &mut Report) -> io::Result<()> {
    if let Some(status) = command.try_wait()?.filter(|status| !status.success()) {
        report.fail(format!("the restart command ended with {status}"));
    }
    Ok(())
}

impl ConnectedGroup {
    /// Keeps the clients connected for the `hold` time or until the server stops. If the server is
    /// still up, checks that every client has the correct instance list.
    fn run_until_restart(&mut self, plan: &ReconnectPlan, report: &mut Report) -> io::Result<()> {
        let Self { group, drive } = self;
        group.start_measurement(plan.fleet.hold, drive);
        let end_ns = drive.now_ns() + plan.fleet.hold.as_nanos() as u64;
        let has_lost =
            |group: &ClientGroup| group.redo.as_ref().is_some_and(Reconnector::has_lost_connection);
        while drive.now_ns() < end_ns && !has_lost(group) && !drive.is_interrupted() {
            group.run_once(end_ns, drive)?;
        }
        let wrong = if has_lost(group) { 0 } else { group.wait_for_convergence(drive)? };
        if wrong > 0 && !has_lost(group) {
            report.fail(format!("{wrong} subscriptions had a wrong list before the restart"));
        }
        group.oracle.set_steady(false);
        Ok(())
    }

    /// Waits until the server has stopped and every client has recovered, or recovery stalls.
    fn await_recovery(
        &mut self,
        plan: &ReconnectPlan,
        target: &Target,
        report: &mut Report,
    ) -> io::Result<()> {
        let clients = self.group.client_count();
        let before = CostSnapshot::capture(target.server.as_ref(), &self.drive)?;
        let wait_ns = self.drive.now_ns() + plan.wait.as_nanos() as u64;
        while self.first_lost_ns().is_none() {
            if self.drive.now_ns() > wait_ns || self.drive.is_interrupted() {
                report.fail("the server did not stop".to_owned());
                return Ok(());
            }
            self.group.run_once(wait_ns, &mut self.drive)?;
        }
        let stopped_ns = self.first_lost_ns().unwrap_or_default();
        let mut progress = ProgressBar::new("clients reconnected", 0, clients as u64, stopped_ns);
        let mut last_change = (self.group.steps_done, self.drive.now_ns());
        while self.group.complete < clients || self.drive.connecting_count() > 0 {
            let now_ns = self.drive.now_ns();
            let timeout_ns = plan.fleet.timeout.as_nanos() as u64;
            if now_ns - last_change.1 > timeout_ns || self.drive.is_interrupted() {
                let left = clients - self.group.complete.min(clients);
                report.fail(format!("{left} clients are not complete again"));
                break;
            }
            self.group.run_once(now_ns + 100_000_000, &mut self.drive)?;
            progress.update(self.group.complete as u64, self.drive.now_ns());
            if self.group.steps_done != last_change.0 {
                last_change = (self.group.steps_done, self.drive.now_ns());
            }
        }
        drop(progress);
        let after = CostSnapshot::capture(target.server.as_ref(), &self.drive)?;
        self.report_recovery(stopped_ns, report);
        after.report_generator_cpu(&before, report);
        Ok(())
    }

    fn first_lost_ns(&self) -> Option<u64> {
        self.group.redo.as_ref().and_then(|redo| redo.first_lost_ns)
    }

    fn report_recovery(&mut self, stopped_ns: u64, report: &mut Report) {
        let (_, reasons) = self.drive.take_losses();
        let Some(redo) = &self.group.redo else { return };
        let seconds = redo.last_complete_ns.saturating_sub(stopped_ns) as f64 / 1e9;
        let text = format!("{seconds:.2} s");
        report.add_figure("whole_again_s", seconds, "first loss to last complete client", text);
        report.add_count("clients_lost", redo.lost, "clients lost");
        report.add_count("asked_to_leave", redo.redirected, "clients asked to reconnect");
        report.add_series("outage", "outage of each client", &redo.outage);
        let errors = self.group.oracle.errors();
        report.add_count("empty_lists", errors.emptied, "empty lists shown meanwhile");
        report.add_count("shrunk_lists", errors.shrunk, "partial lists shown meanwhile");
        if !reasons.is_empty() {
            report.add_note(Reconnector::describe_losses(&reasons));
        }
    }
}
