//! The one status of a service, a process or an application, and its causes.

use crate::timeline::TimelineName;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Ordered from worst to best.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ResourceStatus {
    /// It has an open outage.
    Down,
    /// It has instances, but callers can use none.
    Unavailable,
    Disabled,
    Drained,
    /// An instance is unhealthy, or an application lacks something that it needs.
    Degraded,
    /// Some instances are disabled, drained, or have a weight of 0.
    PartlyDisabled,
    #[default]
    Unknown,
    NoInstances,
    Healthy,
}

/// The numbers of instances from which a status follows.
#[derive(Debug, Clone, Copy, Default)]
pub struct InstanceTally {
    pub all: usize,
    pub healthy: usize,
    pub available: usize,
    pub has_enabled: bool,
}

impl ResourceStatus {
    /// The status as far as the instances show it.
    pub fn from_instances(tally: InstanceTally) -> Self {
        match tally {
            InstanceTally { all: 0, .. } => Self::NoInstances,
            InstanceTally { has_enabled: false, .. } => Self::Disabled,
            InstanceTally { available: 0, .. } => Self::Unavailable,
            InstanceTally { all, healthy, .. } if healthy < all => Self::Degraded,
            InstanceTally { all, available, .. } if available < all => Self::PartlyDisabled,
            _ => Self::Healthy,
        }
    }
}

impl fmt::Display for ResourceStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Down => "down",
            Self::Unavailable => "unavailable",
            Self::Disabled => "disabled",
            Self::Drained => "drained",
            Self::Degraded => "degraded",
            Self::PartlyDisabled => "partly disabled",
            Self::Unknown => "unknown",
            Self::NoInstances => "no instances",
            Self::Healthy => "healthy",
        })
    }
}

/// Ordered by urgency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CauseKind {
    ServiceDown,
    DependencyDown,
    /// A called service has no available instance, and no outage.
    DependencyMissing,
    ClientProblems,
    Unhealthy,
    Unavailable,
    Disabled,
    Drained,
    ZeroWeight,
    /// It uses a service that the user may not read, or registers only in other namespaces.
    Hidden,
    /// A connection that may be its own calls a service without available instances.
    Ambiguous,
    /// A node has not responded, or cannot tell.
    Incomplete,
}

impl CauseKind {
    /// The best status that is possible with this cause.
    pub fn status(self) -> ResourceStatus {
        match self {
            Self::ServiceDown => ResourceStatus::Down,
            Self::DependencyDown
            | Self::DependencyMissing
            | Self::ClientProblems
            | Self::Unhealthy
            | Self::Unavailable => ResourceStatus::Degraded,
            Self::Disabled | Self::Drained | Self::ZeroWeight => ResourceStatus::PartlyDisabled,
            Self::Hidden | Self::Ambiguous | Self::Incomplete => ResourceStatus::Unknown,
        }
    }
}

/// One reason why an application or a process is not healthy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StatusCause {
    pub kind: CauseKind,
    /// The number of services, addresses or problems.
    pub count: usize,
    /// The first of the services, or of the addresses, that it concerns.
    pub services: Vec<TimelineName>,
    pub addresses: Vec<String>,
    /// The start of the earliest outage.
    pub since: Option<u64>,
}

impl StatusCause {
    /// A cause that names nothing yet.
    pub fn new(kind: CauseKind, count: usize) -> Self {
        Self { kind, count, services: Vec::new(), addresses: Vec::new(), since: None }
    }
}

/// Says it in English. The caller escapes the text.
impl fmt::Display for StatusCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let services = self.services.iter().map(TimelineName::to_string);
        let names = Vec::from_iter(services.chain(self.addresses.iter().cloned()));
        let mut list = names.join(", ");
        if self.count > names.len() {
            list += &format!(" and {} more", self.count - names.len());
        }

        match self.kind {
            CauseKind::ServiceDown => write!(f, "service down: {list}"),
            CauseKind::DependencyDown => write!(f, "dependency down: {list}"),
            CauseKind::DependencyMissing => write!(f, "dependency without instances: {list}"),
            CauseKind::ClientProblems => write!(f, "client problems: {}", self.count),
            CauseKind::Unhealthy => write!(f, "unhealthy: {list}"),
            CauseKind::Unavailable => write!(f, "unavailable: {list}"),
            CauseKind::Disabled => write!(f, "disabled: {list}"),
            CauseKind::Drained => write!(f, "drained: {list}"),
            CauseKind::ZeroWeight => write!(f, "weight 0: {list}"),
            CauseKind::Hidden => f.write_str(
                "it uses services that you may not read, or that are in another namespace",
            ),
            CauseKind::Ambiguous => write!(f, "a program on its host cannot call {list}"),
            CauseKind::Incomplete => f.write_str("some of the cluster's data is missing"),
        }
    }
}
