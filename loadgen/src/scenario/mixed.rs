//! `mixed`: the `fleet` clients, plus scheduled queries, list calls and short-lived registrations.

use super::Target;
use super::clients::mix::MixedCalls;
use super::clients::phases;
use super::fleet;
use crate::report::Report;
use std::io;

#[derive(Debug, Clone)]
pub struct Plan {
    pub fleet: fleet::Plan,
    /// Calls per second, in addition to the calls that the `fleet` scenario makes.
    pub rate: usize,
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let workload = format!("{}, {} mixed calls/s", plan.fleet.describe_workload(), plan.rate);
    let phases = plan.fleet.phase_settings();
    target.run_on_threads("mixed", workload, |target, report| {
        let mut connected = phases::connect(plan.fleet.group_settings(), &phases, target, report)?;
        let mut mix = MixedCalls::new(
            target.team.thread_share(plan.rate),
            &target.team.name_prefix(&plan.fleet.run),
        );
        mix.start_measurement(phases.hold, connected.drive.now_ns());
        connected.group.mix = Some(mix);
        connected.run_measurement(&phases, target, report)
    })
}
