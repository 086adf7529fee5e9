//! The verified passwords of a node, as keyed digests. Cores read them without a lock.

use super::limits::{LDAP_PASSWORD_CACHE_MS, PASSWORDS_CACHED_MAX};
use arc_swap::ArcSwap;
use aws_lc_rs::hmac;
use nacre_shards::auth::{Fingerprint, Identities};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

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
    key: DigestKey,
    /// An HMAC of all three under `key`.
    pub mac: u128,
}

/// The key of the process that has first verified a user's password. It exists only in memory.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct DigestKey(#[serde(with = "hex")] [u8; 32]);

impl std::fmt::Debug for DigestKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DigestKey").finish_non_exhaustive()
    }
}

/// A local user's verified password, as one member passes it to another. It is valid only with the
/// stored hash that it was compared with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifiedPassword {
    user: String,
    credential: u64,
    key: DigestKey,
    #[serde(with = "hex")]
    mac: [u8; 16],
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
    /// Its number among the local passwords that this node has verified itself, or 0.
    number: u64,
}

/// The last password that each [`Verifier`] has accepted for each user.
pub(crate) struct PasswordCache {
    key: DigestKey,
    /// The number of local passwords that this node has verified itself.
    verified: AtomicU64,
    hasher: ahash::RandomState,
    /// Copied on each write, which costs far less than the bcrypt comparison before it.
    entries: ArcSwap<HashMap<(u64, Verifier), Entry, ahash::RandomState>>,
}

impl Default for PasswordCache {
    fn default() -> Self {
        Self {
            key: DigestKey(rand::random()),
            verified: AtomicU64::new(0),
            hasher: ahash::RandomState::new(),
            entries: ArcSwap::default(),
        }
    }
}

impl PasswordCache {
    pub fn digest(&self, user: &str, password: &str, credential: Fingerprint) -> LoginDigest {
        let key = self.local_entry(user, credential).map_or(self.key, |entry| entry.login.key);
        let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, &key.0));
        context.update(&credential.0.to_le_bytes());
        context.update(&user.len().to_le_bytes());
        context.update(user.as_bytes());
        context.update(password.as_bytes());

        let tag = context.sign();
        let mac = u128::from_le_bytes(*tag.as_ref().first_chunk().expect("a tag has 32 bytes"));
        LoginDigest { user: self.hasher.hash_one(user), credential, key, mac }
    }

    fn local_entry(&self, user: &str, credential: Fingerprint) -> Option<Entry> {
        let entry = *self.entries.load().get(&(self.hasher.hash_one(user), Verifier::Local))?;
        (entry.login.credential == credential).then_some(entry)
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
                Some(Entry { login: known, .. })
                    if (known.credential, known.key) == (login.credential, login.key) =>
                {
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
        let (until_ms, number) = match verifier {
            Verifier::Local => (u64::MAX, self.verified.fetch_add(1, Relaxed) + 1),
            Verifier::Ldap => (now_ms + LDAP_PASSWORD_CACHE_MS, 0),
        };

        self.entries.rcu(|entries| {
            let mut entries = HashMap::clone(entries);
            make_room(&mut entries, key);
            entries.insert(key, Entry { login, until_ms, number });
            entries
        });
    }

    pub fn verified_count(&self) -> u64 {
        self.verified.load(Relaxed)
    }

    /// The current local passwords from the `first` that this node has verified on. With 0, also
    /// those that it has learned.
    pub fn export(&self, identities: &Identities, first: u64) -> Vec<VerifiedPassword> {
        let export = |(user, _): (&str, _)| {
            let Entry { login, number, .. } =
                self.local_entry(user, identities.fingerprint(user))?;
            (number >= first).then(|| VerifiedPassword {
                user: user.to_owned(),
                credential: login.credential.0,
                key: login.key,
                mac: login.mac.to_le_bytes(),
            })
        };
        identities.users().filter_map(export).collect()
    }

    /// Adds another member's passwords. It keeps its own current ones, and evicts nothing.
    /// Returns how many it has lacked.
    ///
    /// Those for another stored hash are kept too, because this node may be behind. Like any entry,
    /// they accept nothing unless that hash is the current one.
    pub fn import(&self, identities: &Identities, passwords: &[VerifiedPassword]) -> usize {
        let is_missing = |it: &&VerifiedPassword| {
            self.local_entry(&it.user, identities.fingerprint(&it.user)).is_none()
        };
        let to_entry = |it: &VerifiedPassword| {
            let (user, credential) = (self.hasher.hash_one(&*it.user), Fingerprint(it.credential));
            let mac = u128::from_le_bytes(it.mac);
            let login = LoginDigest { user, credential, key: it.key, mac };
            ((user, Verifier::Local), Entry { login, until_ms: u64::MAX, number: 0 })
        };

        let learned: Vec<_> = passwords.iter().filter(is_missing).map(to_entry).collect();
        if !learned.is_empty() {
            self.entries.rcu(|entries| {
                let room = PASSWORDS_CACHED_MAX - entries.len();
                let mut entries = HashMap::clone(entries);
                entries.extend(learned.iter().copied().take(room));
                entries
            });
        }
        learned.len()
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
        let login = |user| LoginDigest { user, credential: STORED, key: cache.key, mac: 0 };
        let entry = |user| {
            ((user, Verifier::Local), Entry { login: login(user), until_ms: 1 << 40, number: 0 })
        };
        cache.entries.store(Arc::new((1..PASSWORDS_CACHED_MAX as u64).map(entry).collect()));
        cache.add(login(0), Verifier::Ldap, 0);

        cache.add(login(u64::MAX), Verifier::Local, 0);

        assert_eq!(cache.entries.load().len(), PASSWORDS_CACHED_MAX);
        assert_eq!(cache.lookup(login(0), 0), Lookup::Unknown, "it expires first");
        assert_eq!(cache.lookup(login(u64::MAX), 0), Lookup::Match(Verifier::Local));
    }
}
