//! The response to the administration command `trace`.

use crate::lists::Gaps;
use serde::{Deserialize, Serialize};

/// The last line of a trace.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TraceSummary {
    pub namespace: String,
    pub group: String,
    pub name: String,
    pub exists: bool,
    #[serde(flatten)]
    pub subject: TracedSubject,
    pub subscribers: usize,
    #[serde(default)]
    pub long_polls: usize,
    #[serde(default)]
    pub events_overwritten: u64,
    #[serde(flatten)]
    pub gaps: Gaps,
}

/// The current state of what is traced. Its values are null if it does not exist.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum TracedSubject {
    Service { revision: Option<u64>, instances: Option<u32>, healthy: Option<u32> },
    Config { md5: Option<String>, modified_ms: Option<u64>, grays: usize },
}

impl TracedSubject {
    /// The revision of a service that exists.
    pub fn revision(&self) -> Option<u64> {
        match self {
            Self::Service { revision, .. } => *revision,
            Self::Config { .. } => None,
        }
    }
}

/// Some of the clients of one core.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TracePart {
    pub subscribers: Vec<TracedClient>,
    pub gone: Vec<DisconnectedPush>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TracedClient {
    pub id: String,
    pub ip: String,
    pub app: String,
    pub core: u16,
    /// The revision of the service that the client has.
    pub revision: Option<u64>,
    /// The MD5 that the client last reported or fetched.
    pub md5: Option<String>,
    /// `subscribing`, `answered`, `settled`, `waiting`, `repeats` or `withheld`.
    pub state: String,
    pub state_until_ms: Option<u64>,
    /// Whether a newer change is pending.
    pub newer_waits: bool,
    pub too_slow: bool,
    /// The recent pushes and responses.
    pub tellings: Vec<TracedPush>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub linked: Option<LinkedFrom>,
    #[serde(flatten, skip_deserializing)]
    pub origin: Option<TraceOrigin>,
}

/// Where a client listens, if that is a link to the traced config.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LinkedFrom {
    pub namespace: String,
    pub group: String,
}

/// The node of a client. The command line adds it when it asks a cluster.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TraceOrigin {
    /// Null for a standalone node.
    pub node: Option<String>,
    /// The service's revision on that node; each node has its own.
    pub node_revision: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TracedPush {
    pub at_ms: u64,
    #[cfg_attr(test, schemars(extend("enum" = ["answered", "pushed"])))]
    pub what: String,
    pub revision: Option<u64>,
    /// `answer`, `none`, `acknowledged`, `refused` or `unanswered`.
    pub outcome: String,
    pub after_ms: u64,
}

/// A push to a client that has disconnected since.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DisconnectedPush {
    /// The first part of the client's ID.
    pub id_ms: u64,
    pub core: u16,
    #[serde(flatten)]
    pub push: TracedPush,
}
