//! Decides the logins that need no bcrypt comparison. Shared by the cores and workers of a node.
//!
//! The cache accepts a password immediately, so any other response tells the client that its
//! password is wrong, long before a worker says so. [`Logins::screen`] therefore reads the cache
//! only for a login that the throttle allows, and counts a mismatch as a guess immediately.

use super::limits::LOGIN_NOTICE_MS;
use super::password_cache::{LoginDigest, Lookup, PasswordCache, Verifier};
use super::throttle::{ClientKeys, Deadlines, Guess, LoginThrottle};
use nacre_shards::auth::Fingerprint;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// One client's attempt to log in, without the password.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt {
    pub login: LoginDigest,
    pub client: ClientKeys,
    /// Whether the throttle has allowed the attempt and counted it as a guess.
    is_counted: bool,
}

impl Attempt {
    fn guess(&self) -> Guess {
        Guess(self.login.mac as u64)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Screening {
    Verified(Verifier),
    Throttled,
    /// A worker must decide.
    Undecided,
}

#[derive(Default)]
pub(crate) struct Logins {
    pub cache: PasswordCache,
    pub throttle: LoginThrottle,
    /// The addresses with a recent login that was rejected without a verdict on its password.
    rejected_addresses: Deadlines,
    /// Until this time, a client of any address may have given up waiting for its login.
    delayed_until_ms: AtomicU64,
}

impl std::fmt::Debug for Logins {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Logins").finish_non_exhaustive()
    }
}

impl Logins {
    /// `credential` is the fingerprint of what the identity table has for `user` now.
    pub fn attempt(
        &self,
        (user, password): (&str, &str),
        credential: Fingerprint,
        from: IpAddr,
    ) -> Attempt {
        let login = self.cache.digest(user, password, credential);
        let client = self.throttle.client_keys(user, credential, from);
        Attempt { login, client, is_counted: false }
    }

    /// Applies the throttle and the cache. An attempt may be screened again while it waits.
    pub fn screen(&self, attempt: &mut Attempt, now_ms: u64) -> Screening {
        if !self.allows(attempt, now_ms) {
            return Screening::Throttled;
        }

        match self.cache.lookup(attempt.login, now_ms) {
            Lookup::Match(verifier) => {
                self.throttle.record_success(attempt.client);
                return Screening::Verified(verifier);
            }
            Lookup::Mismatch => {
                self.throttle.count_guess(attempt.guess(), attempt.client, now_ms);
                attempt.is_counted = true;
            }
            Lookup::Unknown => {}
        }
        Screening::Undecided
    }

    /// Whether an attempt may use a worker's positive result, which may be for another client's
    /// attempt. The client's other attempts may have turned out to be guesses meanwhile.
    pub fn confirm(&self, attempt: &Attempt, now_ms: u64) -> bool {
        let is_allowed = self.allows(attempt, now_ms);
        if is_allowed {
            self.throttle.record_success(attempt.client);
        }
        is_allowed
    }

    fn allows(&self, attempt: &Attempt, now_ms: u64) -> bool {
        attempt.is_counted
            || self.throttle.allows(attempt.client, now_ms)
                && self.throttle.allows_guess(attempt.guess(), now_ms)
    }

    /// Whether a worker has found before that this is not the local password.
    pub fn is_repetition(&self, attempt: &Attempt) -> bool {
        self.throttle.is_repetition(attempt.guess())
    }

    pub fn record_wrong_password(&self, attempt: &Attempt, now_ms: u64) {
        self.throttle.record_wrong_guess(attempt.guess(), attempt.client, now_ms);
    }

    /// Records a login that was rejected without a comparison, unless its password is known to be
    /// wrong. Waiting would not help that client.
    pub fn record_rejection(&self, attempt: &Attempt, now_ms: u64) {
        if !self.throttle.allows_guess(attempt.guess(), now_ms) {
            return;
        }

        self.rejected_addresses.extend_to(attempt.client.address, now_ms + LOGIN_NOTICE_MS);
    }

    /// Records that logins wait so long that SDKs may time out.
    pub fn record_delay(&self, now_ms: u64) {
        self.delayed_until_ms.fetch_max(now_ms + LOGIN_NOTICE_MS, Relaxed);
    }

    /// Whether a client at this address may lack a token although its password is correct.
    pub fn may_lack_token(&self, from: IpAddr, now_ms: u64) -> bool {
        now_ms < self.delayed_until_ms.load(Relaxed)
            || self.rejected_addresses.remaining_ms(self.throttle.address_key(from), now_ms) > 0
    }
}
