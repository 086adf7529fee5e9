//! Per-core cache of verified tokens.

use super::limits::TOKENS_PER_GENERATION_MAX;
use super::token::Claims;
use nacre_runtime::heap::long_lived;
use nacre_shards::auth::{Action, Denial, Identities, Resource, UserPermissions};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher};
use std::rc::Rc;

type TokenMap = HashMap<Box<str>, Rc<VerifiedToken>, SuffixHashState>;

#[derive(Debug)]
pub struct VerifiedToken {
    pub claims: Rc<Claims>,
    /// Whether the accepted key has verified it, rather than the signing key.
    pub uses_accepted_key: bool,
    granted: RefCell<Option<UserPermissions>>,
    /// The epoch of the latest identity table in which the user was not revoked.
    valid_epoch: Cell<Option<u64>>,
}

impl VerifiedToken {
    pub fn new(claims: Rc<Claims>) -> Self {
        Self {
            claims,
            uses_accepted_key: false,
            granted: RefCell::new(None),
            valid_epoch: Cell::new(None),
        }
    }

    /// Whether the token is revoked. Costs one comparison unless the identity table has changed.
    pub fn is_revoked(&self, identities: &Identities) -> bool {
        let epoch = Some(identities.epoch());
        if self.valid_epoch.get() != epoch && !identities.is_revoked(&self.claims.user) {
            self.valid_epoch.set(epoch);
        }
        self.valid_epoch.get() != epoch
    }

    /// Checks a permission, recomputing the cached permissions if the identity table has changed.
    pub fn check_permission(
        &self,
        identities: &Identities,
        action: Action,
        resource: &Resource<'_>,
    ) -> Result<(), Denial> {
        let mut granted = self.granted.borrow_mut();
        if let Some(granted) =
            granted.as_ref().filter(|granted| granted.identities_epoch() == identities.epoch())
        {
            return granted.authorize(action, resource);
        }

        let permissions = long_lived(|| identities.permissions_of(&self.claims.user));
        granted.insert(permissions).authorize(action, resource)
    }
}

/// A keyed hasher that reads only a token's last bytes. These belong to a verified signature and
/// are therefore random. Only the key comparison reads the other 180 or so bytes.
#[derive(Debug, Clone)]
struct SuffixHashState([u64; 2]);

struct SuffixHasher {
    keys: [u64; 2],
    hash: u64,
}

const SUFFIX_BYTES: usize = 16;

/// The multiplier of Fibonacci hashing, derived from the golden ratio.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

impl Default for SuffixHashState {
    fn default() -> Self {
        let random = ahash::RandomState::new();
        Self([random.hash_one(0), random.hash_one(1)])
    }
}

impl BuildHasher for SuffixHashState {
    type Hasher = SuffixHasher;

    fn build_hasher(&self) -> SuffixHasher {
        SuffixHasher { keys: self.0, hash: 0 }
    }
}

impl Hasher for SuffixHasher {
    fn write(&mut self, bytes: &[u8]) {
        let (high, low) = match bytes.last_chunk::<SUFFIX_BYTES>() {
            Some(tail) => split_into_words(*tail),
            None => {
                let mut tail = [0; SUFFIX_BYTES];
                tail[..bytes.len()].copy_from_slice(bytes);
                split_into_words(tail)
            }
        };
        let once = folded_multiply(high ^ self.keys[0], low ^ self.keys[1]);
        // Multiply twice: otherwise, for some keys, suffixes that differ in a few bits collide.
        self.hash = folded_multiply(once, MULTIPLIER);
    }

    /// Ignores the terminator byte that hashing a `str` writes.
    fn write_u8(&mut self, _: u8) {}

    fn finish(&self) -> u64 {
        self.hash
    }
}

fn folded_multiply(one: u64, other: u64) -> u64 {
    let product = u128::from(one) * u128::from(other);
    (product >> 64) as u64 ^ product as u64
}

fn split_into_words(tail: [u8; SUFFIX_BYTES]) -> (u64, u64) {
    let both = u128::from_le_bytes(tail);
    ((both >> 64) as u64, both as u64)
}

