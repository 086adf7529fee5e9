//! Limits password guessing, by user and by address. Shared by the workers of a node.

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

#[derive(Debug)]
pub struct LoginThrottle {
    users: LoginFailureTable,
    addresses: LoginFailureTable,
    hasher: RandomState,
}

impl Default for LoginThrottle {
    fn default() -> Self {
        Self {
            users: LoginFailureTable::new(USER_FAILURES, USER_FAILURE_MS),
            addresses: LoginFailureTable::new(ADDRESS_FAILURES, ADDRESS_FAILURE_MS),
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
