//! Limits password guessing, by user and by address. Shared by the cores and workers of a node.
//!
//! A throttled login is rejected even if its password is correct; otherwise the throttle would not
//! slow a guesser down. So that guesses do not keep others out, the throttle tells *clients* apart:
//! a client is one user name at one address.
//! * A client without a recent failure of its own has a higher limit for the failures of its user,
//!   which one guessing address cannot reach.
//! * A client that has logged in with the user's current password is exempt from both limits. It
//!   may have one recent failure, because an outdated replica can share its address.
//!
//! Repeating a wrong password is no further guess, and is what a client with an outdated password
//! does. Repetitions are throttled by themselves, so that they lock out neither their user nor the
//! other clients behind their address.

mod tables;

use super::limits::{
    ADDRESS_FAILURE_MS, ADDRESS_FAILURES, CLIENT_FAILURE_MS, FAILURE_SLOTS, KNOWN_CLIENT_FAILURES,
    KNOWN_CLIENTS_MAX, USER_FAILURE_MS, USER_FAILURES, USER_FAILURES_OF_OTHERS,
};
use ahash::RandomState;
use nacre_shards::auth::Fingerprint;
use std::net::IpAddr;
pub(crate) use tables::Deadlines;
use tables::{Failures, KeySet};

/// A keyed digest of a user name, a password, and the stored credential that it is compared with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Guess(pub u64);

/// The keyed hashes under which a client is throttled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClientKeys {
    user: u64,
    pub address: u64,
    /// Covers the user, its stored credential and the address.
    client: u64,
}

#[derive(Default)]
pub(crate) struct LoginThrottle {
    users: Failures<USER_FAILURE_MS>,
    addresses: Failures<ADDRESS_FAILURE_MS>,
    /// Failures by [`Guess`].
    repetitions: Failures<USER_FAILURE_MS>,
    clients: Failures<CLIENT_FAILURE_MS>,
    known_clients: KeySet<KNOWN_CLIENTS_MAX>,
    /// Guesses that were counted against their user and address. LDAP may still accept one.
    counted_guesses: KeySet<FAILURE_SLOTS>,
    /// Guesses that do not match the local password.
    wrong_guesses: KeySet<FAILURE_SLOTS>,
    hasher: RandomState,
}

impl LoginThrottle {
    pub fn client_keys(&self, user: &str, credential: Fingerprint, from: IpAddr) -> ClientKeys {
        let user = self.hasher.hash_one(user);
        let address = self.address_key(from);
        ClientKeys { user, address, client: self.hasher.hash_one((user, credential, address)) }
    }

    pub fn address_key(&self, from: IpAddr) -> u64 {
        self.hasher.hash_one(throttle_key(from))
    }

    pub fn allows(&self, keys: ClientKeys, now_ms: u64) -> bool {
        let failures = self.clients.count(keys.client, now_ms);
        if failures <= KNOWN_CLIENT_FAILURES && self.known_clients.contains(keys.client) {
            return true;
        }

        let user_limit = if failures > 0 { USER_FAILURES } else { USER_FAILURES_OF_OTHERS };
        self.users.count(keys.user, now_ms) < user_limit
            && self.addresses.count(keys.address, now_ms) < ADDRESS_FAILURES
    }

    pub fn record_success(&self, keys: ClientKeys) {
        self.known_clients.insert(keys.client);
    }

    pub fn record_failure(&self, keys: ClientKeys, now_ms: u64) {
        self.clients.add(keys.client, KNOWN_CLIENT_FAILURES, now_ms);
        self.users.add(keys.user, USER_FAILURES_OF_OTHERS, now_ms);
        self.addresses.add(keys.address, ADDRESS_FAILURES, now_ms);
    }

    /// Whether `guess` has failed before.
    pub fn is_repetition(&self, guess: Guess) -> bool {
        self.wrong_guesses.contains(guess.0)
    }

    /// False if `guess` has failed too often.
    pub fn allows_guess(&self, guess: Guess, now_ms: u64) -> bool {
        !self.is_repetition(guess) || self.repetitions.count(guess.0, now_ms) < USER_FAILURES
    }

    /// Counts a guess against its user and its address, unless it was counted before.
    pub fn count_guess(&self, guess: Guess, keys: ClientKeys, now_ms: u64) {
        if self.counted_guesses.insert(guess.0) {
            self.record_failure(keys, now_ms);
        }
    }

