//! Tests the directory's servers and the search account, so that a failure shows before a login.

use super::LdapDirectory;
use super::account::{BindCredentials, BindStatus};
use super::code::DirectoryError;
use super::login::LdapLogin;
use nacre_runtime::panic;

const INTERVAL_MS: u64 = 30_000;

/// The interval while a server is unavailable, or the password is being changed.
const SHORT_INTERVAL_MS: u64 = 5_000;

/// A rejected password is rarely tried again, because failed binds can lock the account.
const RETEST_INTERVAL_MS: u64 = 300_000;

#[derive(Debug, Default)]
pub struct DirectoryMonitor {
    /// The configured credentials at the last check.
    checked: Option<BindCredentials>,
    checked_ms: u64,
    /// When a check has last begun with the configured credentials.
    tested_ms: u64,
}

impl DirectoryMonitor {
    /// Call it about once per second. A check blocks until each server responds or times out.
    pub fn check_if_due(&mut self, directory: &LdapDirectory) {
        let now_ms = directory.epoch.elapsed_ms();
        let account = directory.account.state();
        let is_rejected = account.status == BindStatus::Rejected;
        let interval_ms = match (is_rejected, &account.previous) {
            (true, None) => RETEST_INTERVAL_MS,
            (false, _) if directory.server_failures().is_empty() => INTERVAL_MS,
            _ => SHORT_INTERVAL_MS,
        };

        let is_new = self.checked.as_ref() != Some(&account.configured);
        if !is_new && now_ms < self.checked_ms + interval_ms {
            return;
        }

        let retests = !is_rejected || now_ms >= self.tested_ms + RETEST_INTERVAL_MS;
        if retests {
            self.tested_ms = now_ms;
        }
        self.checked = Some(account.configured.clone());
        self.checked_ms = now_ms;
        check_servers(directory, retests);
    }
}

fn check_servers(directory: &LdapDirectory, mut retests: bool) {
    let Some(runtime) = super::new_runtime() else { return };

    for (index, server) in directory.config.servers.iter().enumerate() {
        let login = LdapLogin::new(&directory.config, &directory.account, "", "");
        let check = || runtime.block_on(login.check_server(server, retests));
        let result = panic::isolate("ldap-check", check)
            .unwrap_or_else(|panic| Err(std::io::Error::other(panic).into()));

        match result {
            Ok(()) => {
                directory.set_server_failure(index, None);
                retests = false;
            }
            Err(DirectoryError::AccountRejected) => {
                directory.set_server_failure(index, None);
                break;
            }
            Err(error) => directory.set_server_failure(index, Some(&error)),
        }
    }

    // Do not drop the runtime: that would wait for any hung DNS query.
    runtime.shutdown_background();
}
