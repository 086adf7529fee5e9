//! The phases of a run with a crowd: connect, hold with changes, settle; and the cost of each.

use super::redo::{self, Redo};
use super::{Crowd, CrowdSettings, Drive};
use crate::report::Report;
use crate::scenario::{Costs, Target};
use std::io;
use std::time::Duration;

/// The duration of each phase.
#[derive(Debug, Clone, Copy)]
pub(in crate::scenario) struct Stay {
    /// Clients before memory is measured for the first time: the server has then allocated its
    /// tables and pools.
    pub(in crate::scenario) warmup_clients: usize,
    /// Pause before each measurement.
    pub(in crate::scenario) settle: Duration,
    pub(in crate::scenario) hold: Duration,
}

/// A crowd and its event loop.
pub(in crate::scenario) struct Gathered {
    pub(in crate::scenario) crowd: Crowd,
    pub(in crate::scenario) drive: Drive,
}

/// Connects this thread's share of the clients, and reports the cost of setting up and of holding a
/// client. Each thread has its own services. In a cluster the clients fail over.
pub(in crate::scenario) fn gather(
    habits: CrowdSettings,
    stay: &Stay,
    target: &Target,
    report: &mut Report,
) -> io::Result<Gathered> {
    let team = &target.team;
    let (all, per_service) = (habits.clients, habits.per_service.min(habits.clients));
    target.check_divisible(all / per_service.max(1), "services")?;
    let clients = team.share(all);
    let (changers, run) = (team.share(habits.changers), team.name(&habits.run));
    let habits = CrowdSettings { clients, changers, run, ..habits };
    let mut drive = target.drive("naming", clients)?;
    let mut crowd = Crowd::new(habits);
    if target.node_count() > 1 {
        crowd.redo = Some(Redo::new(clients, redo::PERIOD));
    }
    let server = target.server.as_ref();
    let warm = team.share(stay.warmup_clients).min(clients);
    crowd.grow(warm, &mut drive)?;
    crowd.barrier(team, &mut drive)?;
    crowd.hold(stay.settle, &mut drive)?;
    let first = Costs::now(server, &drive)?;
    crowd.grow(clients, &mut drive)?;
    crowd.barrier(team, &mut drive)?;
    let whole = Costs::now(server, &drive)?;
    crowd.hold(stay.settle, &mut drive)?;
    let held = Costs::now(server, &drive)?;
    let grown = clients - warm;
    if grown > 0 {
        let rate = grown as f64 * 1e9 / (whole.at_ns - first.at_ns).max(1) as f64;
        report.figure("whole_clients_per_s", rate, "complete clients/s", format!("{rate:.0}"));
        whole.report_each(&first, "whole_client", grown as u64, report);
        whole.note_limit(&first, "the set-up rate", report);
    }
    held.report_memory(&first, grown, report);
    Ok(Gathered { crowd, drive })
}

impl Gathered {
    /// Runs the measured part, then checks the lists and reports all results.
    pub(in crate::scenario) fn hold(
        &mut self,
        stay: &Stay,
        target: &Target,
        report: &mut Report,
    ) -> io::Result<()> {
        let Self { crowd, drive } = self;
        let server = target.server.as_ref();
        crowd.measure(stay.hold, drive);
        let before = Costs::now(server, drive)?;
        let answered = crowd.keepalives_answered;
        crowd.hold(stay.hold, drive)?;
        let after = Costs::now(server, drive)?;
        let answered = crowd.keepalives_answered - answered;
        report.count("clients_held", drive.ready() as u64, "clients held");
        if let Some(redo) = &crowd.redo {
            report.count("asked_to_leave", redo.asked_to_leave, "clients redirected");
            report.count("clients_returned", redo.failover.returned, "clients failed over");
        }
        after.report_server(&before, Some(("keepalive", answered)), report);
        after.report_own(&before, report);
        self.finish(report)
    }

    /// Waits for the final state and reports the results.
    pub(in crate::scenario) fn finish(&mut self, report: &mut Report) -> io::Result<()> {
        let behind = self.crowd.settle(&mut self.drive)?;
        self.crowd.report(behind, &mut self.drive, report);
        Ok(())
    }
}
