//! The verified passwords of a node, as keyed digests. Cores read them without a lock.

use super::limits::{LDAP_PASSWORD_CACHE_MS, PASSWORDS_CACHED_MAX};
use arc_swap::ArcSwap;
use nacre_shards::auth::Fingerprint;
use ring::hmac;
use std::collections::HashMap;

/// What has verified a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Verifier {
    Local,
    Ldap,
}

/// Identifies a user name, a password, and the stored credential that it is compared with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LoginDigest {
    /// A keyed hash of the user name.
    pub user: u64,
    pub credential: Fingerprint,
    /// An HMAC of all three, under a key that exists only in this process.
    pub mac: u128,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lookup {
    Match(Verifier),
    /// Another password was verified for this user.
    Mismatch,
    Unknown,
}

#[derive(Clone, Copy)]
struct Entry {
    login: LoginDigest,
    until_ms: u64,
}

/// The last password that each [`Verifier`] has accepted for each user.
pub(crate) struct PasswordCache {
    key: hmac::Key,
    hasher: ahash::RandomState,
    /// Copied on each write, which costs far less than the bcrypt comparison before it.
    entries: ArcSwap<HashMap<(u64, Verifier), Entry, ahash::RandomState>>,
}

impl Default for PasswordCache {
    fn default() -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>());
        Self { key, hasher: ahash::RandomState::new(), entries: ArcSwap::default() }
    }
}

impl PasswordCache {
    pub fn digest(&self, user: &str, password: &str, credential: Fingerprint) -> LoginDigest {
        let mut context = hmac::Context::with_key(&self.key);
        context.update(&credential.0.to_le_bytes());
        context.update(&user.len().to_le_bytes());
        context.update(user.as_bytes());
        context.update(password.as_bytes());

        let tag = context.sign();
        let mac = u128::from_le_bytes(*tag.as_ref().first_chunk().expect("a tag has 32 bytes"));
        LoginDigest { user: self.hasher.hash_one(user), credential, mac }
    }

    /// Compares a login with the entries for its credential. An expired entry accepts nothing, but
    /// still tells other passwords apart.
    pub fn lookup(&self, login: LoginDigest, now_ms: u64) -> Lookup {
        let entries = self.entries.load();
        let mut lookup = Lookup::Unknown;
        for verifier in [Verifier::Local, Verifier::Ldap] {
            match entries.get(&(login.user, verifier)) {
                Some(entry) if entry.login == login && now_ms < entry.until_ms => {
                    return Lookup::Match(verifier);
                }
                Some(entry) if entry.login == login => return Lookup::Unknown,
                Some(entry) if entry.login.credential == login.credential => {
                    lookup = Lookup::Mismatch;
                }
                _ => {}
            }
        }
        lookup
    }

    /// Records a verified password. A full cache evicts the entry that expires first.
    pub fn add(&self, login: LoginDigest, verifier: Verifier, now_ms: u64) {
        let key = (login.user, verifier);
        let until_ms = match verifier {
            Verifier::Local => u64::MAX,
            Verifier::Ldap => now_ms + LDAP_PASSWORD_CACHE_MS,
        };

        self.entries.rcu(|entries| {
            let mut entries = HashMap::clone(entries);
            make_room(&mut entries, key);
            entries.insert(key, Entry { login, until_ms });
            entries
        });
    }
}

fn make_room(
    entries: &mut HashMap<(u64, Verifier), Entry, ahash::RandomState>,
    new: (u64, Verifier),
) {
    if entries.len() < PASSWORDS_CACHED_MAX || entries.contains_key(&new) {
        return;
    }

    // The second criterion is pseudorandom, so that the newest entry is not evicted each time.
    let first = entries.iter().min_by_key(|((user, _), entry)| (entry.until_ms, user ^ new.0));
    if let Some(key) = first.map(|(key, _)| *key) {
        entries.remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    const STORED: Fingerprint = Fingerprint(1);

    #[test]
    fn local_password_is_cached_until_its_credential_changes() {
        let cache = PasswordCache::default();
        cache.add(cache.digest("u", "p", STORED), Verifier::Local, 0);
        let lookup =
            |user, password, stored| cache.lookup(cache.digest(user, password, stored), 1 << 40);

        assert_eq!(lookup("u", "p", STORED), Lookup::Match(Verifier::Local));
        assert_eq!(lookup("u", "q", STORED), Lookup::Mismatch);
        assert_eq!(lookup("u", "p", Fingerprint(2)), Lookup::Unknown, "a changed password");
        assert_eq!(lookup("u", "p", Fingerprint::ABSENT), Lookup::Unknown, "a deleted user");
        assert_eq!(lookup("v", "p", STORED), Lookup::Unknown);
        assert_ne!(cache.digest("ab", "c", STORED).mac, cache.digest("a", "bc", STORED).mac);
    }

    #[test]
    fn ldap_password_expires_and_does_not_replace_the_local_one() {
        let cache = PasswordCache::default();
        let [local, ldap] = ["p", "q"].map(|password| cache.digest("u", password, STORED));
        cache.add(local, Verifier::Local, 0);
        cache.add(ldap, Verifier::Ldap, 0);

        assert_eq!(cache.lookup(ldap, LDAP_PASSWORD_CACHE_MS - 1), Lookup::Match(Verifier::Ldap));
        assert_eq!(cache.lookup(ldap, LDAP_PASSWORD_CACHE_MS), Lookup::Unknown);
        assert_eq!(cache.lookup(local, LDAP_PASSWORD_CACHE_MS), Lookup::Match(Verifier::Local));
    }

    #[test]
    fn full_cache_evicts_one_entry() {
        let cache = PasswordCache::default();
        let login = |user| LoginDigest { user, credential: STORED, mac: 0 };
        let entry =
            |user| ((user, Verifier::Local), Entry { login: login(user), until_ms: 1 << 40 });
        cache.entries.store(Arc::new((1..PASSWORDS_CACHED_MAX as u64).map(entry).collect()));
        cache.add(login(0), Verifier::Ldap, 0);

        cache.add(login(u64::MAX), Verifier::Local, 0);

        assert_eq!(cache.entries.load().len(), PASSWORDS_CACHED_MAX);
        assert_eq!(cache.lookup(login(0), 0), Lookup::Unknown, "it expires first");
        assert_eq!(cache.lookup(login(u64::MAX), 0), Lookup::Match(Verifier::Local));
    }
}
