//! `nacre app`.

use crate::args::app::AppCommand;
use crate::client::Session;
use crate::diagnosis::format_problem;
use crate::error::Error;
use crate::listing::{Listing, Part};
use crate::output::{format_time, mark_shortage, mark_status, note, pluralize, table, time_cell};
use crate::restarts::describe_status;
use crate::{namespace, timeline};
use nacre_messages::applications::{
    Application, ApplicationConfig, ApplicationList, ApplicationProcess, ApplicationSummary,
    NameSource, ProcessCoverage, UnattributedClients, UsedService,
};
use nacre_messages::operator_edits::OperatorEdit;
use nacre_messages::requests::{GetApplication, ListApplications};
use nacre_messages::resource_status::{ResourceStatus, StatusCause};
use nacre_messages::timeline::TimelineEvent;
use nacre_messages::to_json;
use nacre_runtime::escape::one_line;
use nacre_terminal::colour::Tone;
use nacre_transport::outbound::authority;

pub fn run(session: &mut Session, command: &AppCommand) -> Result<(), Error> {
    match command {
        AppCommand::List(scope) => {
            let header =
                &["NAME", "PROCESSES", "AVAILABLE INSTANCES", "CONFIGS", "CALLS", "SDK?", "STATUS"];
            Listing { noun: "running applications", header, fetch: &list }.print(session, *scope)
        }
        AppCommand::Show { name } => {
            let namespace_id = Some(session.namespace.clone());
            let mut found =
                session.client.send(&GetApplication { namespace_id, name: name.clone() })?;
            found.events.iter_mut().flatten().for_each(TimelineEvent::derive_sentence);
            session.output.print(&to_json(&found), || describe(&found))?;

            describe_gaps(&found.unattributed, &found.coverage).iter().for_each(|text| note(text));
            Ok(())
        }
    }
}

pub fn fetch_applications(session: &Session) -> Result<ApplicationList, Error> {
    let request = ListApplications { namespace_id: Some(session.namespace.clone()) };
    session.client.send(&request)
}

fn list(session: &Session) -> Result<Part, Error> {
    let list = fetch_applications(session)?;
    namespace::warn_if_unknown(session);

    let notes = describe_gaps(&list.unattributed, &list.coverage);
    Ok(Part { notes, ..Part::new(to_json(&list), list.rows.iter().map(summary_row)) })
}

fn summary_row(row: &ApplicationSummary) -> [String; 7] {
    let available = format!("{} of {}", row.available_instances, row.instances);
    [
        row.name.clone(),
        row.processes.to_string(),
        mark_shortage(available, row.available_instances as u64, row.instances as u64),
        row.configs.to_string(),
        row.calls.to_string(),
        row.sdks.join(", "),
        describe_causes(row.status, &row.causes),
    ]
}

/// The status with its most urgent cause.
fn describe_causes(status: ResourceStatus, causes: &[StatusCause]) -> String {
    let text = causes.first().map_or(status.to_string(), |cause| format!("{status} ({cause})"));
    mark_status(text, status)
}

fn describe_gaps(unattributed: &[UnattributedClients], coverage: &ProcessCoverage) -> Vec<String> {
    let mut notes = Vec::new();
    for UnattributedClients { address, connections, candidates } in unattributed {
        let owners =
            if candidates.is_empty() { "any of them".to_owned() } else { candidates.join(" or ") };
        notes.push(format!(
            "the processes at {address} cannot be told apart: {} may belong to {owners}; \
             let them report their names, as with -Dproject.name",
            pluralize(*connections, "connection")
        ));
    }
    for gap in coverage.gaps() {
        notes.push(format!("warning: processes may be missing: {gap}"));
    }
    notes
}

fn section<T, const N: usize>(
    title: &str,
    header: [&str; N],
    rows: &[T],
    to_cells: impl Fn(&T) -> [String; N],
) -> String {
    if rows.is_empty() {
        return format!("\n{title}: none\n");
    }
    format!("\n{title}\n{}", table(header, rows.iter().map(to_cells)))
}

