//! This node's values of the settings that must be equal on all members.

use arc_swap::ArcSwap;
use hmac::{Hmac, KeyInit, Mac};
use nacre_runtime::executor::now;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::time::Instant;

/// The random key of one comparison, so that its fingerprints mean nothing outside of it.
pub type FingerprintKey = [u8; 16];

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct SettingFingerprint {
    pub fingerprint: u64,
    /// The time since the node started with this value, or reloaded it.
    pub age_ms: u64,
}

#[derive(Default)]
pub struct CommonSettings(ArcSwap<BTreeMap<&'static str, ([u8; 32], Instant)>>);

impl std::fmt::Debug for CommonSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CommonSettings")
    }
}

impl CommonSettings {
    /// Records a new value. Members of different releases compare it, so its form must not change.
    pub fn set(&self, setting: &'static str, value: &[u8]) {
        let entry = (Sha256::digest(value).into(), now());
        self.0.rcu(|all| {
            let mut all = BTreeMap::clone(all);
            all.insert(setting, entry);
            all
        });
    }

    pub fn fingerprints(&self, key: &FingerprintKey) -> BTreeMap<String, SettingFingerprint> {
        let mut all = BTreeMap::new();
        let keyed = Hmac::<Sha256>::new_from_slice(key).expect("any length");
        for (setting, (digest, since)) in self.0.load().iter() {
            let mac = keyed.clone().chain_update(setting).chain_update(digest);
            let tag = mac.finalize().into_bytes();
            let fingerprint = u64::from_le_bytes(std::array::from_fn(|index| tag[index]));
            let age_ms = now().saturating_duration_since(*since).as_millis() as u64;
            all.insert((*setting).to_owned(), SettingFingerprint { fingerprint, age_ms });
        }
        all
    }
}
