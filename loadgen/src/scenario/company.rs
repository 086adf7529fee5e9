//! `company`: the users, namespaces, Dubbo and Spring applications and configs of a large company.
//!
//! A run provisions the server, logs in, starts the fleet, and measures it under rolling
//! deployments and config changes. Names are the same in every run, and nothing is deleted.

mod accounts;
mod configs;
mod connections;
mod contents;
mod fleet;
mod layout;
mod lists;
mod login_burst;
mod logins;
mod metadata;
mod naming;
mod plan;
mod retries;
mod rollout;
mod seed;
mod wire;

pub use plan::{LoginMode, Plan, Shape, USER_PASSWORD_VARIABLE};

use super::{CostSnapshot, Target};
use crate::engine::interrupt;
use crate::report::Report;
use accounts::AdminClient;
use connections::Stage;
use fleet::Fleet;
use layout::Company;
use std::{fs, io};

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    plan.validate(target)?;
    let company = Company::new(&plan.shape);
    let mut report = Report::new(&target.name, "company", describe(plan, &company, target));

    let admin = AdminClient::new(target, plan.timeout);
    admin.create_namespaces(&company)?;
    if let Some(password) = plan.password_for(target) {
        admin.create_accounts(&company, password)?;
    }
    if plan.only_logins.is_none() {
        seed::publish_configs(&company, target, plan.timeout)?;
    }

    let tokens = logins::log_in(plan, &company, target, &mut report)?;
    if plan.only_logins.is_none() && !interrupt::is_interrupted() {
        admin.wait_for_permissions(&company, &tokens)?;

        let mut fleet = Fleet::new(plan, &company, target, tokens)?;
        let baseline = start_fleet(&mut fleet, plan, target, &mut report)?;
        let end = measure(&mut fleet, plan, &mut report)?;
        end.report_instance_memory(&baseline, company.instance_count(), &mut report);
        company.report_size(&mut report);
        fleet.finish(&mut report)?;
    }

    if interrupt::is_interrupted() {
        report.add_note("interrupted: figures are of the part that was run".to_owned());
    }
    Ok(report)
}

/// Starts all processes. Returns the costs with all connections and configs, but no instances.
fn start_fleet(
    fleet: &mut Fleet<'_>,
    plan: &Plan,
    target: &Target,
    report: &mut Report,
) -> io::Result<CostSnapshot> {
    let start = CostSnapshot::capture_at(target.server.as_ref(), target.team.now_ns())?;
    fleet.connect()?;
    fleet.run_stage(Stage::Listen, "processes with configs")?;
    fleet.run_for(plan.settle)?;
    let baseline = fleet.capture_costs()?;

    fleet.run_stage(Stage::Register, "processes registered")?;
    fleet.run_stage(Stage::Subscribe, "processes subscribed")?;
    let is_complete = fleet.wait_for_convergence()?;

    let end = fleet.capture_costs()?;
    let seconds = (end.at_ns - start.at_ns) as f64 / 1e9 - plan.settle.as_secs_f64();
    if is_complete {
        report.add_figure("startup_s", seconds, "fleet started in", format!("{seconds:.1} s"));
        end.report_cpu_per_item(&start, "process", plan.shape.process_count() as u64, report);
        if let Some(path) = &plan.ready_file {
            fs::write(path, "").map_err(|error| {
                io::Error::other(format!("failed to create {}: {error}", path.display()))
            })?;
        }
    } else if !interrupt::is_interrupted() {
        report.fail("some processes had wrong lists or configs after the start".to_owned());
    }
    Ok(baseline)
}

/// Runs the warm-up and the measured time. Returns the costs at the end.
fn measure(fleet: &mut Fleet<'_>, plan: &Plan, report: &mut Report) -> io::Result<CostSnapshot> {
    fleet.start_changes();
    fleet.run_for(plan.warmup)?;

    fleet.start_measurement();
    let before = fleet.capture_costs()?;
    fleet.hold()?;
    let after = fleet.capture_costs()?;

    after.report_server_usage(&before, None, report);
    after.report_traffic(&before, report);
    after.report_generator_cpu(&before, report);
    Ok(after)
}

fn describe(plan: &Plan, company: &Company, target: &Target) -> String {
    let nodes = target.node_count();
    let logins = if target.token.is_some() { plan.logins.name() } else { "none" };
    if let Some(clients) = plan.only_logins {
        let users = company.applications.len();
        return format!("{clients} clients of {users} users, logins {logins}, {nodes} node(s)");
    }

    let state = |is_on| if is_on { "on" } else { "off" };
    format!(
        "{}, {} deployments/s, {} config changes/s, keep-alive {} s, held {} s, logins {logins}, \
         TLS {}, gzip {}, {nodes} node(s){}",
        plan.shape,
        plan.deploy_rate,
        plan.publish_rate,
        plan.keepalive.as_secs_f64(),
        plan.hold.as_secs_f64(),
        state(target.tls.is_some()),
        state(target.accepts_gzip),
        target.describe_timeouts(),
    )
}