    /// Records a wrong password. Only its first use counts against the user and the address.
    pub fn record_wrong_guess(&self, guess: Guess, keys: ClientKeys, now_ms: u64) {
        self.count_guess(guess, keys, now_ms);
        self.repetitions.add(guess.0, USER_FAILURES, now_ms);
        self.wrong_guesses.insert(guess.0);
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

    /// Has fixed hash keys, so that no test depends on a random collision.
    fn new_throttle() -> LoginThrottle {
        LoginThrottle { hasher: RandomState::with_seeds(1, 2, 3, 4), ..LoginThrottle::default() }
    }

    fn keys(throttle: &LoginThrottle, user: &str, host: u64) -> ClientKeys {
        throttle.client_keys(user, Fingerprint(1), IpAddr::from([198, 51, 100, host as u8]))
    }

    /// Guesses every 100 ms for a minute, and returns how many guesses were allowed.
    fn guess_for_a_minute(throttle: &LoginThrottle, client: impl Fn(u64) -> ClientKeys) -> u64 {
        let mut allowed = 0;
        for at in 0..600 {
            if throttle.allows(client(at), at * 100) {
                throttle.record_failure(client(at), at * 100);
                allowed += 1;
            }
        }
        allowed
    }

    #[test]
    fn guesses_from_one_address_do_not_keep_other_addresses_out() {
        let throttle = new_throttle();
        let guesser = keys(&throttle, "nacos", 1);
        throttle.record_success(guesser);

        let allowed = guess_for_a_minute(&throttle, |_| guesser);

        assert_eq!(allowed, USER_FAILURES + 60_000 / USER_FAILURE_MS - 1);
        assert!(!throttle.allows(guesser, 59_900), "although it has logged in before");
        assert!(throttle.allows(keys(&throttle, "nacos", 2), 59_900));
    }

    #[test]
    fn guesses_from_many_addresses_do_not_keep_known_clients_out() {
        let throttle = new_throttle();
        let (known, new) = (keys(&throttle, "nacos", 250), keys(&throttle, "nacos", 251));
        throttle.record_success(known);

        let allowed = guess_for_a_minute(&throttle, |at| keys(&throttle, "nacos", at % 200));

        assert_eq!(allowed, USER_FAILURES_OF_OTHERS + 60_000 / USER_FAILURE_MS - 1);
        assert!(throttle.allows(known, 59_900));
        assert!(!throttle.allows(new, 59_900));
        assert!(throttle.allows(new, 60_000 + USER_FAILURE_MS), "throttling expires");

        let from = IpAddr::from([198, 51, 100, 250]);
        let after_reset = throttle.client_keys("nacos", Fingerprint(2), from);
        assert!(!throttle.allows(after_reset, 59_900), "a new password forgets the known clients");
    }

    #[test]
    fn failed_logins_from_one_address_are_throttled_across_users() {
        let throttle = new_throttle();
        let known = keys(&throttle, "known", 1);
        throttle.record_success(known);

        let allowed = guess_for_a_minute(&throttle, |at| keys(&throttle, &format!("u{at}"), 1));

        assert_eq!(allowed, ADDRESS_FAILURES + 60_000 / ADDRESS_FAILURE_MS - 1);
        assert!(!throttle.allows(keys(&throttle, "fresh", 1), 59_900));
        assert!(throttle.allows(keys(&throttle, "fresh", 7), 59_900), "others are allowed");
        assert!(throttle.allows(known, 59_900));

        throttle.record_failure(known, 59_900);
        assert!(throttle.allows(known, 59_900), "after one outdated password");
        throttle.record_failure(known, 59_900);
        assert!(!throttle.allows(known, 59_900), "a second failure ends the exemption");
    }

    #[test]
    fn repeated_wrong_password_throttles_only_itself() {
        let throttle = new_throttle();
        let client = keys(&throttle, "u", 1);

        (0..100).for_each(|_| throttle.record_wrong_guess(Guess(5), client, 0));

        assert!(!throttle.allows_guess(Guess(5), 0));
        assert!(throttle.allows_guess(Guess(6), 0) && throttle.allows(client, 0));
    }

    #[test]
    fn ipv6_addresses_are_grouped_by_64_bit_prefix() {
        let key = |address: &str| throttle_key(address.parse().unwrap());
        assert_eq!(key("2001:db8:1:2:3:4:5:6"), key("2001:db8:1:2:ffff::1"));
        assert_ne!(key("2001:db8:1:2:3:4:5:6"), key("2001:db8:1:3::1"));
        assert_eq!(key("::ffff:192.0.2.1"), key("192.0.2.1"));
    }
}
