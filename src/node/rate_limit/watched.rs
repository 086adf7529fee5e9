//! Logs the requests, responses and pushes of selected clients: Nacos' `monitorIpList`
//! (`wire/plugins.md` 7.2). Config contents are omitted.

use crate::audit;
use crate::telemetry::shared_counter::SharedCounter;
use arc_swap::ArcSwap;
use serde::Deserialize;
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Log lines per second on one node. Limited because a slow log reader blocks the cores.
const LINES_PER_SECOND_MAX: u32 = 500;

#[derive(Debug)]
pub struct MonitoredClients {
    /// Whether any address is monitored. If none is, requests read only this flag.
    is_enabled: AtomicBool,
    /// The monitored addresses, sorted.
    addresses: ArcSwap<Vec<IpAddr>>,
    /// Log rate limit state: the current second (high 32 bits) and the lines logged in it.
    line_window: AtomicU64,
    pub suppressed: SharedCounter,
}

impl Default for MonitoredClients {
    fn default() -> Self {
        Self {
            is_enabled: AtomicBool::new(false),
            addresses: ArcSwap::default(),
            line_window: AtomicU64::new(0),
            suppressed: SharedCounter::new(
                "nacre_watched_lines_left_out",
                "Log lines about monitored clients that were dropped by the rate limit",
                [],
            ),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub enum MessageDirection {
    Received,
    Sent,
}

impl MonitoredClients {
    pub fn set_addresses(&self, mut addresses: Vec<IpAddr>) {
        addresses.sort_unstable();
        addresses.dedup();
        self.is_enabled.store(!addresses.is_empty(), Ordering::Relaxed);
        self.addresses.store(Arc::new(addresses));
    }

    pub fn addresses(&self) -> Arc<Vec<IpAddr>> {
        self.addresses.load_full()
    }

    #[inline]
    pub fn is_monitored(&self, client: impl FnOnce() -> Option<IpAddr>) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
            && client().is_some_and(|client| self.addresses.load().binary_search(&client).is_ok())
    }

    pub fn log_message(
        &self,
        direction: MessageDirection,
        connection: &str,
        kind: &str,
        json: &[u8],
        now_ms: u64,
    ) {
        if self.try_acquire_log_line(now_ms) {
            let direction =
                if matches!(direction, MessageDirection::Received) { "received" } else { "sent" };
            let named = LoggedFields::from_json(json).into_text();
            tracing::info!(target: "nacre::watched", connection, %named, "{direction} {kind}");
        }
    }

    pub fn log_request<'a>(
        &self,
        client: IpAddr,
        route: impl Display,
        named: impl IntoIterator<Item = (&'a str, &'a str)>,
        status: u16,
        now_ms: u64,
    ) {
        if self.try_acquire_log_line(now_ms) {
            let named = audit::format_params(named);
            tracing::info!(target: "nacre::watched", %client, %named, status, "{route}");
        }
    }

    fn try_acquire_log_line(&self, now_ms: u64) -> bool {
        let second = (now_ms / 1_000) as u32;
        let next = |lines: u64| {
            let (window, count) = ((lines >> 32) as u32, lines as u32);
            let count = if window == second { count } else { 0 };
            (count < LINES_PER_SECOND_MAX).then(|| u64::from(second) << 32 | u64::from(count + 1))
        };
        let counted = self.line_window.try_update(Ordering::Relaxed, Ordering::Relaxed, next);
        if counted.is_err() {
            self.suppressed.inc();
        }
        counted.is_ok()
    }
}

/// The fields that identify a message's resource. Other fields are skipped without being copied.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LoggedFields {
    namespace: Option<String>,
    tenant: Option<String>,
    group: Option<String>,
    group_name: Option<String>,
    data_id: Option<String>,
    service_name: Option<String>,
    #[serde(rename = "type")]
    action: Option<String>,
    instance: Option<LoggedInstance>,
    service_info: Option<LoggedService>,
    error_code: Option<i64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct LoggedInstance {
    ip: Option<String>,
    port: Option<i64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LoggedService {
    group_name: Option<String>,
    name: Option<String>,
}

impl LoggedFields {
    fn from_json(json: &[u8]) -> Self {
        serde_json::from_slice(json).unwrap_or_default()
    }

    fn into_text(self) -> String {
        let (instance, service) =
            (self.instance.unwrap_or_default(), self.service_info.unwrap_or_default());
        let number = |number: Option<i64>| number.filter(|it| *it != 0).map(|it| it.to_string());
        let all = [
            ("namespaceId", self.namespace.or(self.tenant)),
            ("groupName", self.group_name.or(self.group).or(service.group_name)),
            ("dataId", self.data_id),
            ("serviceName", self.service_name.or(service.name)),
            ("action", self.action),
            ("ip", instance.ip),
            ("port", number(instance.port)),
            ("errorCode", number(self.error_code)),
        ];
        audit::format_params(
            all.iter().map(|(name, value)| (*name, value.as_deref().unwrap_or_default())),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_clients_are_monitored() {
        let watched = MonitoredClients::default();
        assert!(!watched.is_monitored(|| unreachable!("an empty list needs no address lookup")));
        let [one, other] = ["10.0.0.2", "::1"].map(|text| text.parse::<IpAddr>().unwrap());
        watched.set_addresses(vec![other, one, one]);
        assert!(
            watched.is_monitored(|| Some(one))
                && watched.is_monitored(|| Some(other))
                && !watched.is_monitored(|| None)
        );
        assert!(!watched.is_monitored(|| "10.0.0.3".parse().ok()));
        watched.set_addresses(Vec::new());
        assert!(!watched.is_monitored(|| Some(one)));
    }

    #[test]
    fn log_lines_are_rate_limited() {
        let watched = MonitoredClients::default();
        let lines = |now_ms| (0..600).filter(|_| watched.try_acquire_log_line(now_ms)).count();
        assert_eq!((lines(1_999), watched.suppressed.count()), (500, 100));
        assert_eq!(lines(2_000), 500);
    }

    #[test]
    fn log_lines_have_resource_names_but_no_contents() {
        for (json, expected) in [
            (
                r#"{"dataId":"a","group":"g","tenant":null,"content":"secret","additionMap":{}}"#,
                r#"groupName="g" dataId="a""#,
            ),
            (
                r#"{"serviceName":"s","type":"registerInstance",
                    "instance":{"ip":"10.0.0.1","port":80,"metadata":{"password":"secret"}}}"#,
                r#"serviceName="s" action="registerInstance" ip="10.0.0.1" port="80""#,
            ),
            (
                r#"{"requestId":"1","serviceInfo":{"name":"s","groupName":"g","hosts":[{}]}}"#,
                r#"groupName="g" serviceName="s""#,
            ),
            (r#"{"errorCode":503,"message":"no"}"#, r#"errorCode="503""#),
            ("{", ""),
        ] {
            assert_eq!(LoggedFields::from_json(json.as_bytes()).into_text(), expected, "{json}");
        }
    }
}
