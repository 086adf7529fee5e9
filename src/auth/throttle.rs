//! Limits password guessing, by user and by address. Shared by the workers of a node.
//!
//! Repeating a wrong password is no further guess, and is what a client with an outdated password
//! does. Repetitions are throttled by themselves, so that they lock out neither their user nor the
//! other clients behind their address.

use super::limits::{
    ADDRESS_FAILURE_MS, ADDRESS_FAILURES, FAILURE_SLOTS, USER_FAILURE_MS, USER_FAILURES,
};
use ahash::RandomState;
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Failure counters in a table of fixed size; keys with the same hash share an entry.
#[derive(Debug)]
struct LoginFailureTable {
    /// Per hash slot, the monotonic time at which its recorded login failures have all expired.
    until_ms: Box<[AtomicU64]>,
    failure_ttl_ms: u64,
    /// Number of failures before attempts are rejected.
    allowed: u64,
}

impl LoginFailureTable {
    fn new(allowed: u64, each_ms: u64) -> Self {
        Self {
            until_ms: (0..FAILURE_SLOTS).map(|_| AtomicU64::new(0)).collect(),
            failure_ttl_ms: each_ms,
            allowed,
        }
    }

    fn slot(&self, hash: u64) -> usize {
        (hash % self.until_ms.len() as u64) as usize
    }

    fn is_below_limit(&self, hash: u64, now_ms: u64) -> bool {
        let ahead = self.until_ms[self.slot(hash)].load(Relaxed).saturating_sub(now_ms);
        ahead <= (self.allowed - 1) * self.failure_ttl_ms
    }

    fn record_failure(&self, hash: u64, now_ms: u64) {
        let until_ms = &self.until_ms[self.slot(hash)];
        until_ms.fetch_max(now_ms, Relaxed);
        until_ms.fetch_add(self.failure_ttl_ms, Relaxed);
    }
}

/// A keyed digest of a user name, a password, and the stored hash that it is compared with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Guess(u64);

#[derive(Debug)]
pub struct LoginThrottle {
    users: LoginFailureTable,
    addresses: LoginFailureTable,
    /// Failures by [`Guess`].
    repetitions: LoginFailureTable,
    /// Recent wrong guesses. Each is stored in two slots, so that one collision does not evict it.
    wrong_guesses: Box<[AtomicU64]>,
    hasher: RandomState,
}

impl Default for LoginThrottle {
    fn default() -> Self {
        Self {
            users: LoginFailureTable::new(USER_FAILURES, USER_FAILURE_MS),
            addresses: LoginFailureTable::new(ADDRESS_FAILURES, ADDRESS_FAILURE_MS),
            repetitions: LoginFailureTable::new(USER_FAILURES, USER_FAILURE_MS),
            wrong_guesses: (0..FAILURE_SLOTS).map(|_| AtomicU64::new(0)).collect(),
            hasher: RandomState::new(),
        }
    }
}

impl LoginThrottle {
    pub fn allows(&self, user: &str, from: IpAddr, now_ms: u64) -> bool {
        self.is_user_below_limit(user, now_ms)
            && self.addresses.is_below_limit(self.hash(throttle_key(from)), now_ms)
    }

    pub fn is_user_below_limit(&self, user: &str, now_ms: u64) -> bool {
        self.users.is_below_limit(self.hash(user), now_ms)
    }

    pub fn record_failure(&self, user: &str, from: IpAddr, now_ms: u64) {
        let (user, from) = (self.hash(user), self.hash(throttle_key(from)));
        self.users.record_failure(user, now_ms);
        self.addresses.record_failure(from, now_ms);
    }

    pub fn guess(&self, user: &str, password: &str, stored_hash: Option<&str>) -> Guess {
        Guess(self.hash((user, password, stored_hash)))
    }

    /// Whether `guess` has failed before.
    pub fn is_repetition(&self, guess: Guess) -> bool {
        self.guess_slots(guess).iter().any(|slot| slot.load(Relaxed) == guess.0)
    }

    pub fn allows_repetition(&self, guess: Guess, now_ms: u64) -> bool {
        self.repetitions.is_below_limit(guess.0, now_ms)
    }

    /// Records a wrong password. Only its first use counts against the user and the address.
    pub fn record_wrong_guess(&self, guess: Guess, user: &str, from: IpAddr, now_ms: u64) {
        if !self.is_repetition(guess) {
            self.record_failure(user, from, now_ms);
        }

        self.repetitions.record_failure(guess.0, now_ms);
        self.guess_slots(guess).iter().for_each(|slot| slot.store(guess.0, Relaxed));
    }

    fn guess_slots(&self, Guess(digest): Guess) -> [&AtomicU64; 2] {
        [digest, digest >> 32].map(|bits| &self.wrong_guesses[bits as usize % FAILURE_SLOTS])
    }

    fn hash(&self, key: impl Hash) -> u64 {
        self.hasher.hash_one(key)
    }
}

/// The throttling key: an IPv4 address, or an IPv6 /64, since one client usually owns a whole /64.
fn throttle_key(address: IpAddr) -> u128 {
    match address.to_canonical() {
        IpAddr::V4(address) => u128::from(u32::from(address)),
        IpAddr::V6(address) => u128::from(address) >> 64 << 64 | 1 << 32,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));

    fn test_address(number: u8) -> IpAddr {
        IpAddr::from([198, 51, 100, number])
    }

    #[test]
    fn failed_logins_for_one_user_are_throttled_across_addresses() {
        let throttle = LoginThrottle::default();
        let mut tried = 0;
        for at in 0..600 {
            let now_ms = at * 100;
            if throttle.allows("nacos", test_address((at % 200) as u8), now_ms) {
                throttle.record_failure("nacos", test_address((at % 200) as u8), now_ms);
                tried += 1;
            }
        }
        assert_eq!(tried, USER_FAILURES + 60_000 / USER_FAILURE_MS - 1);
        assert!(throttle.allows("nacos", A, 60_000 + USER_FAILURE_MS), "throttling expires");
    }

    #[test]
    fn failed_logins_from_one_address_are_throttled_across_users() {
        let throttle = LoginThrottle::default();
        let mut tried = 0;
        for at in 0..600 {
            let user = format!("u{at}");
            if throttle.allows(&user, A, at * 100) {
                throttle.record_failure(&user, A, at * 100);
                tried += 1;
            }
        }
        assert!((ADDRESS_FAILURES..ADDRESS_FAILURES + 61).contains(&tried), "{tried}");
        assert!(throttle.allows("fresh", test_address(7), 60_000), "others are allowed");
    }

    #[test]
    fn ipv6_addresses_are_grouped_by_64_bit_prefix() {
        let a: IpAddr = "2001:db8:1:2:3:4:5:6".parse().unwrap();
        let b: IpAddr = "2001:db8:1:2:ffff::1".parse().unwrap();
        let c: IpAddr = "2001:db8:1:3::1".parse().unwrap();
        assert_eq!(throttle_key(a), throttle_key(b));
        assert_ne!(throttle_key(a), throttle_key(c));
        assert_eq!(throttle_key("::ffff:192.0.2.1".parse().unwrap()), throttle_key(A));
    }
}
