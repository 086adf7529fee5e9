//! `nacre outage`, and the lines about outages in other commands.

use crate::args::ServiceName;
use crate::args::outage::OutageCommand;
use crate::client::{Client, Session};
use crate::error::Error;
use crate::namespace;
use crate::output::{Output, format_time, note, pluralize, table, time_cell};
use nacre_messages::requests::{DismissOutage, ListOutages};
use nacre_messages::timeline::{OpenOutage, OpenOutages, ServiceOutage, TimelineName};
use nacre_messages::to_json;
use nacre_messages::verdict::Verdict;
use nacre_runtime::escape::one_line;
use nacre_terminal::colour::Tone;
use serde_json::json;
use std::time::Duration;

/// How often, and how many times, `dismiss` checks whether the outage has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const POLLS_MAX: usize = 60;

pub fn run(
    session: &Session,
    has_namespace: bool,
    command: Option<&OutageCommand>,
) -> Result<u8, Error> {
    if let Some(OutageCommand::Dismiss(name)) = command {
        dismiss(session, name)?;
        return Ok(Verdict::Yes.exit_code());
    }

    let selected = if has_namespace { &*session.namespace } else { "" };
    let outages = fetch_list(&session.client, selected, true)?;
    if has_namespace && outages.rows.is_empty() {
        namespace::require_known(session)?;
    }
    list(&outages, session.output)
}

/// An empty namespace selects all.
pub fn fetch(client: &Client, namespace: &str) -> Result<OpenOutages, Error> {
    fetch_list(client, namespace, false)
}

/// With `is_strict`, the server denies a user who may read nothing of the selection.
fn fetch_list(client: &Client, namespace: &str, is_strict: bool) -> Result<OpenOutages, Error> {
    let request = ListOutages {
        namespace_id: Some(namespace.to_owned()),
        per_service: true,
        strict: is_strict,
    };
    client.send(&request)
}

/// Exits with 1 if a service is down, and with 2 if the server cannot tell.
fn list(outages: &OpenOutages, output: Output) -> Result<u8, Error> {
    let unknown = Vec::from_iter(outages.uncertainty().map(str::to_owned));

    output.print(&to_json(outages), || {
        let mut text = String::new();
        if !outages.rows.is_empty() {
            let rows =
                outages.rows.iter().flat_map(|row| row.services.iter().map(|it| to_cells(row, it)));
            text = table(["NAMESPACE", "GROUP", "SERVICE", "SINCE (UTC)", "SUBSCRIBERS"], rows);
        } else if unknown.is_empty() {
            text += "no service that you may read is down\n";
        }

        text.extend(unknown.iter().map(|reason| format!("unknown: {reason}\n")));
        text
    })?;
    Ok(Verdict::from_search(!outages.rows.is_empty(), &unknown).exit_code())
}

fn to_cells(row: &OpenOutage, service: &TimelineName) -> [String; 5] {
    [
        row.namespace_id.clone(),
        service.group_name.clone(),
        Tone::Bad.mark(&service.name),
        time_cell(row.since),
        list_subscribers(row.subscriber_count, &row.subscribers),
    ]
}

fn list_subscribers(count: u64, names: &[String]) -> String {
    if names.is_empty() { pluralize(count as usize, "subscriber") } else { names.join(", ") }
}

fn find(session: &Session, name: &ServiceName) -> Result<Option<OpenOutage>, Error> {
    let wanted = TimelineName { group_name: name.group.clone(), name: name.service.clone() };
    let outages = fetch(&session.client, &session.namespace)?;
    let mut own = outages.rows.into_iter().filter(|row| row.namespace_id == session.namespace);
    Ok(own.find(|row| row.services.contains(&wanted)))
}

/// Returns when the outage has ended.
fn dismiss(session: &Session, name: &ServiceName) -> Result<(), Error> {
    let label = format!("{}/{} in namespace {}", name.group, name.service, session.namespace);
    session
        .client
        .send(&DismissOutage { service: session.service_params(name) })
        .map_err(|error| error.context(format_args!("failed to dismiss the outage of {label}")))?;

    for _ in 0..POLLS_MAX {
        if find(session, name)?.is_none() {
            let text = || format!("dismissed the outage of {}\n", one_line(&label));
            return session.output.print(&json!({ "dismissed": true }), text);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Err(Error::Request(format!(
        "the leader has not ended the outage of {label} yet; see nacre status"
    )))
}

/// Notes that a service is down. A server that cannot tell causes no note.
/// Returns whether it is.
pub fn note_if_down(session: &Session, name: &ServiceName) -> bool {
    let Ok(Some(OpenOutage { since, subscriber_count, subscribers, .. })) = find(session, name)
    else {
        return false;
    };

    let outage = ServiceOutage { since, subscriber_count, subscribers, ..ServiceOutage::default() };
    note(&describe(&outage));
    true
}

pub fn describe(outage: &ServiceOutage) -> String {
    if let Some(time) = outage.dismissed_at {
        let user = if outage.dismissed_by.is_empty() { "a user" } else { &outage.dismissed_by };
        return format!("its outage was dismissed by {user} at {} UTC", format_time(time));
    }

    let subscribers = list_subscribers(outage.subscriber_count, &outage.subscribers);
    format!(
        "the service has been down since {} UTC; needed by {subscribers}",
        format_time(outage.since)
    )
}
