//! `production`: many mostly idle applications, with deployments and config changes.
//!
//! Each application has a naming and a config connection, which run on separate threads. All
//! threads pass three barriers: after config setup, after naming setup, and after reporting.

use super::clients::{ClientGroup, GroupSettings};
use super::config::{self, ConfigClients};
use super::{CostSnapshot, Target};
use crate::report::Report;
use crate::team;
use std::io;
use std::time::Duration;

const REGISTRATIONS: usize = 5;
const SUBSCRIPTIONS: usize = 20;
const LISTENERS: usize = 10;

/// The replica count: this many applications provide the same services and use the same configs.
const REPLICAS: usize = 10;

const METADATA_BYTES: usize = 128;
const CONTENT_BYTES: usize = 1_024;

/// With fewer applications, a thread has too few services for one application's subscriptions.
const APPLICATIONS_PER_THREAD_MIN: usize = REPLICAS * SUBSCRIPTIONS / REGISTRATIONS;

#[derive(Debug, Clone)]
pub struct Plan {
    pub applications: usize,
    /// The number of application restarts per second.
    pub deploy_rate: usize,
    pub publish_rate: usize,
    pub keepalive: Duration,
    pub warmup: Duration,
    pub hold: Duration,
    /// Maximum time without progress while waiting for clients to complete setup or converge.
    pub timeout: Duration,
    pub keeps_configs: bool,
    pub run: String,
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let threads = target.threads;
    if plan.applications < APPLICATIONS_PER_THREAD_MIN * threads {
        return Err(io::Error::other(format!(
            "production needs at least {APPLICATIONS_PER_THREAD_MIN} applications per thread"
        )));
    }
    let state = |is_on| if is_on { "on" } else { "off" };
    let workload = format!(
        "{} applications, {} deployments/s, {} config changes/s, keep-alive {} s, held {} s, \
         authentication {}, TLS {}",
        plan.applications,
        plan.deploy_rate,
        plan.publish_rate,
        plan.keepalive.as_secs_f64(),
        plan.hold.as_secs_f64(),
        state(target.token.is_some()),
        state(target.tls.is_some()),
    );
    target.run_on_n_threads(2 * threads, "production", workload, |target, report| {
        let index = target.team.index();
        let share = |total| team::share(total, index % threads, threads);
        let plan = Plan {
            applications: share(plan.applications),
            deploy_rate: share(plan.deploy_rate),
            publish_rate: share(plan.publish_rate),
            run: target.team.name_prefix(&plan.run),
            ..*plan
        };
        let run_thread = if index < threads { run_naming_thread } else { run_config_thread };
        run_thread(&plan, target, report)
    })
}

fn run_naming_thread(plan: &Plan, target: &Target, report: &mut Report) -> io::Result<()> {
    let drive = &mut target.new_event_loop("naming", plan.applications)?;
    let settings = GroupSettings {
        clients: plan.applications,
        per_client: REGISTRATIONS,
        per_service: REPLICAS,
        metadata_bytes: METADATA_BYTES,
        keepalive: plan.keepalive * config::SETUP_KEEPALIVE_FACTOR,
        changers: 0,
        change_period: Duration::ZERO,
        timeout: plan.timeout,
        run: plan.run.clone(),
    };
    let mut group = ClientGroup::with_fan_out(settings, SUBSCRIPTIONS / REGISTRATIONS);
    group.barrier(&target.team, drive)?;
    group.connect_up_to(plan.applications, drive)?;
    group.wait_for_convergence(drive)?;
    group.barrier(&target.team, drive)?;
    group.set_keepalive(plan.keepalive, drive.now_ns());
    group.deployments.start_at_rate(plan.deploy_rate, drive.now_ns());
    group.run_for(plan.warmup, drive)?;

    group.start_measurement(plan.hold, drive);
    // Lists may lack the instances of restarting applications, so this is not a steady state.
    group.oracle.set_steady(false);
    group.deployments.start_at_rate(plan.deploy_rate, drive.now_ns());
    let before = CostSnapshot::capture(target.server.as_ref(), drive)?;
    group.run_for(plan.hold, drive)?;
    let after = CostSnapshot::capture(target.server.as_ref(), drive)?;

    group.stop_changes();
    group.connect_up_to(plan.applications, drive)?;
    let stale = group.wait_for_convergence(drive)?;
    report.add_count("clients_held", drive.ready_count() as u64, "clients held");
    after.report_server_usage(&before, None, report);
    after.report_traffic(&before, report);
    after.report_generator_cpu(&before, report);
    group.deployments.report_results("naming", report);
    group.report_results(stale, drive, report);
    group.barrier(&target.team, drive)
}

fn run_config_thread(plan: &Plan, target: &Target, report: &mut Report) -> io::Result<()> {
    let drive = &mut target.new_event_loop("config", plan.applications)?;
    let settings = config::Plan {
        clients: plan.applications,
        configs: plan.applications / REPLICAS * LISTENERS,
        per_client: LISTENERS,
        content_bytes: CONTENT_BYTES,
        publish_rate: plan.publish_rate,
        query_rate: 0,
        keepalive: plan.keepalive,
        hold: plan.hold,
        timeout: plan.timeout,
        run: plan.run.clone(),
    };
    let mut clients = ConfigClients::set_up(&settings, drive)?;
    clients.barrier(&target.team, drive)?;
    clients.barrier(&target.team, drive)?;
    clients.start_load(drive);
    clients.deployments.start_at_rate(plan.deploy_rate, drive.now_ns());
    clients.run_for(plan.warmup, drive)?;

    clients.start_measurement(drive);
    clients.deployments.start_at_rate(plan.deploy_rate, drive.now_ns());
    let before = CostSnapshot::capture(None, drive)?;
    clients.run_for(plan.hold, drive)?;
    let after = CostSnapshot::capture(None, drive)?;

    let behind = clients.wait_for_convergence(drive)?;
    report.add_count("clients_held", drive.ready_count() as u64, "clients held");
    after.report_traffic(&before, report);
    after.report_generator_cpu(&before, report);
    clients.deployments.report_results("config", report);
    clients.report_results(behind, drive, report);
    clients.barrier(&target.team, drive)?;
    if plan.keeps_configs { Ok(()) } else { clients.remove_configs(drive) }
}
