//! The database's user and password, which can change while the node runs.
//!
//! The settings and the database never change at the same instant, and an open connection outlives
//! its password. So the last login that worked stays in use until the configured one works, and the
//! configured one is tested regularly.

use super::connection::{Connection, connect};
use super::session::SqlError;
use super::target::DatabaseTarget;
use arc_swap::ArcSwap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const TEST_INTERVAL: Duration = Duration::from_secs(30);

/// The interval while the configured login is not the one in use.
const RETEST_INTERVAL: Duration = Duration::from_secs(5);

/// The database servers of the settings, shared with the thread that reloads them.
#[derive(Debug, Clone, Default)]
pub struct ConfiguredTargets(Arc<ArcSwap<Vec<DatabaseTarget>>>);

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the database's address has changed, which needs a restart")]
pub struct AddressChangedError;

impl ConfiguredTargets {
    pub fn new(targets: Vec<DatabaseTarget>) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(targets)))
    }

    /// Takes the users and passwords of `reloaded`. Returns whether one has changed.
    ///
    /// # Errors
    /// They are for other servers, so these servers must not get them.
    pub fn set_logins(&self, reloaded: &[DatabaseTarget]) -> Result<bool, AddressChangedError> {
        let current = self.0.load_full();
        let address = |it: &DatabaseTarget| (it.host.clone(), it.port, it.database.clone());
        if !current.iter().map(address).eq(reloaded.iter().map(address)) {
            return Err(AddressChangedError);
        }

        let mut updated = Vec::clone(&current);
        for (target, new) in updated.iter_mut().zip(reloaded) {
            target.user.clone_from(&new.user);
            target.password.clone_from(&new.password);
        }

        let is_new = updated != *current;
        self.0.store(Arc::new(updated));
        Ok(is_new)
    }
}

/// Opens the connections of the database thread.
pub(super) struct Connector {
    configured: ConfiguredTargets,
    /// The targets with which the last connection was opened.
    working: Arc<Vec<DatabaseTarget>>,
    tested: Arc<Vec<DatabaseTarget>>,
    tested_at: Instant,
    /// Why the database rejects the configured login, although the node has a connection.
    pub problem: Option<String>,
}

impl Connector {
    pub fn new(configured: ConfiguredTargets, now: Instant) -> Self {
        let working = configured.0.load_full();
        Self { configured, tested: working.clone(), working, tested_at: now, problem: None }
    }

    /// The longest `socketTimeout` of the URLs.
    pub fn response_timeout(&self) -> Duration {
        self.working.iter().map(|target| target.response_timeout).max().unwrap_or_default()
    }

    pub fn connect(&mut self) -> Result<Connection, SqlError> {
        let configured = self.configured.0.load_full();
        match connect(&configured) {
            Ok(connection) => {
                self.working = configured;
                self.problem = None;
                Ok(connection)
            }
            Err(error) if configured == self.working => Err(error),
            Err(error) => connect(&self.working).map_err(|_| error),
        }
    }

    /// Tests the configured login on the server of `current`, if that is due. Returns the
    /// connection that must replace `current`, so that the previous user can be dropped.
    pub fn test_if_due(&mut self, current: &Connection, now: Instant) -> Option<Connection> {
        let configured = self.configured.0.load_full();
        let is_settled = configured == self.working && self.problem.is_none();
        let interval = if is_settled { TEST_INTERVAL } else { RETEST_INTERVAL };
        if configured == self.tested && now < self.tested_at + interval {
            return None;
        }
        self.tested = configured.clone();
        self.tested_at = now;

        let target = configured.iter().find(|target| target.to_string() == current.target)?;
        match connect(std::slice::from_ref(target)) {
            Ok(connection) => {
                self.problem = None;
                let previous = std::mem::replace(&mut self.working, configured);
                (previous != self.working).then_some(connection)
            }
            Err(SqlError::Setup(reason)) => {
                self.problem = Some(format!(
                    "a new connection with the configured user and password fails, so the node \
                     cannot restart: {reason}"
                ));
                None
            }
            // Other errors, such as too many connections, say nothing about the login.
            Err(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::{Password, Platform};

    #[test]
    fn password_of_another_server_is_not_taken() {
        let parse = |host: &str, password: &str| {
            let url = format!("jdbc:mysql://{host}/nacos");
            DatabaseTarget::parse(Platform::MySql, &url, "u", &Password(password.into())).unwrap()
        };
        let targets = ConfiguredTargets::new(parse("a", "one"));

        assert_eq!(targets.set_logins(&parse("b", "two")), Err(AddressChangedError));
        assert_eq!(targets.set_logins(&parse("a", "one")), Ok(false));
        assert_eq!(targets.set_logins(&parse("a", "two")), Ok(true));
    }
}
