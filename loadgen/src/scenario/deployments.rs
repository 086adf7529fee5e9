//! Simulates deployments by restarting clients at a fixed rate: each disconnects and reconnects.

use super::clients::coprime_stride;
use super::schedule::Schedule;
use crate::drive::EventLoop;
use crate::report::Report;
use std::collections::HashSet;
use std::time::Duration;

/// Number of clients to try per deployment; busy ones are skipped.
const RESTART_ATTEMPTS: usize = 8;

pub(super) struct RestartScheduler {
    schedule: Schedule,
    clients: u64,
    /// The step between restarted clients, which spreads deployments over the services.
    stride: u64,
    last_client: u64,
    restarting: HashSet<u32>,
    started: u64,
    skipped: u64,
}

impl RestartScheduler {
    pub(super) fn new(clients: usize) -> Self {
        Self {
            schedule: Schedule::new(Duration::ZERO, 0, 0),
            clients: clients as u64,
            stride: coprime_stride(clients as u64),
            last_client: 0,
            restarting: HashSet::new(),
            started: 0,
            skipped: 0,
        }
    }

    /// Schedules `rate` deployments per second, and resets the counts.
    pub(super) fn start_at_rate(&mut self, rate: usize, now_ns: u64) {
        self.schedule = Schedule::new(Duration::from_secs(1), rate, now_ns);
        (self.started, self.skipped) = (0, 0);
    }

    pub(super) fn stop(&mut self) {
        self.schedule = Schedule::new(Duration::ZERO, 0, 0);
    }

    pub(super) fn due_ns(&self) -> u64 {
        self.schedule.due_ns()
    }

    /// If a deployment is due, reconnects an eligible client, whose calls in flight are lost. The
    /// caller resets that client's state.
    pub(super) fn restart_due_client(
        &mut self,
        drive: &mut EventLoop,
        is_eligible: impl Fn(u32) -> bool,
    ) -> Option<u32> {
        self.schedule.pop_due(drive.now_ns())?;
        for _ in 0..RESTART_ATTEMPTS {
            self.last_client = (self.last_client + self.stride) % self.clients;
            let client = self.last_client as u32;
            if drive.is_ready(client) && !self.is_restarting(client) && is_eligible(client) {
                drive.disconnect(client);
                drive.reopen(client, None);
                self.restarting.insert(client);
                self.started += 1;
                return Some(client);
            }
        }
        self.skipped += 1;
        None
    }

    pub(super) fn is_restarting(&self, client: u32) -> bool {
        self.restarting.contains(&client)
    }

    /// Ends a client's restart. Returns false if it was not restarting.
    pub(super) fn finish_restart(&mut self, client: u32) -> bool {
        self.restarting.remove(&client)
    }

    pub(super) fn report_results(&self, module: &str, report: &mut Report) {
        let label = format!("{module} clients restarted");
        report.add_count(&format!("{module}_restarts"), self.started, &label);
        if self.skipped > 0 {
            report.add_note(format!("{} deployments skipped: the clients were busy", self.skipped));
        }
    }
}
