//! The first login of each user, and the storm in which all processes log in together.

use super::layout::Company;
use super::login_burst::{Burst, BurstResult, Login};
use super::plan::{LoginMode, Plan};
use crate::auth::AccessToken;
use crate::engine::interrupt;
use crate::report::Report;
use crate::scenario::{CostSnapshot, Target};
use std::io;

/// Concurrent first logins: enough to occupy a server's bcrypt threads, but not to fill a queue.
const FIRST_LOGINS_MAX: usize = 16;

/// Returns the token of each process; none without authentication or without a fleet.
pub(super) fn log_in(
    plan: &Plan,
    company: &Company,
    target: &Target,
    report: &mut Report,
) -> io::Result<Vec<AccessToken>> {
    let Some(password) = plan.password_for(target) else { return Ok(Vec::new()) };
    let nodes = target.http_addresses();
    let users = company.applications.len();
    let login = |user: usize, node: usize| Login {
        user: &company.applications[user % users].name,
        node: nodes[node % nodes.len()],
    };

    let mut run = |name, logins: &[Login<'_>], concurrency| {
        let burst = Burst { logins, password, concurrency, timeout: plan.timeout };
        run_and_report(name, &burst, target, report)
    };

    let first_count = match plan.logins {
        LoginMode::Both => users * nodes.len(),
        LoginMode::PerUser => users,
        LoginMode::Storm => 0,
    };
    let first: Vec<_> = (0..first_count).map(|at| login(at, at % users + at / users)).collect();
    let first_tokens = run("first_login", &first, FIRST_LOGINS_MAX)?;

    let storm: Vec<_> = match (plan.logins, plan.only_logins) {
        (LoginMode::PerUser, _) => Vec::new(),
        (_, Some(clients)) => (0..clients).map(|at| login(at, at % users + at / users)).collect(),
        (_, None) => {
            company.processes.iter().zip(0..).map(|(it, at)| login(it.application, at)).collect()
        }
    };
    let storm_tokens = run("storm_login", &storm, usize::MAX)?;

    if plan.only_logins.is_some() || interrupt::is_interrupted() {
        return Ok(Vec::new());
    }

    // A process without a token of its own shares one, so that the fleet can still be measured.
    let mut tokens = Vec::new();
    for (user, application) in company.applications.iter().enumerate() {
        let own = |process: usize| storm_tokens.get(process).cloned().flatten();
        let first = first_tokens.get(user).cloned().flatten();
        let shared = match first.or_else(|| application.processes.clone().find_map(own)) {
            Some(token) => token,
            None => AccessToken::log_in(nodes[0], &application.name, password)?,
        };
        tokens.extend(
            application.processes.clone().map(|it| own(it).unwrap_or_else(|| shared.clone())),
        );
    }
    Ok(tokens)
}

/// Reports figures whose names begin with `name`. Returns the token of each successful login.
fn run_and_report(
    name: &'static str,
    burst: &Burst<'_>,
    target: &Target,
    report: &mut Report,
) -> io::Result<Vec<Option<AccessToken>>> {
    if burst.logins.is_empty() {
        return Ok(Vec::new());
    }

    let before = CostSnapshot::capture_at(target.server.as_ref(), target.team.now_ns())?;
    let BurstResult { tokens, latency, rejected, first_error } = burst.run(target)?;
    let after = CostSnapshot::capture_at(target.server.as_ref(), target.team.now_ns())?;

    let label = name.replace('_', " ");
    let count = tokens.iter().flatten().count() as u64 + rejected;
    let seconds = (after.at_ns - before.at_ns) as f64 / 1e9;
    report.add_count(&format!("{name}s"), count, &format!("{label}s"));
    report.add_count(&format!("{name}s_rejected"), rejected, &format!("{label}s rejected"));
    report.add_figure(
        &format!("{name}s_s"),
        seconds,
        &format!("{label}s took"),
        format!("{seconds:.2} s"),
    );
    report.add_series(name, &label, &latency);
    after.report_cpu_per_item(&before, name, count, report);

    if let Some(reason) = first_error {
        report.fail(format!("{rejected} {label}s rejected, first: {reason}"));
    }
    Ok(tokens)
}
