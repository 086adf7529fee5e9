//! The metadata of an instance that `nacre bridge` mirrors from another server.

use super::{Edit, Host};
use nacre_proto::text::Pairs;

/// The metadata key that marks an instance as a mirror: a copy made by the migration bridge.
pub const MIRROR_KEY: &str = "nacre.bridge";

/// The metadata key of a *hold*: an override that disables an address unless it sets `enabled`. The
/// bridge sets one while unsure if an operator or the client disabled an instance on Nacos.
pub const HOLD_KEY: &str = "nacre.bridge.hold";

/// The [`HOLD_KEY`] value while the client is still on Nacos. This hold outlasts a bridge outage.
pub const HOLD_ON_NACOS: &str = "disabled-on-nacos";

pub const INTERVAL_KEY: &str = "preserved.heart.beat.interval";
pub const TIMEOUT_KEY: &str = "preserved.heart.beat.timeout";
pub const DELETE_TIMEOUT_KEY: &str = "preserved.ip.delete.timeout";

/// The heartbeat metadata keys that a mirror overwrites, each paired with the key under which the
/// mirror saves the client's original value.
pub const SAVED_KEYS: [(&str, &str); 3] = [
    (INTERVAL_KEY, "nacre.bridge.interval"),
    (TIMEOUT_KEY, "nacre.bridge.timeout"),
    (DELETE_TIMEOUT_KEY, "nacre.bridge.delete"),
];

/// Maps a mirror's metadata key to the original instance's key; `None` if the bridge added it.
pub fn original_key(key: &str) -> Option<&str> {
    match SAVED_KEYS.iter().find(|(replaced, saved)| key == *replaced || key == *saved) {
        Some((replaced, saved)) => (key == *saved).then_some(*replaced),
        None => (key != MIRROR_KEY).then_some(key),
    }
}

impl Host {
    /// Whether the metadata has [`MIRROR_KEY`]. A substring check avoids most JSON parsing.
    pub fn is_mirror(&self) -> bool {
        self.metadata().contains(MIRROR_KEY) && self.has_metadata_key(MIRROR_KEY)
    }

    /// Reconstructs the original instance from this copy made by the migration bridge.
    pub fn to_unmirrored(&self) -> Self {
        let pairs = self.metadata_pairs();
        let restored = pairs.0.iter().filter_map(|(key, value)| {
            Some((original_key(key)?.to_owned().into(), value.as_str().to_owned().into()))
        });
        self.with_edit(&Edit { metadata: Some(Pairs(restored.collect())), ..Edit::default() })
    }

    fn has_metadata_key(&self, key: &str) -> bool {
        self.metadata_pairs().0.iter().any(|(it, _)| it == key)
    }
}
