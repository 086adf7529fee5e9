//! What a command says when the server's release lacks its feature.
//!
//! A feature can also need a higher cluster version. [`nacre_shards::durable::answer`] has the
//! message for that.

use crate::error::Error;

/// A feature that some releases of the server lack.
#[derive(Debug, Clone, Copy)]
pub struct Feature {
    name: &'static str,
    first_release: &'static str,
}

impl Feature {
    pub(crate) const WAIT: Self = Self::new("--wait", "0.2.0");
    pub(crate) const CHANGES: Self = Self::new("a config change", "0.2.0");
    pub(crate) const DIAGNOSIS: Self = Self::new("the diagnosis of clients", "0.3.0");
    pub const ADMINISTRATION: Self = Self::new("remote administration", "0.3.0");
    pub(crate) const SITES: Self = Self::new("a site", "0.3.0");
    pub(crate) const FAILOVER_CHECK: Self = Self::new("the check of a failover", "0.4.0");
    pub(crate) const ENFORCEMENT: Self = Self::new("the enforcement of namespaces", "0.4.0");
    pub(crate) const TIMELINE: Self = Self::new("the timeline", "0.5.0");
    pub(crate) const OUTAGES: Self = Self::new("the list of outages", "0.5.0");
    pub const WEBHOOK_TEST: Self = Self::new("the test of webhooks", "0.5.0");
    pub(crate) const APPLICATIONS: Self = Self::new("the list of applications", "0.6.0");
    pub(crate) const ROLLBACK_TO_TIME: Self = Self::new("--since", "0.6.0");

    const fn new(name: &'static str, first_release: &'static str) -> Self {
        Self { name, first_release }
    }

    /// The error for a server that lacks this feature.
    pub fn missing(self) -> Error {
        let Self { name, first_release } = self;
        Error::Request(format!(
            "{name} needs nacre {first_release} or later, but the server runs an earlier release; \
             upgrade it"
        ))
    }
}

/// The error for a route that the server at `url` lacks. A server of this release has all of them.
pub(crate) fn unknown_route(url: &str) -> Error {
    let release = env!("CARGO_PKG_VERSION");
    Error::Request(format!(
        "{url}: the server lacks this command (HTTP 404); if it runs an earlier release, upgrade \
         it to nacre {release}"
    ))
}
