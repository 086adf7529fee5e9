//! Applications and their processes: `/v3/console/nacre/applications` and its related routes.

use crate::operator_edits::OperatorEdits;
use crate::problems::ClientProblem;
use crate::resource_status::{ResourceStatus, StatusCause};
use crate::timeline::TimelineEvent;
use crate::verdict::Verdict;
use serde::{Deserialize, Serialize};

/// Why processes may be missing from a response.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ProcessCoverage {
    /// The nodes that did not respond, or whose release has no applications.
    pub silent: Vec<String>,
    /// Whether a node has more clients, or a list more rows, than its limit.
    pub truncated: bool,
    /// Whether clients are moving between nodes.
    pub reconnecting: bool,
}

impl ProcessCoverage {
    /// Adds the nodes that did not respond to a further query.
    pub fn add_silent(&mut self, nodes: Vec<String>) {
        self.silent.extend(nodes);
        self.silent.sort();
        self.silent.dedup();
    }

    /// Says in English what may be missing.
    pub fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::from_iter(
            self.silent.iter().map(|node| format!("node {node} did not report its clients")),
        );
        gaps.extend(
            self.truncated.then(|| "the clients exceed a limit, so some are omitted".to_owned()),
        );
        gaps.extend(self.reconnecting.then(|| "clients may be reconnecting".to_owned()));
        gaps
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NameSource {
    Reported,
    Dubbo,
    Service,
    Address,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ApplicationList {
    pub rows: Vec<ApplicationSummary>,
    pub unattributed: Vec<UnattributedClients>,
    pub coverage: ProcessCoverage,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ApplicationSummary {
    pub name: String,
    pub name_source: NameSource,
    pub processes: usize,
    pub sdks: Vec<String>,
    pub instances: usize,
    pub available_instances: usize,
    pub configs: usize,
    /// The number of services that it subscribes to, without its own.
    pub calls: usize,
    #[serde(default)]
    pub status: ResourceStatus,
    /// The most urgent first.
    #[serde(default)]
    pub causes: Vec<StatusCause>,
}

/// The applications whose names contain a text.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FoundApplications {
    pub rows: Vec<FoundApplication>,
    pub coverage: ProcessCoverage,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct FoundApplication {
    pub name: String,
    pub namespace_id: String,
}

/// Connections that may belong to any of several applications on one host.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UnattributedClients {
    pub address: String,
    pub connections: usize,
    /// Empty if there are too many.
    pub candidates: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Application {
    pub namespace_id: String,
    pub name: String,
    pub name_source: NameSource,
    pub processes: Vec<ApplicationProcess>,
    /// The services that it registers.
    pub services: Vec<UsedService>,
    pub configs: Vec<ApplicationConfig>,
    pub calls: Vec<UsedService>,
    pub callers: Vec<CallingApplication>,
    pub unattributed: Vec<UnattributedClients>,
    /// The first of `problem_count`.
    pub problems: Vec<ClientProblem>,
    pub problem_count: usize,
    /// The latest events of its services and configs; null if the timeline cannot be read.
    pub events: Option<Vec<TimelineEvent>>,
    /// The nodes whose events are missing, because they did not respond or have no timeline.
    pub silent_timelines: Vec<String>,
    pub coverage: ProcessCoverage,
    #[serde(default)]
    pub status: ResourceStatus,
    /// The most urgent first.
    #[serde(default)]
    pub causes: Vec<StatusCause>,
    /// What operators have changed in its instances and configs.
    #[serde(default)]
    pub edits: OperatorEdits,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ApplicationProcess {
    pub address: String,
    /// The address from which it connects, if that differs.
    pub source_address: Option<String>,
    /// Above 1 for processes that cannot be told apart.
    pub count: usize,
    /// Empty if it is unknown.
    pub sdk: String,
    /// Its gRPC connections.
    pub client_ids: Vec<String>,
    /// The time of its oldest connection.
    pub connected_time: Option<u64>,
    /// The addresses that it registers, as `host:port`.
    pub instances: Vec<String>,
    /// Whether it has started since the latest change of its configs; null if it has none.
    pub start: Option<StartStatus>,
    #[serde(default)]
    pub status: ResourceStatus,
    /// The most urgent first.
    #[serde(default)]
    pub causes: Vec<StatusCause>,
    /// The details of `instances`.
    #[serde(default)]
    pub endpoints: Vec<ProcessEndpoint>,
}

/// An address that a process registers, in any number of services.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ProcessEndpoint {
    /// As `host:port`.
    pub address: String,
    /// The client that registers it; null if that is not connected.
    pub client_id: Option<String>,
    /// Its worst state in those services.
    pub state: InstanceState,
}

/// Whether callers use an instance, or why they do not. Nodes also send this to each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum InstanceState {
    Drained,
    Disabled,
    Unhealthy,
    ZeroWeight,
    Unavailable,
    Available,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UsedService {
    pub namespace_id: String,
    pub group_name: String,
    pub service_name: String,
    pub processes: usize,
    /// Whether the service has an open outage.
    pub down: bool,
    /// Null for a service whose only available instances come through a link.
    #[serde(default)]
    pub status: Option<ResourceStatus>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ApplicationConfig {
    pub group_name: String,
    pub data_id: String,
    /// Null if the config does not exist.
    pub modify_time: Option<u64>,
    pub starts: StartCounts,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CallingApplication {
    pub namespace_id: String,
    pub name: String,
    /// The group of the service that it registers under its own name, if any.
    pub group_name: Option<String>,
    pub processes: usize,
}

/// The applications that subscribe to a service, and the services that its providers subscribe to.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServiceDependencies {
    pub callers: Vec<CallingApplication>,
    pub calls: Vec<UsedService>,
    pub coverage: ProcessCoverage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StartStatus {
    NotStarted,
    Unknown,
    Started,
}

/// The numbers of processes, by whether they have started since a change.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StartCounts {
    pub started: usize,
    pub not_started: usize,
    pub unknown: usize,
}

impl StartCounts {
    pub fn add(&mut self, status: StartStatus, count: usize) {
        match status {
            StartStatus::Started => self.started += count,
            StartStatus::NotStarted => self.not_started += count,
            StartStatus::Unknown => self.unknown += count,
        }
    }

    pub fn total(&self) -> usize {
        self.started + self.not_started + self.unknown
    }
}

/// Which listeners and readers of a config, or of those of a change, have started since it changed.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RestartReport {
    /// Whether all have, with that content. It is unknown if one of the configs has neither.
    pub verdict: Verdict,
    /// Set if the verdict is unknown only because a process may be reconnecting: the time after
    /// which it has either returned or stopped.
    pub retry_after_ms: Option<u64>,
    pub since: u64,
    /// The change that rolls this one back. The verdict is then no.
    pub reverted_by: Option<u64>,
    /// The configs that no longer have what the change wrote, as `GROUP/DATA_ID`.
    #[serde(default)]
    pub overwritten_configs: Vec<String>,
    /// These also count the processes that are not listed.
    pub counts: StartCounts,
    /// The first processes that the user may see, beginning with those that have not started.
    pub rows: Vec<ProcessStart>,
    /// The configs that have no listener and no reader, as `GROUP/DATA_ID`.
    pub unused_configs: Vec<String>,
    /// The other connections of the namespace that have reconnected, so that it is unknown what
    /// their processes have read.
    #[serde(default)]
    pub reconnected_count: usize,
    /// The first of their applications that the user may see.
    #[serde(default)]
    pub reconnected: Vec<String>,
    pub coverage: ProcessCoverage,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ProcessStart {
    pub status: StartStatus,
    pub namespace_id: String,
    /// Null for a connection that may belong to several applications.
    pub application: Option<String>,
    pub address: String,
    pub count: usize,
    /// It has started, but is unknown because it has read another content, such as a gray release.
    #[serde(default)]
    pub has_other_content: bool,
}
