//! Per-core cache of verified passwords, for clients that send one with every request.

use super::limits::{PASSWORD_CACHE_MS, PASSWORDS_CACHED_MAX};
use nacre_shards::auth::Fingerprint;
use std::collections::HashMap;

/// Verified logins, keyed by a digest of user name and password.
#[derive(Default)]
pub struct PasswordCache {
    hashers: [ahash::RandomState; 2],
    entries: HashMap<u128, VerifiedLogin, ahash::RandomState>,
}

struct VerifiedLogin {
    /// Fingerprint of the user's stored credential when the password was verified.
    credential: Fingerprint,
    until_ms: u64,
    /// The authenticated user. The name has the LDAP prefix if LDAP verified the password.
    user: Box<str>,
}

impl PasswordCache {
    /// Hashes a login to 128 bits with two random keys, so that collisions cannot be constructed.
    pub fn digest(&self, login: (&str, &str)) -> u128 {
        let [high, low] = self.hashers.each_ref().map(|hasher| hasher.hash_one(login));
        u128::from(high) << 64 | u128::from(low)
    }

    /// Returns the cached user, unless the entry has expired or the stored credential has changed.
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
        let entry = VerifiedLogin { credential, until_ms: now_ms + PASSWORD_CACHE_MS, user };
        self.entries.insert(self.digest(login), entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_login_expires_on_credential_change_or_after_the_ttl() {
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
