//! Authentication against an LDAP directory (`auth.md` 9): a search or a template yields the user's
//! entry, and a bind as that entry verifies the password.
//!
//! This file selects the server and enforces the limits; `login` has the protocol steps. A login
//! blocks its thread until it completes or its deadline passes.

mod account;
mod code;
mod config;
mod login;
mod monitor;
mod rejections;

pub use account::BindCredentials;
pub use config::{LdapConfig, LdapServer};
pub use monitor::DirectoryMonitor;

use super::limits::{
    DIRECTORY_BACKOFF_MS, DIRECTORY_DEADLINE_TIMEOUTS, DIRECTORY_LOGINS_MAX,
    DIRECTORY_TEXT_BYTES_MAX,
};
use account::{BindStatus, SearchAccount};
use arc_swap::ArcSwapOption;
use code::DirectoryError;
use login::LdapLogin;
use nacre_runtime::clock::Epoch;
use nacre_runtime::panic;
use rejections::RejectedLogins;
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

/// The directory rejects the configured password of the search account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AccountRejection {
    /// Whether logins still work, with the password that the settings had before.
    pub uses_previous: bool,
}

#[derive(Debug)]
pub struct LdapDirectory {
    config: LdapConfig,
    account: SearchAccount,
    rejected: RejectedLogins,
    /// For each server, why its last use has failed.
    failures: Box<[ArcSwapOption<String>]>,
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
        let credentials =
            BindCredentials { dn: config.bind_dn.clone(), password: config.bind_password.clone() };
        Self {
            account: SearchAccount::new(credentials, epoch),
            rejected: RejectedLogins::new(epoch),
            failures: config.servers.iter().map(|_| ArcSwapOption::empty()).collect(),
            skip_until_ms: config.servers.iter().map(|_| AtomicU64::new(0)).collect(),
            config,
            epoch,
            preferred: AtomicUsize::new(0),
            logins: AtomicUsize::new(0),
            quiet_until_ms: AtomicU64::new(0),
        }
    }

    /// The settings with which the node has started.
    pub fn config(&self) -> &LdapConfig {
        &self.config
    }

    /// Replaces the search account. Returns whether that has changed anything.
    pub fn set_account(&self, credentials: &BindCredentials) -> bool {
        let is_new = self.account.configure(credentials);
        if is_new {
            self.skip_until_ms.iter().for_each(|until_ms| until_ms.store(0, Relaxed));
        }
        is_new
    }

    pub fn account_rejection(&self) -> Option<AccountRejection> {
        let state = self.account.state();
        let uses_previous = state.previous.is_some();
        (state.status == BindStatus::Rejected).then_some(AccountRejection { uses_previous })
    }

    /// The servers whose last use has failed, each with its error.
    pub fn server_failures(&self) -> Vec<(&LdapServer, Arc<String>)> {
        let all = self.config.servers.iter().zip(&self.failures);
        all.filter_map(|(server, failure)| Some((server, failure.load_full()?))).collect()
    }

    /// A rejection by the whole directory is no failure of one server.
    fn set_server_failure(&self, index: usize, error: Option<&DirectoryError>) {
        let error = error.filter(|error| {
            !matches!(error, DirectoryError::AccountRejected) || self.account_rejection().is_none()
        });
        self.failures[index].store(error.map(|error| Arc::new(error.to_string())));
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
            match LdapLogin::new(self, name, password).run(server).await {
                Ok(is_valid) => {
                    self.set_server_failure(index, None);
                    self.preferred.store(index, Relaxed);
                    return if is_valid { LdapOutcome::Accepted } else { LdapOutcome::Rejected };
                }
                Err(error @ (DirectoryError::Down(_) | DirectoryError::AccountRejected)) => {
                    self.set_server_failure(index, Some(&error));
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
        until_ms.try_update(Relaxed, Relaxed, later).is_ok()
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
        let Some(runtime) = new_runtime() else { return LdapOutcome::Unreachable };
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

fn new_runtime() -> Option<tokio::runtime::Runtime> {
    let built = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let log = |error: &std::io::Error| {
        tracing::warn!(target: "nacre::auth", %error, "failed to start an LDAP login");
    };
    built.inspect_err(log).ok()
}

#[cfg(test)]
mod tests;
