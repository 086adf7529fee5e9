//! Implements `--wait`: polls until the listeners on all nodes have a config's new version.

use super::api::Key;
use crate::client::{JOBS, Session};
use crate::error::{Error, format_list};
use crate::output::note;
use crate::parallel;
use crate::release::Feature;
use crate::request::Encoded;
use nacre_messages::requests::GetConfigDelivery;
use nacre_runtime::executor::now;
use nacre_transport::outbound::Backoff;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const POLLING: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// Only the message of a timeout names applications, so only the polls in this last period do.
const NAMING_PERIOD: Duration = Duration::from_secs(3);

pub struct ExpectedVersion {
    pub key: Key,
    /// The config's expected MD5; empty if it was deleted.
    pub md5: String,
    pub pollers: LongPollSnapshot,
}

/// A config's long-polling clients before a change. Older servers forget such a client after
/// responding to it, so `--wait` waits until the same number of clients poll again.
#[derive(Default)]
pub struct LongPollSnapshot {
    /// True if the server does not report outdated long polls, so this command must count them.
    is_counted_locally: bool,
    count: u64,
    /// The clients' addresses. Includes gRPC listeners, as the API does not distinguish them.
    addresses: Vec<String>,
    replaced_md5: String,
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
    versions: Option<Vec<NodeVersion>>,
    /// Clients still polling with the old content; `None` if a node is too old to report them.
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
    /// The MD5 that the node serves; `None` if the node is too old to report it.
    md5: Option<String>,
}

impl LongPollSnapshot {
    /// Counts the long polls on a config. Call this before its content (`replaced_md5`) is changed.
    pub fn read(session: &Session, key: &Key, replaced_md5: Option<&str>) -> Result<Self, Error> {
        let report = fetch_delivery_report(session, key, false)?;
        if report.versions.is_none() {
            return Err(Feature::WAIT.missing());
        }
        let is_counted_locally = report.outdated_polls.is_none();
        if !is_counted_locally || report.long_polls == 0 {
            return Ok(Self { is_counted_locally, ..Self::default() });
        }
        Ok(Self {
            is_counted_locally,
            count: report.long_polls,
            addresses: fetch_listener_md5s(session, key)?.into_keys().collect(),
            replaced_md5: replaced_md5.unwrap_or_default().to_owned(),
        })
    }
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

fn fetch_listener_md5s(session: &Session, key: &Key) -> Result<BTreeMap<String, String>, Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct ListenersResponse {
        listeners_status: BTreeMap<String, String>,
    }
    let path = "/v3/console/cs/config/listener";
    Ok(session.client.get::<ListenersResponse>(path, &key.query_params(session))?.listeners_status)
}

fn find_outdated(report: &DeliveryReport, md5: &str) -> Vec<String> {
    let mut lagging = Vec::new();
    for node in &report.silent {
        lagging.push(format!("node {node} did not respond, so its listeners are unknown"));
    }
    if report.versions.is_none() {
        lagging.push("the server is too old to report its version".to_owned());
    }
    for NodeVersion { node, md5: node_md5 } in report.versions.iter().flatten() {
        let node = if node.is_empty() { "the server".to_owned() } else { format!("node {node}") };
        match node_md5 {
            None => lagging.push(format!("{node} is too old to report its version")),
            Some(node_md5) if node_md5 != md5 => {
                lagging.push(format!("{node} has another version"))
            }
            Some(_) => {}
        }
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
    let ExpectedVersion { key, md5, pollers } = expected;
    let report = fetch_delivery_report(session, key, with_names)?;
    let mut lagging = find_outdated(&report, md5);
    let returned = report.outdated_polls.as_ref().map_or(0, |polls| polls.current);
    let listeners = report.clients as u64 + report.long_polls.max(returned);
    if report.outdated_polls.is_none() && !pollers.is_counted_locally {
        lagging.push("a node did not report its long-polling clients".to_owned());
    }
    if pollers.count == 0 || pollers.replaced_md5 == *md5 {
        return Ok((lagging, listeners));
    }
    let current = fetch_listener_md5s(session, key)?;
    let missing = pollers.count.saturating_sub(report.long_polls);
    if missing > 0 {
        lagging
            .push(format!("{missing} of {} long-polling clients have not returned", pollers.count));
    }
    for address in &pollers.addresses {
        let is_named = report.rows.iter().any(|row| row.ip == *address && !row.has_newest);
        let is_outdated =
            current.get(address).map_or(missing > 0, |it| *it == pollers.replaced_md5);
        if is_outdated && !is_named {
            lagging.push(format!("listener {address}"));
        }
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
    fn listeners_of_a_lagging_or_older_node_do_not_count_as_current() {
        let report = json!({
            "clients": 5, "haveNewest": 3, "longPolls": 0, "rows": [], "silent": [],
            "versions": [
                {"node": "a", "md5": "new"}, {"node": "b", "md5": "old"}, {"node": "c", "md5": null},
            ],
        });
        let expected = [
            "node b has another version",
            "node c is too old to report its version",
            "2 more listeners",
        ];
        assert_eq!(find_outdated(&serde_json::from_value(report).unwrap(), "new"), expected);
    }
}