/// An approximate LRU cache with two generations. When the young generation is full, it replaces
/// the old one. A hit in the old generation moves the token back to the young one.
#[derive(Debug, Default)]
pub struct TokenCache {
    young: TokenMap,
    old: TokenMap,
}

impl TokenCache {
    /// Finds a verified token with one 16-byte hash and one comparison. The caller checks expiry.
    pub fn get(&mut self, token: &str) -> Option<Rc<VerifiedToken>> {
        if let Some(verified) = self.young.get(token) {
            return Some(Rc::clone(verified));
        }
        let (token, verified) = self.old.remove_entry(token)?;
        self.insert(token, Rc::clone(&verified));
        Some(verified)
    }

    /// Copies the token and its claims to long-lived pages, because they outlast their client.
    pub fn add_verified(
        &mut self,
        token: &str,
        claims: &Claims,
        uses_accepted_key: bool,
    ) -> Rc<VerifiedToken> {
        long_lived(|| {
            let claims = Rc::new(claims.clone());
            let verified =
                Rc::new(VerifiedToken { uses_accepted_key, ..VerifiedToken::new(claims) });

            self.insert(token.into(), Rc::clone(&verified));
            verified
        })
    }

    /// Empties the cache. Called when the signing key changes.
    pub fn clear(&mut self) {
        self.young.clear();
        self.old.clear();
    }

    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.young.len() + self.old.len()
    }

    fn insert(&mut self, token: Box<str>, verified: Rc<VerifiedToken>) {
        if self.young.len() >= TOKENS_PER_GENERATION_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(token, verified);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claims_for_user(user: &str) -> Claims {
        Claims { user: user.into(), expires_s: 1 }
    }

    fn cached_user(tokens: &mut TokenCache, token: &str) -> Option<String> {
        tokens.get(token).map(|known| known.claims.user.name.to_string())
    }

    #[test]
    fn cache_is_bounded_and_keeps_tokens_in_use() {
        let mut tokens = TokenCache::default();
        tokens.add_verified("mine", &claims_for_user("me"), false);
        for number in 0..10 * TOKENS_PER_GENERATION_MAX {
            tokens.add_verified(&number.to_string(), &claims_for_user("other"), false);
            if number % 1_000 == 0 {
                assert_eq!(cached_user(&mut tokens, "mine"), Some("me".into()));
            }
            assert!(tokens.len() <= 2 * TOKENS_PER_GENERATION_MAX);
        }
        assert_eq!(cached_user(&mut tokens, "0"), None, "never used again");
        tokens.clear();
        assert_eq!((cached_user(&mut tokens, "mine"), tokens.len()), (None, 0));
    }

    #[test]
    fn tokens_with_the_same_suffix_are_distinguished() {
        let mut tokens = TokenCache::default();
        for (token, user) in [("a.b.0123456789abcdef", "one"), ("c.d.0123456789abcdef", "two")] {
            tokens.add_verified(token, &claims_for_user(user), false);
        }
        assert_eq!(cached_user(&mut tokens, "a.b.0123456789abcdef"), Some("one".into()));
        assert_eq!(cached_user(&mut tokens, "c.d.0123456789abcdef"), Some("two".into()));
        for unknown in ["", "0123456789abcdef", "a.b.0123456789abcde", "x.b.0123456789abcdef"] {
            assert_eq!(cached_user(&mut tokens, unknown), None, "{unknown}");
        }
    }

    #[test]
    fn suffix_hashes_are_well_distributed_for_any_keys() {
        for _ in 0..300 {
            let keys = SuffixHashState::default();
            let low = |number: u32| keys.hash_one(format!("{number:040}").as_str()) % 1_024;
            let places: std::collections::HashSet<u64> = (0..1_024).map(low).collect();
            // 1,024 random values fill 647 of 1,024 buckets on average, and rarely less than 610.
            assert!(places.len() > 580, "{} places with {keys:?}", places.len());
        }
        let (one, two) = (SuffixHashState::default(), SuffixHashState::default());
        assert_ne!(one.hash_one("0123456789abcdef"), two.hash_one("0123456789abcdef"));
    }
}
