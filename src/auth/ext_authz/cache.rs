//! Caches the policy service's decisions, because clients repeat the same requests every few
//! seconds: heartbeats, long polls and config reads.

use crate::limits::POLICY_CACHE_MAX;
use std::collections::HashMap;
use std::time::Instant;

type DecisionMap = HashMap<u128, (Instant, bool), ahash::RandomState>;

/// A two-generation cache of authorization decisions. A full young generation replaces the old one.
#[derive(Debug)]
pub struct DecisionCache {
    hashers: [ahash::RandomState; 2],
    young: DecisionMap,
    old: DecisionMap,
}

impl Default for DecisionCache {
    fn default() -> Self {
        let hashers = [ahash::RandomState::new(), ahash::RandomState::new()];
        Self { hashers, young: DecisionMap::default(), old: DecisionMap::default() }
    }
}

impl DecisionCache {
    /// A 128-bit hash with two random keys, so that a client cannot construct a collision.
    fn digest(&self, request: &[u8]) -> u128 {
        let [high, low] = self.hashers.each_ref().map(|hasher| hasher.hash_one(request));
        u128::from(high) << 64 | u128::from(low)
    }

    pub fn get(&self, request: &[u8], now: Instant) -> Option<bool> {
        if self.young.is_empty() {
            return None;
        }
        let digest = self.digest(request);
        let (until, allows) = self.young.get(&digest).or_else(|| self.old.get(&digest))?;
        (now < *until).then_some(*allows)
    }

    pub fn insert_decision(&mut self, request: &[u8], allows: bool, until: Instant) {
        if self.young.len() >= POLICY_CACHE_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(self.digest(request), (until, allows));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_runtime::executor::now;
    use std::time::Duration;

    #[test]
    fn decisions_expire_and_the_cache_is_bounded() {
        let (mut cache, start) = (DecisionCache::default(), now());
        let until = start + Duration::from_secs(1);
        cache.insert_decision(b"a", true, until);
        cache.insert_decision(b"b", false, until);
        assert_eq!(cache.get(b"a", start), Some(true));
        assert_eq!(cache.get(b"b", start), Some(false));
        assert_eq!(cache.get(b"c", start), None);
        assert_eq!(cache.get(b"a", until), None);
        for number in 0..3 * POLICY_CACHE_MAX {
            cache.insert_decision(&number.to_le_bytes(), true, until);
            assert!(cache.young.len() + cache.old.len() <= 2 * POLICY_CACHE_MAX);
        }
        let last = 3 * POLICY_CACHE_MAX - 1;
        assert_eq!(cache.get(&last.to_le_bytes(), start), Some(true));
    }
}
