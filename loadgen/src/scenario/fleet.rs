//! The `fleet` scenario: many clients, each with one instance and one subscription, send
//! keep-alives and take turns changing metadata. Each must end up with the correct instance list.

use super::Target;
use super::clients::GroupSettings;
use super::clients::phases::{self, PhaseSettings};
use crate::report::Report;
use std::io;
use std::time::Duration;

#[derive(Debug, Clone)]
pub struct Plan {
    pub clients: usize,
    /// Number of clients to connect before the baseline memory measurement.
    pub warmup_clients: usize,
    /// Number of instances, and of subscribers, per service.
    pub per_service: usize,
    pub keepalive: Duration,
    pub settle: Duration,
    pub hold: Duration,
    /// Interval between successive metadata changes; zero disables them.
    pub change_every: Duration,
    /// Maximum time without progress while waiting for clients to complete setup or converge.
    pub timeout: Duration,
    pub run: String,
}

impl Plan {
    pub(super) fn group_settings(&self) -> GroupSettings {
        GroupSettings {
            clients: self.clients,
            per_client: 1,
            per_service: self.per_service,
            metadata_bytes: 0,
            keepalive: self.keepalive,
            changers: self.clients,
            change_period: self.change_every.saturating_mul(self.clients as u32),
            timeout: self.timeout,
            run: self.run.clone(),
        }
    }

    pub(super) fn phase_settings(&self) -> PhaseSettings {
        PhaseSettings { warmup_clients: self.warmup_clients, settle: self.settle, hold: self.hold }
    }

    pub(super) fn describe_workload(&self) -> String {
        format!(
            "{} clients, {} a service, keep-alive {} s, held {} s, a change every {} ms",
            self.clients,
            self.per_service,
            self.keepalive.as_secs_f64(),
            self.hold.as_secs_f64(),
            self.change_every.as_millis()
        )
    }
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    target.run_on_threads("fleet", plan.describe_workload(), |target, report| {
        let settings = plan.phase_settings();
        let mut fleet = phases::connect(plan.group_settings(), &settings, target, report)?;
        fleet.run_measurement(&settings, target, report)?;

        // After an exit, a kernel thread would close the sockets, possibly on the server's CPU.
        if let Err(error) = fleet.drive.close_all_and_wait(plan.timeout) {
            report.add_note(error.to_string());
        }
        Ok(())
    })
}
