//! The stored history of the cluster: the routes under `/v3/console/nacre/timeline`.

use crate::sentences::Sentence;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;

const SUMMARY_NAMES_MAX: usize = 10;

/// Selects events. An empty text or list matches everything.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct TimelineRequest {
    pub since: u64,
    /// Exclusive; by default, there is no end.
    pub until: Option<u64>,
    pub namespaces: Vec<String>,
    pub group: String,
    pub service: String,
    pub config: String,
    /// A host, with or without a port.
    pub address: String,
    pub user: String,
    /// Kinds and categories.
    pub kinds: Vec<String>,
    pub oldest_first: bool,
    /// Whether a request is a part of the rows of its effects, instead of a row of its own.
    pub merge_requests: bool,
    pub limit: Option<usize>,
    /// Whether a page may have up to 5,000 rows, regardless of `limit`.
    pub large_pages: bool,
    pub cursor: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TimelinePage {
    pub rows: Vec<TimelineEvent>,
    /// The cursor of the next page; null on the last one.
    pub next: Option<String>,
    /// Nothing is known about the time before this.
    pub recorded_since: u64,
    /// The nodes whose events are missing, because they did not respond or have no timeline.
    pub silent: Vec<String>,
    /// The nodes whose events may be out of order.
    #[serde(default)]
    pub clock_offsets: Vec<ClockOffset>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ClockOffset {
    pub node: String,
    /// How far its clock is ahead of that of the node that responds.
    pub offset_ms: i64,
}

/// One row of the timeline. Texts and lists that do not apply to its kind are empty.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TimelineEvent {
    pub id: String,
    pub time: u64,
    /// The time of the last change in this row, or the end of a gap.
    pub end_time: u64,
    #[cfg_attr(test, schemars(extend("enum" = [
        "instance-registered", "instance-removed", "instance-unhealthy", "instance-healthy",
        "instance-disabled", "instance-enabled", "instance-weight", "deployment",
        "service-down", "service-recovered", "service-retired",
        "config-published", "config-removed", "rollout-step", "operator-action",
        "node-started", "node-stopped", "node-unreachable", "node-reachable", "leader-elected",
        "quorum-lost", "quorum-restored", "node-overloaded", "node-on-time", "gap",
    ])))]
    pub kind: String,
    /// Why it happened, as a code that depends on the kind.
    pub cause: String,
    /// The audit log's name of an operator's action, or the step of a rollout.
    pub operation: String,
    pub namespace_id: String,
    /// At most 100 of `service_count`.
    pub services: Vec<TimelineName>,
    pub service_count: usize,
    /// At most 100 of `config_count`.
    pub configs: Vec<TimelineName>,
    pub config_count: usize,
    /// Instances as `host:port`; at most 100 of `address_count`.
    pub addresses: Vec<String>,
    pub address_count: usize,
    /// The service's instances, including those of this row. For an outage, the available ones
    /// before it began or when it ended.
    pub total: Option<u64>,
    /// A config's listeners, a service's subscribers, or the events that a gap lacks.
    pub count: Option<u64>,
    /// Up to 20 subscribers, by application or else by address.
    pub subscribers: Vec<String>,
    /// The length of the outage that has ended.
    pub duration_ms: Option<u64>,
    pub change_id: Option<u64>,
    pub stage: Option<u64>,
    pub user: String,
    /// The address of the user or client.
    pub source: String,
    /// The node that the event is about, or else the one that saw it. Empty without a cluster.
    pub node: String,
    /// What an operator has changed, unless it is a service or config.
    pub object: String,
    /// A gray release's name, a weight, a node's version, or the parameters of an action.
    pub detail: String,
    /// The request that an `operator-action` is, or, with `mergeRequests`, that has caused this
    /// row.
    pub action: Option<TimelineAction>,
    /// Whether `action` has come from an SDK or a stop hook, and not from a person.
    #[serde(default)]
    pub by_application: bool,
    /// The only namespace that a granted or revoked permission covers.
    pub permission_namespace_id: Option<String>,
    /// The first 200 steps of a deployment, oldest first.
    pub steps: Vec<DeploymentStep>,
    /// The numbers of instances that a deployment has added and removed.
    pub added: usize,
    pub removed: usize,
    /// What a user has done, derived from the other fields. Null if no user has caused the event.
    #[serde(skip_deserializing)]
    pub sentence: Option<Sentence>,
}

impl TimelineEvent {
    /// A client calls this too, and can therefore render the rows of any release.
    pub fn derive_sentence(&mut self) {
        self.sentence = Sentence::new(self);
    }
}

