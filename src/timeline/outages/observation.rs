//! The present state of a service, and of the clients that need it.

use crate::record::is_default;
use crate::row::first_subscribers;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Subscribers {
    pub count: u64,
    pub names: Vec<String>,
}

impl Subscribers {
    pub fn add(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.add_names(other);
    }

    /// Adds subscribers that may be the same ones.
    pub(super) fn include(&mut self, other: &Self) {
        self.count = self.count.max(other.count);
        self.add_names(other);
    }

    fn add_names(&mut self, other: &Self) {
        if !other.names.is_empty() {
            self.names = first_subscribers(self.names.iter().chain(&other.names));
        }
    }
}

/// What only the node of a client knows. A service's own providers are not among its subscribers.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Clients {
    #[serde(flatten)]
    pub connected: Subscribers,
    /// The subscribers whose connections have just ended without notice.
    #[serde(skip_serializing_if = "is_default")]
    pub vanished: Subscribers,
    /// Those that have vanished before them. They count only if the failure was detected late.
    #[serde(skip_serializing_if = "is_default")]
    pub vanished_earlier: Subscribers,
    /// Whether a subscriber has just unsubscribed, or has shut down cleanly.
    #[serde(skip_serializing_if = "is_default")]
    pub has_clean_exit: bool,
    /// Whether a subscriber polls, so that its subscription may expire between two requests.
    #[serde(skip_serializing_if = "is_default")]
    pub has_poller: bool,
    /// Whether the last available instance was deregistered or disabled on purpose.
    #[serde(skip_serializing_if = "is_default")]
    pub is_withdrawn: bool,
    /// Whether that instance has failed some time before that was detected.
    #[serde(skip_serializing_if = "is_default")]
    pub has_timed_out: bool,
    /// Whether a link supplies the subscribers with an available instance.
    #[serde(skip_serializing_if = "is_default")]
    pub is_supplied: bool,
}

impl Clients {
    /// Adds the clients of another core or node.
    pub fn add(&mut self, other: &Self) {
        let Self {
            connected,
            vanished,
            vanished_earlier,
            has_clean_exit,
            has_poller,
            is_withdrawn,
            has_timed_out,
            is_supplied,
        } = other;
        self.connected.add(connected);
        self.vanished.add(vanished);
        self.vanished_earlier.add(vanished_earlier);
        self.has_clean_exit |= has_clean_exit;
        self.has_poller |= has_poller;
        self.is_withdrawn |= is_withdrawn;
        self.has_timed_out |= has_timed_out;
        self.is_supplied |= is_supplied;
    }
}

#[derive(Debug, Clone, Default)]
pub struct Observation {
    pub available: u32,
    /// When `available` last rose from 0.
    pub up_since_ms: u64,
    pub clients: Clients,
}
