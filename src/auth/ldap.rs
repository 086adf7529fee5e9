//! Authentication against an LDAP directory (`auth.md` 9): a search or a template yields the user's
//! entry, and a bind as that entry verifies the password.
//!
//! This file selects the server and enforces the limits; `login` has the protocol steps. A login
//! blocks its thread until it completes or its deadline passes.

mod code;
mod config;
mod login;

pub use config::{LdapConfig, LdapServer};

use super::limits::{
    DIRECTORY_BACKOFF_MS, DIRECTORY_DEADLINE_TIMEOUTS, DIRECTORY_LOGINS_MAX,
    DIRECTORY_TEXT_BYTES_MAX,
};
use code::DirectoryError;
use login::LdapLogin;
use nacre_runtime::clock::Epoch;
use nacre_runtime::panic;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

/// Prefix of LDAP users' local names, so that they cannot collide with local users.
pub const PREFIX: &str = "LDAP_";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LdapOutcome {
    Accepted,
    /// No such user, more than one, a wrong password, or a user who may not log in.
    Rejected,
    /// No server is reachable, or its response is inconclusive.
    Unreachable,
}

#[derive(Debug)]
pub struct LdapDirectory {
    config: LdapConfig,
    epoch: Epoch,
    /// For each server, the time until which logins skip it.
    skip_until_ms: Box<[AtomicU64]>,
    /// The index of the server that responded last, which is tried first.
    preferred: AtomicUsize,
    logins: AtomicUsize,
    /// Until this time, errors that do not mark a server as down are not logged.
    quiet_until_ms: AtomicU64,
}

/// A permit for one of the [`DIRECTORY_LOGINS_MAX`] concurrent logins.
#[derive(Debug)]
pub struct LoginPermit(Arc<LdapDirectory>);

impl Drop for LoginPermit {
    fn drop(&mut self) {
        self.0.logins.fetch_sub(1, Relaxed);
    }
}

impl LdapDirectory {
    pub fn new(config: LdapConfig, epoch: Epoch) -> Self {
        Self {
            skip_until_ms: config.servers.iter().map(|_| AtomicU64::new(0)).collect(),
            config,
            epoch,
            preferred: AtomicUsize::new(0),
            logins: AtomicUsize::new(0),
            quiet_until_ms: AtomicU64::new(0),
        }
    }

    /// Reserves a slot for one login. Returns `None` if too many logins are in progress.
    pub fn try_acquire_permit(self: &Arc<Self>) -> Option<LoginPermit> {
        let permit = LoginPermit(self.clone());
        (self.logins.fetch_add(1, Relaxed) < DIRECTORY_LOGINS_MAX).then_some(permit)
    }

    /// Tries each server until one accepts or rejects the login.
    async fn authenticate(&self, name: &str, password: &str) -> LdapOutcome {
        let (servers, first) = (&self.config.servers, self.preferred.load(Relaxed));
        for index in (first..servers.len()).chain(0..first) {
            if self.epoch.elapsed_ms() < self.skip_until_ms[index].load(Relaxed) {
                continue;
            }
            let server = &servers[index];
            match LdapLogin::new(&self.config, name, password).run(server).await {
                Ok(is_valid) => {
                    self.preferred.store(index, Relaxed);
                    return if is_valid { LdapOutcome::Accepted } else { LdapOutcome::Rejected };
                }
                Err(DirectoryError::Down(error)) => {
                    if self.try_start_backoff(&self.skip_until_ms[index]) {
                        tracing::warn!(
                            target: "nacre::auth",
                            %server,
                            %error,
                            "LDAP server is unavailable"
                        );
                    }
                }
                Err(DirectoryError::Inconclusive(error)) => {
                    if self.try_start_backoff(&self.quiet_until_ms) {
                        tracing::warn!(target: "nacre::auth", %server, %error, "LDAP login failed");
                    }
                }
            }
        }
        LdapOutcome::Unreachable
    }

    fn try_start_backoff(&self, until_ms: &AtomicU64) -> bool {
        let now_ms = self.epoch.elapsed_ms();
        let later = |until_ms| (until_ms <= now_ms).then_some(now_ms + DIRECTORY_BACKOFF_MS);
        until_ms.fetch_update(Relaxed, Relaxed, later).is_ok()
    }
}

impl LoginPermit {
    /// Checks a user's password. A panic in the LDAP library fails this login only.
    pub fn check_password(&self, name: &str, password: &str) -> LdapOutcome {
        // Reject empty passwords, which bind as anonymous (RFC 4513, 5.1.2). Reject long values
        // too: the server would close the connection, which would look like an outage.
        let is_too_long = name.len().max(password.len()) > DIRECTORY_TEXT_BYTES_MAX;
        // LDAP ignores surrounding spaces, so each padded name would become another local user.
        if name.is_empty() || name.trim() != name || password.is_empty() || is_too_long {
            return LdapOutcome::Rejected;
        }
        let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => {
                tracing::warn!(target: "nacre::auth", %error, "failed to start an LDAP login");
                return LdapOutcome::Unreachable;
            }
        };
        let config = &self.0.config;
        let deadline = config.timeout * (DIRECTORY_DEADLINE_TIMEOUTS + config.servers.len() as u32);
        let check =
            async { tokio::time::timeout(deadline, self.0.authenticate(name, password)).await };
        let outcome = panic::isolate("ldap", || runtime.block_on(check));
        // Do not drop the runtime: that would wait for any hung DNS query.
        runtime.shutdown_background();
        if matches!(outcome, Ok(Err(_))) && self.0.try_start_backoff(&self.0.quiet_until_ms) {
            tracing::warn!(target: "nacre::auth", ?deadline, "LDAP login timed out");
        }
        outcome.ok().and_then(Result::ok).unwrap_or(LdapOutcome::Unreachable)
    }
}

#[cfg(test)]
mod tests;
