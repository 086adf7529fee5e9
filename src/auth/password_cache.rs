//! The passwords that were correct in the last seconds, for clients that send theirs with every
//! request. Each core has one cache.

use super::limits::{PASSWORD_CACHE_MS, PASSWORDS_CACHED_MAX};
use nacre_shards::auth::Fingerprint;
use std::collections::HashMap;

/// Entries by a keyed digest of name and password.
#[derive(Default)]
pub struct PasswordCache {
    hashers: [ahash::RandomState; 2],
    entries: HashMap<u128, Entry, ahash::RandomState>,
}

struct Entry {
    /// The stored credential of the name at the time of the check.
    credential: Fingerprint,
    until_ms: u64,
    /// The authenticated user, whose name has a prefix if LDAP verified the password.
    user: Box<str>,
}

impl PasswordCache {
    /// 128 bits under two random keys: an attacker cannot construct a collision.
    pub fn digest(&self, login: (&str, &str)) -> u128 {
        let [high, low] = self.hashers.each_ref().map(|hasher| hasher.hash_one(login));
        u128::from(high) << 64 | u128::from(low)
    }

    /// The user of a name and password, unless the stored credential has changed since the check.
    pub fn get(&self, login: (&str, &str), credential: Fingerprint, now_ms: u64) -> Option<&str> {
        let entry = self.entries.get(&self.digest(login))?;
        (entry.credential == credential && now_ms < entry.until_ms).then_some(&entry.user)
    }

    pub fn add(
        &mut self,
        login: (&str, &str),
        credential: Fingerprint,
        user: Box<str>,
        now_ms: u64,
    ) {
        if self.entries.len() >= PASSWORDS_CACHED_MAX {
            self.entries.retain(|_, entry| now_ms < entry.until_ms);
            if self.entries.len() >= PASSWORDS_CACHED_MAX {
                self.entries.clear();
            }
        }
        let entry = Entry { credential, until_ms: now_ms + PASSWORD_CACHE_MS, user };
        self.entries.insert(self.digest(login), entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_expires_with_its_credential_or_ttl() {
        let (mut cache, hash) = (PasswordCache::default(), Fingerprint(1));
        cache.add(("u", "p"), hash, "LDAP_u".into(), 0);
        assert_eq!(cache.get(("u", "p"), hash, 1), Some("LDAP_u"));
        assert_eq!(cache.get(("u", "p"), Fingerprint(2), 1), None, "a changed password");
        assert_eq!(cache.get(("u", "q"), hash, 1), None);
        assert_eq!(cache.get(("v", "p"), hash, 1), None);
        assert_eq!(cache.get(("u", "p"), hash, PASSWORD_CACHE_MS), None);
        for number in 0..3 * PASSWORDS_CACHED_MAX {
            cache.add((&number.to_string(), "p"), hash, "u".into(), 0);
            assert!(cache.entries.len() <= PASSWORDS_CACHED_MAX);
        }
    }
}
