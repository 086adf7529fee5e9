//! Shows which processes have started since a config or a change was published.

use crate::change::args::RestartArgs;
use crate::client::Session;
use crate::config::api::Key;
use crate::error::Error;
use crate::output::{format_time, note, pluralize, table};
use nacre_messages::applications::{ProcessStart, RestartReport, StartCounts, StartStatus};
use nacre_messages::changes::Change;
use nacre_messages::requests::{ApiRequest, GetChangeRestarts, GetConfigRestarts};
use nacre_messages::verdict::Verdict;
use nacre_runtime::escape::one_line;
use std::time::Duration;

const LISTED_MAX: usize = 50;

/// The longest wait for a listener that may be reconnecting.
const WAIT_MS_MAX: u64 = 30_000;

/// The report is an addition to another command's output, so a failure is only noted.
fn fetch(
    session: &Session,
    request: &impl ApiRequest<Body = (), Response = RestartReport>,
) -> Option<RestartReport> {
    session.client.send_if_found(request).unwrap_or_else(|error| {
        note(&format!("it is unknown which processes have started since the change: {error}"));
        None
    })
}

pub fn of_config(session: &Session, key: &Key) -> Option<RestartReport> {
    let request = GetConfigRestarts {
        namespace_id: Some(session.namespace.clone()),
        group_name: Some(key.group.clone()),
        data_id: key.data_id.clone(),
    };
    fetch(session, &request)
}

/// Returns `None` unless the change is completed, and the server can tell. If a restart is
/// required, waits once for a listener that may be reconnecting.
pub fn of_change(session: &Session, change: &Change, args: RestartArgs) -> Option<RestartReport> {
    if change.state != "completed" {
        return None;
    }

    let request = GetChangeRestarts {
        change: session.change_params(change.id),
        ignore_unused: args.ignore_unused,
        ignore_reconnected: args.ignore_reconnected,
    };
    let read = || fetch(session, &request);

    let report = read()?;
    match report.retry_after_ms {
        Some(ms) if args.require_restart && ms <= WAIT_MS_MAX => {
            let seconds = ms.div_ceil(1_000);
            note(&format!("waiting {seconds} s for a process that may be reconnecting"));
            std::thread::sleep(Duration::from_secs(seconds));
            read()
        }
        _ => Some(report),
    }
}

/// If a restart is required, fails with exit code 1 unless all processes are known to have started.
pub fn require(
    change: &Change,
    report: Option<&RestartReport>,
    args: RestartArgs,
) -> Result<(), Error> {
    if !args.require_restart {
        return Ok(());
    }

    let id = change.id;
    let reason = match report {
        _ if change.state != "completed" => format!("change {id} is not completed"),
        None => "the server has not reported which processes have started".to_owned(),
        Some(RestartReport { reverted_by: Some(other), .. }) => {
            format!("change {other} rolls back change {id}")
        }
        Some(report) if !report.overwritten_configs.is_empty() => format!(
            "a later write has replaced what change {id} wrote to {}; check the later change, or \
             see nacre explain config",
            one_line(&report.overwritten_configs.join(", "))
        ),
        Some(report) => match report.verdict {
            Verdict::Yes => return Ok(()),
            Verdict::No => format!("not all processes have started since change {id}"),
            Verdict::Unknown => format!(
                "it is unknown whether all processes have started since change {id}; {}",
                remedy(report, args)
            ),
        },
    };
    Err(Error::Unmet(reason))
}

fn remedy(report: &RestartReport, args: RestartArgs) -> &'static str {
    match report.counts {
        _ if report.rows.iter().any(|it| it.has_other_content) => {
            "some have read another content: stop any gray release, and restart them"
        }
        _ if report.retry_after_ms.is_some() => {
            "an old process may still reconnect, or has not listened again yet, so try again"
        }
        StartCounts { unknown: 1.., .. } => {
            "restart those that stay unknown; a 1.x client always does"
        }
        _ if report.reconnected_count > 0 && !args.ignore_reconnected => {
            "restart the applications that have reconnected, or add --ignore-reconnected if none \
             of them reads these configs"
        }
        _ if !report.coverage.gaps().is_empty() => "some may be missing, so try again",
        StartCounts { started: 1.., .. } if !args.ignore_unused => {
            "if no application reads the configs that have no listener, add --ignore-unused"
        }
        _ => "no process uses its configs, or none that is connected",
    }
}

pub fn describe_status(status: StartStatus) -> &'static str {
    match status {
        StartStatus::Started => "started",
        StartStatus::NotStarted => "not started",
        StartStatus::Unknown => "unknown",
    }
}

pub fn describe(report: &RestartReport) -> String {
    let StartCounts { started, not_started, unknown } = report.counts;
    let since = format_time(report.since);
    let mut text = format!(
        "\nProcesses since the change at {since} UTC: \
         {started} started, {not_started} not started, {unknown} unknown\n"
    );

    let rows = &report.rows[..report.rows.len().min(LISTED_MAX)];
    if !rows.is_empty() {
        let header = ["APPLICATION", "ADDRESS", "NAMESPACE", "PROCESSES", "SINCE THE CHANGE"];
        text += &table(header, rows.iter().map(to_cells));
    }
    if let more @ 1.. = report.counts.total().saturating_sub(rows.iter().map(|it| it.count).sum()) {
        text += &format!("and {more} more, which exceed this list or your permissions\n");
    }

    let unused =
        report.unused_configs.iter().map(|it| format!("who reads {it}, which has no listener"));
    let reconnected = (report.reconnected_count > 0).then(|| {
        let names = report.reconnected.join(", ");
        format!(
            "what {} read before reconnecting: {names}",
            pluralize(report.reconnected_count, "other client")
        )
    });
    for gap in unused.chain(reconnected).chain(report.coverage.gaps()) {
        text += &format!("unknown: {}\n", one_line(&gap));
    }
    if let Some(ms) = report.retry_after_ms {
        text += &format!(
            "an old process without a connection counts as gone in {} s\n",
            ms.div_ceil(1_000)
        );
    }
    for config in &report.overwritten_configs {
        text += &format!("no longer in effect: the change of {}\n", one_line(config));
    }
    text + "not checked: processes that are stopped, have shut their SDK down, or have read over HTTP\n"
}

fn to_cells(row: &ProcessStart) -> [String; 5] {
    [
        row.application.as_deref().unwrap_or("(cannot be told apart)").to_owned(),
        row.address.clone(),
        row.namespace_id.clone(),
        row.count.to_string(),
        if row.has_other_content { "other content" } else { describe_status(row.status) }
            .to_owned(),
    ]
}
