//! Individual changes of instances and configs, for readers that need more than the latest state.
//! An owner core writes them into its journal ([`crate::owner::journal`]) while it has a reader.

use crate::config::md5::Md5;
use crate::durable::state::Author;
use crate::key::{ConfigKey, ServiceKey};
use crate::naming::host::Host;
use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    Registered,
    /// An instance's weight, metadata or another value changed.
    Updated,
    Removed,
    HealthChanged,
    ConfigChanged,
    ConfigRemoved,
}

impl Kind {
    pub const ALL: [Self; 6] = [
        Self::Registered,
        Self::Updated,
        Self::Removed,
        Self::HealthChanged,
        Self::ConfigChanged,
        Self::ConfigRemoved,
    ];
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A request from a client or an operator.
    Request,
    Disconnect,
    /// The client's heartbeats stopped or resumed.
    Heartbeat,
    HealthCheck,
    /// The change was replicated from another node, or was caused by a node leaving the cluster.
    Node,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Event {
    /// The time at which this node applied the change.
    pub unix_ms: u64,
    pub kind: Kind,
    pub subject: Subject,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Subject {
    /// The instance's current state, or its last state if it was removed.
    Instance { service: ServiceKey, host: Host, cause: Cause },
    Config {
        key: ConfigKey,
        /// Name of the gray variant; empty for the formal config.
        gray: Box<str>,
        /// The content's MD5; `None` if the config was removed.
        md5: Option<Md5>,
        author: Author,
    },
}

impl Event {
    pub fn namespace(&self) -> &str {
        match &self.subject {
            Subject::Instance { service, .. } => service.namespace(),
            Subject::Config { key, .. } => key.name().namespace,
        }
    }

    /// The bytes used by the event and its strings, excluding keys, which the tables share.
    pub fn size_bytes(&self) -> usize {
        let string_bytes = match &self.subject {
            Subject::Instance { host, .. } => host.text_len(),
            Subject::Config { gray, author, .. } => {
                gray.len() + author.user.len() + author.ip.len()
            }
        };
        size_of::<Self>() + string_bytes
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EventFilter {
    /// Namespaces to include; empty matches all.
    pub namespaces: Arc<[Box<str>]>,
    /// Event kinds to include; empty matches all.
    pub kinds: Vec<Kind>,
}

impl EventFilter {
    pub fn matches(&self, event: &Event) -> bool {
        let is_named = |names: &[Box<str>]| names.iter().any(|name| **name == *event.namespace());
        (self.kinds.is_empty() || self.kinds.contains(&event.kind))
            && (self.namespaces.is_empty() || is_named(&self.namespaces))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    pub journal: u64,
    pub number: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventsRequest {
    /// The journal position to read from; `None` requests only the journal's end position.
    pub after: Option<Position>,
    pub filter: EventFilter,
}

#[derive(Debug, Clone, PartialEq)]
pub struct EventPage {
    pub events: Vec<Arc<Event>>,
    pub next: Position,
    /// Events after the requested position were overwritten. The reader must reread the current
    /// state, and continue at `next`.
    pub is_lost: bool,
}
