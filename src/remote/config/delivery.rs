//! Implements `--wait`: polls until the listeners on all nodes have a config's new version.

use super::api::Key;
use crate::client::{JOBS, Session};
use crate::error::{Error, format_list};
use crate::output::note;
use crate::parallel;
use crate::request::Encoded;
use nacre_messages::requests::GetConfigDelivery;
use nacre_runtime::executor::now;
use nacre_transport::outbound::Backoff;
use serde::Deserialize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const POLLING: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// Only the message of a timeout names applications, so only the polls in this last period do.
const NAMING_PERIOD: Duration = Duration::from_secs(3);

pub struct ExpectedVersion {
    pub key: Key,
    /// The config's expected MD5; empty if it was deleted.
    pub md5: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeliveryReport {
    clients: usize,
    have_newest: usize,
    long_polls: u64,
    /// Up to 100 listeners, outdated ones first.
    rows: Vec<ConfigListenerRow>,
    silent: Vec<String>,
    versions: Vec<NodeVersion>,
    /// Clients still polling with the old content; `None` if a node did not report them.
    outdated_polls: Option<OutdatedLongPolls>,
}

#[derive(Deserialize)]
struct OutdatedLongPolls {
    count: usize,
    addresses: Vec<String>,
    /// The number of clients polling with the new content, including those that reconnected after
    /// `long_polls` was counted. Zero if the config has not changed recently.
    current: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigListenerRow {
    client_id: String,
    ip: String,
    app_name: String,
    has_newest: bool,
}

#[derive(Deserialize)]
struct NodeVersion {
    node: String,
    /// The MD5 that the node serves.
    md5: String,
}

fn fetch_delivery_report(
    session: &Session,
    key: &Key,
    with_names: bool,
) -> Result<DeliveryReport, Error> {
    session.client.send_encoded(&Encoded::new(&GetConfigDelivery {
        config: key.config_params(session),
        outdated_polls: true,
        with_names: Some(with_names),
    }))
}

fn find_outdated(report: &DeliveryReport, md5: &str) -> Vec<String> {
    let mut lagging = Vec::new();
    for node in &report.silent {
        lagging.push(format!("node {node} did not respond, so its listeners are unknown"));
    }
    for NodeVersion { node, .. } in report.versions.iter().filter(|it| it.md5 != md5) {
        let node = if node.is_empty() { "the server".to_owned() } else { format!("node {node}") };
        lagging.push(format!("{node} has another version"));
    }
    let listeners: Vec<_> = report.rows.iter().filter(|row| !row.has_newest).collect();
    for ConfigListenerRow { client_id, ip, app_name, .. } in &listeners {
        let app = if app_name.is_empty() { "unknown" } else { app_name };
        lagging.push(format!("listener {ip} (application {app}, connection {client_id})"));
    }
    let unnamed = report.clients.saturating_sub(report.have_newest + listeners.len());
    if unnamed > 0 {
        lagging.push(crate::output::pluralize(unnamed, "more listener"));
    }
    if let Some(OutdatedLongPolls { count, addresses, .. }) = &report.outdated_polls {
        lagging
            .extend(addresses.iter().map(|address| format!("listener {address} (long polling)")));
        let unnamed = count.saturating_sub(addresses.len());
        if unnamed > 0 {
            lagging.push(crate::output::pluralize(unnamed, "more long-polling listener"));
        }
    }
    lagging
}

/// Describes the nodes and listeners that lack the expected version, and counts the listeners seen.
fn find_undelivered(
    session: &Session,
    expected: &ExpectedVersion,
    with_names: bool,
) -> Result<(Vec<String>, u64), Error> {
    let ExpectedVersion { key, md5 } = expected;
    let report = fetch_delivery_report(session, key, with_names)?;
    let mut lagging = find_outdated(&report, md5);
    let returned = report.outdated_polls.as_ref().map_or(0, |polls| polls.current);
    let listeners = report.clients as u64 + report.long_polls.max(returned);
    if report.outdated_polls.is_none() {
        lagging.push("a node did not report its long-polling clients".to_owned());
    }
    Ok((lagging, listeners))
}

/// Waits until all versions are delivered. On timeout, returns the outdated nodes and listeners.
pub fn wait_for_delivery(
    session: &Session,
    expected: Vec<ExpectedVersion>,
    timeout_seconds: u64,
) -> Vec<String> {
    let deadline = now() + Duration::from_secs(timeout_seconds);
    let mut waiting: Vec<_> =
        expected.iter().map(|it| (it, vec!["not checked in time".to_owned()])).collect();
    let (mut polling, confirmed) = (POLLING, AtomicU64::new(0));
    loop {
        waiting = parallel::map(&waiting, JOBS, |(expected, before)| {
            let (lagging, listeners) = match now() < deadline {
                true => find_undelivered(session, expected, deadline <= now() + NAMING_PERIOD)
                    .unwrap_or_else(|error| (vec![error.to_string()], 0)),
                false => (before.clone(), 0),
            };
            if lagging.is_empty() {
                confirmed.fetch_add(listeners, Ordering::Relaxed);
            }
            (*expected, lagging)
        });
        waiting.retain(|(_, lagging)| !lagging.is_empty());
        let left = deadline.saturating_duration_since(now());
        if waiting.is_empty() || left.is_zero() {
            break;
        }
        std::thread::sleep(polling.next_delay().min(left));
    }
    if waiting.is_empty() {
        note(&format!("listeners that are up to date: {}", confirmed.into_inner()));
    }
    let mut lines = Vec::new();
    for (expected, lagging) in waiting {
        lines.extend(lagging.iter().map(|item| format!("{}: {item}", expected.key)));
    }
    lines
}

pub fn fail_if_undelivered(pending: &[String]) -> Result<(), Error> {
    let heading = "the change is stored, but --wait timed out for";
    if pending.is_empty() { Ok(()) } else { Err(Error::Undelivered(format_list(heading, pending))) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn listeners_of_a_lagging_node_do_not_count_as_current() {
        let report = json!({
            "clients": 5, "haveNewest": 3, "longPolls": 0, "rows": [], "silent": [],
            "versions": [
                {"node": "a", "md5": "new"}, {"node": "b", "md5": "old"},
            ],
        });
        let expected = ["node b has another version", "2 more listeners"];
        assert_eq!(find_outdated(&serde_json::from_value(report).unwrap(), "new"), expected);
    }
}
