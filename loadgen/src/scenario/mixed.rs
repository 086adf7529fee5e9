//! `mixed`: the clients of `fleet`, which also send queries, list requests and short registrations
//! on a schedule.

use super::Target;
use super::crowd::mix::Mix;
use super::crowd::stay;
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
    let stay = plan.fleet.stay();
    target.in_threads("mixed", workload, |target, report| {
        let mut gathered = stay::gather(plan.fleet.habits(), &stay, target, report)?;
        let mut mix = Mix::new(target.team.share(plan.rate), &target.team.name(&plan.fleet.run));
        mix.measure(stay.hold, gathered.drive.now_ns());
        gathered.crowd.mix = Some(mix);
        gathered.hold(&stay, target, report)
    })
}
