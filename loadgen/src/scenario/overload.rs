//! `overload`: a fleet whose clients keep trying, while the server is slowed down externally.
//!
//! Timeouts and disconnects are expected. The only faults are wrong responses, and lists that lose
//! a live instance. A file gets the fleet's state once a second.

use super::clients::ClientGroup;
use super::clients::keepalive_timers::KeepaliveTimers;
use super::clients::phases::{self, ConnectedGroup};
use super::clients::redo::{Reconnector, STORM_CONNECTING_MAX};
use super::{Target, fleet, report_errors, report_timeouts};
use crate::report::Report;
use serde_json::json;
use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub struct Plan {
    pub fleet: fleet::Plan,
    /// Whether all clients start at once. Otherwise the samples begin when all lists are complete.
    pub is_cold: bool,
    /// Gets one line of JSON for each sample.
    pub samples_file: PathBuf,
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    if target.threads > 1 {
        return Err(io::Error::other("overload has one thread"));
    }
    let samples = File::create(&plan.samples_file).map_err(|error| {
        io::Error::other(format!("failed to create {}: {error}", plan.samples_file.display()))
    })?;

    target.run_on_threads("overload", plan.fleet.describe_workload(), |target, report| {
        let mut fleet = match plan.is_cold {
            true => start_cold(&plan.fleet, target)?,
            false => start_complete(&plan.fleet, target, report)?,
        };
        fleet.group.keepalive_timers =
            target.sdk.map(|_| KeepaliveTimers::new(plan.fleet.clients, plan.fleet.keepalive));

        let end_ns = fleet.drive.now_ns() + plan.fleet.hold.as_nanos() as u64;
        while fleet.drive.now_ns() < end_ns && !fleet.drive.is_interrupted() {
            let line = fleet.run_one_sample()?;
            (&samples).write_all(line.as_bytes())?;
        }

        fleet.report_overload(report);
        if let Err(error) = fleet.drive.close_all_and_wait(plan.fleet.timeout) {
            report.add_note(error.to_string());
        }
        Ok(())
    })
}

fn start_cold(plan: &fleet::Plan, target: &Target) -> io::Result<ConnectedGroup> {
    let mut drive = target.new_event_loop("naming", plan.clients)?;
    drive.set_connecting_max(STORM_CONNECTING_MAX);
    drive.expect_abandoned_attempts(plan.clients);

    let mut group = ClientGroup::new(plan.group_settings());
    group.redo = Some(Reconnector::for_sdk(plan.clients, target.sdk));
    group.schedule_keepalives(plan.clients, drive.now_ns());
    Ok(ConnectedGroup { group, drive })
}

fn start_complete(
    plan: &fleet::Plan,
    target: &Target,
    report: &mut Report,
) -> io::Result<ConnectedGroup> {
    let mut fleet = phases::connect(plan.group_settings(), &plan.phase_settings(), target, report)?;
    let wrong = fleet.group.wait_for_convergence(&mut fleet.drive)?;
    if wrong > 0 {
        return Err(io::Error::other(format!("{wrong} lists are wrong before the overload")));
    }

    fleet.group.redo.get_or_insert_with(|| Reconnector::for_sdk(plan.clients, target.sdk));
    fleet.group.oracle.expect_complete_lists();
    Ok(fleet)
}

impl ConnectedGroup {
    fn run_one_sample(&mut self) -> io::Result<String> {
        let Self { group, drive } = self;
        let end_ns = drive.now_ns() + SAMPLE_INTERVAL.as_nanos() as u64;
        group.keepalive.restart(drive.now_ns(), SAMPLE_INTERVAL);

        while drive.now_ns() < end_ns && !drive.is_interrupted() {
            drive.connect_more(group.client_count());
            group.run_once(end_ns, drive)?;
        }

        let keepalives = group.keepalive.total_histogram();
        let sample = json!({
            "complete_clients": group.complete,
            "lost_connections": drive.lost_connections().0,
            "keepalives": keepalives.len(),
            "keepalive_ns_p99": keepalives.value_at_quantile(0.99),
            "generator_delay_ns": drive.take_max_poll_gap_ns(),
        });
        Ok(format!("{sample}\n"))
    }

    fn report_overload(&self, report: &mut Report) {
        let Self { group, drive } = self;
        let missing = group.oracle.missing_instances();
        report.add_count("clients_held", group.complete as u64, "complete clients at the end");
        report.add_count("missing_instances", missing, "live instances ever missing");
        report_timeouts(drive, report);
        report.add_note(Reconnector::describe_losses(drive.lost_connections().1));

        report_errors(&[(missing, "live instances were missing from a subscriber's list")], report);
        group.report_wrong_responses(report);
    }
}
