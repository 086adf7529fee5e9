//! Who listens to configs, on all nodes. Long polls and the listeners of linked names count too.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The response of `/v3/console/nacre/configs/listeners`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListenerCounts {
    /// By `group/dataId`. Null if no listener was found, but a node did not respond.
    pub counts: BTreeMap<String, Option<usize>>,
    /// The nodes that did not respond. If there are any, the counts are lower bounds.
    pub silent: Vec<String>,
}

/// The response of `/v3/console/nacre/configs/audience`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConfigAudience {
    pub all: ListenerGroup,
    /// The listeners that are served each gray release, by its name. Omits those without any.
    pub releases: BTreeMap<String, ListenerGroup>,
    /// The listeners that match the rule in the request, whatever its priority.
    pub matching: ListenerGroup,
    /// The nodes that did not respond. If there are any, the counts are lower bounds.
    pub silent: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListenerGroup {
    pub count: usize,
    /// How many of them have the content that they are served.
    pub current: usize,
    /// Up to 1,000 of their addresses, each with one of its applications.
    pub addresses: BTreeMap<String, String>,
    /// Whether there are more addresses.
    pub truncated: bool,
}
