//! `node-loss`: a cluster loses a node, and its clients fail over to the others.
//!
//! All clients stay alive and keep their instances, so every instance list that a subscriber
//! receives must be complete. The node is stopped externally, not by the generator.

use super::clients::ClientGroup;
use super::clients::phases::{self, ConnectedGroup};
use super::clients::redo::Reconnector;
use super::{CostSnapshot, Target, fleet, report_errors};
use crate::progress::ProgressBar;
use crate::report::Report;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

const POLL_WAIT_NS: u64 = 100_000_000;

#[derive(Debug, Clone)]
pub struct Plan {
    /// Settings of the client fleet. Its `hold` is how long to keep checking lists after recovery.
    pub fleet: fleet::Plan,
    /// File created once all clients have complete lists, to signal that a node may be stopped.
    pub ready_file: Option<PathBuf>,
    /// How long to wait for the loss of a node.
    pub wait: Duration,
    /// Interval at which clients re-register and resubscribe (3 s in the Java SDK).
    pub redo: Duration,
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    if target.other_nodes.is_empty() {
        return Err(io::Error::other("node-loss needs several addresses in --target"));
    }
    let workload =
        format!("{}, redo every {} s", plan.fleet.describe_workload(), plan.redo.as_secs_f64());
    let fleet = fleet::Plan { change_every: Duration::ZERO, ..plan.fleet.clone() };
    target.run_on_threads("node-loss", workload, |target, report| {
        let mut connected =
            phases::connect(fleet.group_settings(), &fleet.phase_settings(), target, report)?;
        prepare_for_node_loss(&mut connected, plan, target, report)?;
        await_failover(&mut connected, plan, report)?;
        // Disconnects load the cluster, so wait until every thread has finished measuring.
        connected.group.barrier(&target.team, &mut connected.drive)?;
        report_failover(&mut connected, report);
        connected.verify_and_report(report)
    })
}

/// Waits until all instance lists are complete, then signals that a node may be stopped. Any later
/// incomplete list counts as an error.
fn prepare_for_node_loss(
    ConnectedGroup { group, drive }: &mut ConnectedGroup,
    plan: &Plan,
    target: &Target,
    report: &mut Report,
) -> io::Result<()> {
    let wrong = group.wait_for_convergence(drive)?;
    if wrong > 0 {
        return Err(io::Error::other(format!("{wrong} lists are wrong before the node loss")));
    }
    group.barrier(&target.team, drive)?;
    let (lost, reasons) = drive.take_losses();
    if lost > 0 {
        report.fail(format!("{lost} connections lost during the setup: {reasons:?}"));
    }
    group.start_measurement(plan.wait.min(Duration::from_secs(120)), drive);
    group.oracle.set_steady(false);
    group.oracle.expect_complete_lists();
    group.redo.iter_mut().for_each(|redo| redo.reset_stats(plan.redo));
    group.barrier(&target.team, drive)?;
    if target.team.is_leader() && !drive.is_interrupted() {
        eprintln!("all clients are complete: stop a node now");
        plan.ready_file.iter().try_for_each(|path| fs::write(path, ""))?;
    }
    Ok(())
}

/// Runs until all disconnected clients have recovered and the hold time has passed.
fn await_failover(
    ConnectedGroup { group, drive }: &mut ConnectedGroup,
    plan: &Plan,
    report: &mut Report,
) -> io::Result<()> {
    let failover =
        |group: &ClientGroup| group.redo.as_ref().map(|it| it.failover).unwrap_or_default();
    let end_ns = drive.now_ns() + plan.wait.as_nanos() as u64;
    while failover(group).lost == 0 {
        if drive.now_ns() > end_ns || drive.is_interrupted() {
            report.fail("no node was lost".to_owned());
            return Ok(());
        }
        group.run_once(drive.now_ns() + POLL_WAIT_NS, drive)?;
    }
    // Measure the generator's CPU usage only until the clients have recovered.
    let (before, mut after) = (CostSnapshot::capture(None, drive)?, None);
    let mut progress = ProgressBar::new("clients", 0, group.client_count() as u64, before.at_ns);
    loop {
        let (failover, now_ns) = (failover(group), drive.now_ns());
        let absent = failover.lost - failover.recovered;
        if absent > 0 {
            progress.update(group.complete as u64, now_ns);
        } else if after.as_ref().is_none_or(|it: &CostSnapshot| it.at_ns < failover.last_ns) {
            after = Some(CostSnapshot::capture(None, drive)?);
        }
        let time = if absent == 0 { plan.fleet.hold } else { plan.fleet.timeout };
        let quiet_ns = now_ns - failover.last_ns.max(before.at_ns);
        if quiet_ns > time.as_nanos() as u64 || drive.is_interrupted() {
            report_errors(&[(absent, "clients have not returned")], report);
            after
                .unwrap_or(CostSnapshot::capture(None, drive)?)
                .report_generator_cpu(&before, report);
            return Ok(());
        }
        group.run_once(now_ns + POLL_WAIT_NS, drive)?;
    }
}

fn report_failover(ConnectedGroup { group, drive }: &mut ConnectedGroup, report: &mut Report) {
    let (_, reasons) = drive.take_losses();
    let Some(redo) = &group.redo else { return };
    let outage = redo.failover;
    report.add_count("clients_lost", outage.lost, "clients disconnected");
    report.add_count("clients_returned", outage.recovered, "clients returned");
    if let Some(first_ns) = outage.first_ns.filter(|_| outage.recovered == outage.lost) {
        let seconds = (outage.last_ns - first_ns) as f64 / 1e9;
        report.add_figure(
            "whole_again_s",
            seconds,
            "until all returned",
            format!("{seconds:.2} s"),
        );
    }
    report.add_count("asked_to_leave", redo.redirected, "clients redirected");
    report.add_series("outage", "outage of each client", &redo.outage);
    let (errors, missing) = (group.oracle.errors(), group.oracle.missing_instances());
    report.add_count("missing_instances", missing, "live instances ever missing");
    report.add_count("incomplete_lists", errors.incomplete, "lists without a live instance");
    let counts = [
        (missing, "live instances were missing from a subscriber's list"),
        (errors.surplus, "lists with a duplicate or unknown instance"),
    ];
    report_errors(&counts, report);
    if !reasons.is_empty() {
        report.add_note(Reconnector::describe_losses(&reasons));
    }
}
