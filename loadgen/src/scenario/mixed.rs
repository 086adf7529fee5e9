//! `mixed`: the clients of `fleet`, which also send queries, list requests and short registrations
//! on a schedule.

use super::Target;
use super::crowd::mix::Mix;
use super::crowd::phases;
use super::fleet;
use crate::report::Report;
use std::io;

/// The settings of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    pub fleet: fleet::Plan,
    /// Calls per second besides those of `fleet`.
    pub rate: usize,
}

/// Connects the clients, holds them under mixed load, checks the lists, and reports.
pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let workload = format!("{}, {} mixed calls/s", plan.fleet.workload(), plan.rate);
    let phases = plan.fleet.phases();
    target.in_threads("mixed", workload, |target, report| {
        let mut connected = phases::connect(plan.fleet.crowd_settings(), &phases, target, report)?;
        let mut mix = Mix::new(target.team.share(plan.rate), &target.team.name(&plan.fleet.run));
        mix.measure(phases.hold, connected.drive.now_ns());
        connected.crowd.mix = Some(mix);
        connected.hold(&phases, target, report)
    })
}
