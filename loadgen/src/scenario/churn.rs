//! `churn`: clients register several instances each and subscribe to other clients' services. Some
//! keep changing an instance's metadata. Measures how long a change takes to reach all subscribers.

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
    /// The number of registrations, and of subscriptions, per client; at most 100.
    pub per_client: usize,
    /// The number of instances, and of subscribers, per service.
    pub per_service: usize,
    pub metadata_bytes: usize,
    /// Percentage of clients that change their metadata, each once per `change_period`.
    pub changers_percent: usize,
    pub change_period: Duration,
    pub keepalive: Duration,
    pub settle: Duration,
    pub hold: Duration,
    pub timeout: Duration,
    pub run: String,
}

/// Maximum registrations per client. Each takes two setup steps, which are counted in a `u8`.
pub const PER_CLIENT_MAX: usize = 100;

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let workload = format!(
        "{} clients, {} registrations and {} subscriptions each, {} a service, {} B metadata, \
         {} % change every {} s, keep-alive {} s, held {} s",
        plan.clients,
        plan.per_client,
        plan.per_client,
        plan.per_service,
        plan.metadata_bytes,
        plan.changers_percent,
        plan.change_period.as_secs_f64(),
        plan.keepalive.as_secs_f64(),
        plan.hold.as_secs_f64()
    );
    let settings = GroupSettings {
        clients: plan.clients,
        per_client: plan.per_client.clamp(1, PER_CLIENT_MAX),
        per_service: plan.per_service,
        metadata_bytes: plan.metadata_bytes,
        keepalive: plan.keepalive,
        changers: (plan.clients * plan.changers_percent.min(100)).div_ceil(100),
        change_period: plan.change_period,
        timeout: plan.timeout,
        run: plan.run.clone(),
    };
    let phases =
        PhaseSettings { warmup_clients: plan.warmup_clients, settle: plan.settle, hold: plan.hold };
    target.run_on_threads("churn", workload, |target, report| {
        phases::connect(settings.clone(), &phases, target, report)?
            .run_measurement(&phases, target, report)
    })
}
