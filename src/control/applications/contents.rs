//! Decides whether a client has read what a change has written, without I/O.

use crate::processes::fleet::HeldCopy;
use nacre_shards::config::fingerprint::Fingerprint;
use nacre_shards::config::md5::Md5;
use nacre_shards::key::ConfigKey;

/// A config, and what its clients must have started with.
#[derive(Debug, Clone)]
pub struct ExpectedContent {
    pub key: ConfigKey,
    /// The contents that have the change. `None` stands for a config that does not exist.
    pub accepted: Vec<Option<Md5>>,
}

impl ExpectedContent {
    /// Whether the first or the latest content of a client lacks the change.
    pub(super) fn differs_from(&self, copy: &HeldCopy) -> bool {
        let is_accepted = |held| self.accepted.iter().any(|it| Fingerprint::new(*it).0 == held);
        !copy.first.into_iter().chain(copy.latest).all(is_accepted)
    }
}