/// The values of a request. Those that do not apply to its operation, that the reader may not see,
/// or that an earlier release has not stored are empty.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TimelineAction {
    /// The audit log's name of the action.
    pub operation: String,
    pub user: String,
    /// The name or ID of what was changed, unless that is a service or config.
    pub name: String,
    /// A service's cluster, a role's user, a permission's resource, a log level, a replaced member,
    /// or the author that a publish has claimed.
    pub value: String,
    /// What a permission allows: `r`, `w` or `rw`.
    pub access: String,
    /// Up to 16 of `address_count` instances or hosts.
    pub addresses: Vec<String>,
    pub address_count: usize,
    pub enabled: Option<bool>,
    pub healthy: Option<bool>,
    pub weight: Option<f64>,
}

/// A service, or a config with its data ID as the name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TimelineName {
    pub group_name: String,
    pub name: String,
}

impl TimelineName {
    /// Puts a Dubbo application before its interfaces, whose names have colons.
    pub fn compare_by_prominence(&self, other: &Self) -> Ordering {
        let [one, other] =
            [self, other].map(|it| (it.name.contains(':'), &it.name, &it.group_name));
        one.cmp(&other)
    }
}

/// The name, with its group unless that is the default one.
impl fmt::Display for TimelineName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.group_name {
            "DEFAULT_GROUP" => f.write_str(&self.name),
            group => write!(f, "{} (group {group})", self.name),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeploymentStep {
    pub time: u64,
    #[cfg_attr(test, schemars(extend("enum" = [
        "instance-registered", "instance-removed", "instance-disabled",
    ])))]
    pub kind: String,
    pub cause: String,
    pub address: String,
}

/// The number of changes in each interval by category: arrays of equal length, oldest first.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TimelineHistogram {
    pub since: u64,
    pub interval_ms: u64,
    pub instance: Vec<u64>,
    pub outage: Vec<u64>,
    pub config: Vec<u64>,
    pub operator: Vec<u64>,
    pub node: Vec<u64>,
    pub gap: Vec<u64>,
    pub recorded_since: u64,
    pub silent: Vec<String>,
}

/// A service's available instances in each interval, oldest first; null where it is unknown.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AvailabilityHistory {
    pub since: u64,
    pub interval_ms: u64,
    pub lowest: Vec<Option<u64>>,
    /// The number at the end of the interval.
    pub last: Vec<Option<u64>>,
    pub silent: Vec<String>,
}

/// The changes of configs to which a service's providers listened, oldest first.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RelatedChanges {
    pub rows: Vec<TimelineEvent>,
    /// Changes with so many listeners that not all were recorded.
    pub uncertain: Vec<TimelineEvent>,
    /// Whether earlier changes or some providers were left out.
    pub truncated: bool,
    pub silent: Vec<String>,
}

/// The services that are down, latest first.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OpenOutages {
    /// Whether this node has a timeline.
    pub enabled: bool,
    /// The server's time.
    pub now: u64,
    pub rows: Vec<OpenOutage>,
    /// Why the rows may be wrong; null if they are current.
    pub unknown: Option<OutageUncertainty>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum OutageUncertainty {
    NotTracked,
    NoQuorum,
    IncompleteLists,
    LimitReached,
}

impl OpenOutages {
    /// Says in English why the rows may be wrong.
    pub fn uncertainty(&self) -> Option<&'static str> {
        Some(match self.unknown? {
            OutageUncertainty::NotTracked => "outages are not tracked; see nacre.timeline.enabled",
            OutageUncertainty::NoQuorum => "no outage begins or ends while the node has no quorum",
            OutageUncertainty::IncompleteLists => "the node does not have all instances yet",
            OutageUncertainty::LimitReached => "further outages may exceed the limit",
        })
    }

    /// Names the first services in one line, for `nacre status`. The caller escapes it.
    pub fn summary(&self) -> Option<String> {
        let mut names = self.rows.iter().flat_map(|row| {
            row.services.iter().map(|service| format!("{service} in {}", row.namespace_id))
        });
        let listed = Vec::from_iter(names.by_ref().take(SUMMARY_NAMES_MAX)).join(", ");
        if listed.is_empty() {
            return self.uncertainty().map(|reason| format!("outages unknown: {reason}"));
        }

        Some(match names.count() {
            0 => format!("services down: {listed}; see nacre outage list"),
            more => format!("services down: {listed} and {more} more; see nacre outage list"),
        })
    }
}

/// The open or dismissed outage of one service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServiceOutage {
    pub since: u64,
    /// The subscribers when the outage began, and up to 20 of their names.
    pub subscriber_count: u64,
    pub subscribers: Vec<String>,
    /// Null while the service is down.
    pub dismissed_at: Option<u64>,
    pub dismissed_by: String,
}

/// The services that went down together with the same providers.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct OpenOutage {
    pub namespace_id: String,
    pub services: Vec<TimelineName>,
    pub since: u64,
    /// The subscribers when the outage began, and up to 20 of their names.
    pub subscriber_count: u64,
    pub subscribers: Vec<String>,
}