fn describe(app: &Application) -> String {
    let source = match app.name_source {
        NameSource::Reported => "it reports this name",
        NameSource::Dubbo => "this is its name in Dubbo",
        NameSource::Service => "named after its service",
        NameSource::Address => "named after its address",
    };
    let heading = format!("Application {} in namespace {} ({source})", app.name, app.namespace_id);
    let mut text = format!("{}\nStatus: {}\n", one_line(&heading), app.status);
    for cause in &app.causes {
        let since = cause.since.map(|it| format!(", since {} UTC", format_time(it)));
        text += &format!("  {}{}\n", one_line(&cause.to_string()), since.unwrap_or_default());
    }

    let header = [
        "ADDRESS",
        "SDK?",
        "INSTANCES",
        "CONNECTED (UTC)?",
        "SINCE THE LAST CONFIG CHANGE",
        "STATUS",
    ];
    text += &section("Processes", header, &app.processes, process_row);
    if !app.edits.rows.is_empty() {
        let header = ["TARGET", "EDIT", "USER", "SINCE (UTC)"];
        text += &section("Left by operators", header, &app.edits.rows, edit_row);
    }
    let header = ["GROUP", "DATA ID", "CHANGED (UTC)", "STARTED SINCE", "NOT STARTED", "UNKNOWN?"];
    text += &section("Configs", header, &app.configs, config_row);
    let header = ["GROUP", "SERVICE", "PROCESSES", "OUTAGE", "STATUS"];
    text += &section("Registers", header, &app.services, service_row);
    text += &section("Calls", header, &app.calls, service_row);
    text += &section("Callers", ["NAMESPACE", "APPLICATION", "PROCESSES"], &app.callers, |it| {
        [it.namespace_id.clone(), it.name.clone(), it.processes.to_string()]
    });

    text + &describe_problems(app) + &describe_events(app)
}

fn describe_problems(app: &Application) -> String {
    let mut text = match (app.problem_count, &app.coverage.silent[..]) {
        (0, []) => "\nProblems: none\n".to_owned(),
        (0, _) => "\nProblems: unknown; the nodes that responded report none\n".to_owned(),
        _ => "\nProblems\n".to_owned(),
    };
    text.extend(app.problems.iter().map(format_problem));

    if let more @ 1.. = app.problem_count.saturating_sub(app.problems.len()) {
        text += &format!("and {more} more; see `nacre problems --client ADDRESS`\n");
    }
    text
}

fn describe_events(app: &Application) -> String {
    let Some(events) = &app.events else {
        return "\nTimeline: unknown, because it cannot be read\n".to_owned();
    };

    let mut text = section("Timeline", ["TIME (UTC)", "EVENT"], events, |it| {
        [time_cell(it.time), timeline::to_cell(it, false)]
    });
    for node in &app.silent_timelines {
        text += &format!("the events of node {} are missing\n", one_line(node));
    }
    text
}

fn process_row(process: &ApplicationProcess) -> [String; 6] {
    let mut address = process.address.clone();
    address.extend(process.source_address.iter().map(|source| format!(" via {source}")));
    if process.count > 1 {
        address += &format!(" ({} processes that cannot be told apart)", process.count);
    }

    [
        address,
        process.sdk.clone(),
        process.instances.join(", "),
        process.connected_time.map(time_cell).unwrap_or_default(),
        process.start.map(describe_status).unwrap_or_default().to_owned(),
        mark_status(process.status.to_string(), process.status),
    ]
}

fn edit_row(edit: &OperatorEdit) -> [String; 4] {
    let target = match edit.names.first() {
        Some(config) if edit.ip.is_empty() => config.to_string(),
        _ => authority(&edit.ip, edit.port.and_then(|it| u16::try_from(it).ok())),
    };
    [target, edit.describe(), edit.user.clone(), edit.since.map(time_cell).unwrap_or_default()]
}

fn config_row(config: &ApplicationConfig) -> [String; 6] {
    let count = |count: usize| config.modify_time.map(|_| count.to_string()).unwrap_or_default();
    [
        config.group_name.clone(),
        config.data_id.clone(),
        config.modify_time.map_or(Tone::Warning.mark("does not exist"), time_cell),
        count(config.starts.started),
        count(config.starts.not_started),
        count(config.starts.unknown),
    ]
}

fn service_row(service: &UsedService) -> [String; 5] {
    let outage = if service.down { "DOWN" } else { "" };
    [
        service.group_name.clone(),
        service.service_name.clone(),
        service.processes.to_string(),
        Tone::Bad.mark(outage),
        service.status.map(|it| mark_status(it.to_string(), it)).unwrap_or_default(),
    ]
}
