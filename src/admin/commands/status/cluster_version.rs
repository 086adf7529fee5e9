//! Says why the cluster version is lower than a node supports.

use crate::commands::display::{cell, optional_cell};
use crate::commands::wire::CommandError;
use nacre_messages::status::NodeStatus;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reason {
    /// This node's setting allows no higher version.
    Setting,
    Members,
}

impl Reason {
    fn find(status: &NodeStatus) -> Option<Self> {
        let current = status.cluster_version?;
        let supported = status.cluster_version_supported?;
        let allowed = status.cluster_version_allowed?;
        let has_peers = status.store.as_ref().is_some_and(|store| store.members.len() > 1);

        let reason = if current >= allowed {
            Some(Self::Setting)
        } else {
            has_peers.then_some(Self::Members)
        };
        reason.filter(|_| current < supported)
    }

    fn text(self) -> String {
        const SETTING: &str = "nacre.cluster.max-version";

        match self {
            Self::Setting => format!("held by {SETTING} on this node"),
            Self::Members => {
                format!("held while a member is down, runs an older release or sets {SETTING}")
            }
        }
    }
}

pub(super) fn describe(status: &NodeStatus) -> String {
    let current = optional_cell(status.cluster_version);
    let supported = optional_cell(status.cluster_version_supported);
    let reason = Reason::find(status).map(|reason| format!("; {}", reason.text()));

    format!("{current} (this node supports {supported}){}", reason.unwrap_or_default())
}

/// A line about the cluster version, if something holds it.
pub(super) fn hold_line(status: &NodeStatus) -> Option<String> {
    Reason::find(status).map(|_| format!("cluster version {}\n", describe(status)))
}

/// The lines of the nodes whose setting holds the version. Without such a node, one line suffices.
pub(super) fn holds_of_nodes(nodes: &[(String, Result<NodeStatus, CommandError>)]) -> String {
    let mut by_setting = String::new();
    let mut first_other = None;

    for (address, result) in nodes {
        let Ok(status) = result else { continue };
        let Some(line) = hold_line(status) else { continue };

        let line = if address.is_empty() { line } else { format!("{}: {line}", cell(address)) };
        match Reason::find(status) {
            Some(Reason::Setting) => by_setting += &line,
            _ => first_other = first_other.or(Some(line)),
        }
    }
    if by_setting.is_empty() { first_other.unwrap_or_default() } else { by_setting }
}
