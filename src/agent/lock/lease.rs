//! Acquires, renews and releases a lock, with retries on any server.

use super::clock;
use crate::LOG;
use crate::client::grpc::{
    CallError, NOT_FOUND, PERMISSION_DENIED, UNAUTHENTICATED, UNAVAILABLE, UNIMPLEMENTED,
};
use crate::client::{Client, Connection};
use crate::error::Error;
use crate::report::{Component, Report};
use nacre_proto::standard::Message;
use nacre_proto::typed::lock::{
    AcquireLockRequest, AcquireLockResponse, Key, ReleaseLockRequest, RenewLockRequest,
    RenewLockResponse,
};
use nacre_transport::outbound::Backoff;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

const ACQUIRE: &str = "/nacre.lock.v1.LockService/AcquireLock";
const RENEW: &str = "/nacre.lock.v1.LockService/RenewLock";
const RELEASE: &str = "/nacre.lock.v1.LockService/ReleaseLock";

const RENEWALS_PER_LEASE: u32 = 6;

/// Kill the command a tenth of the lease before it expires, to allow for delays and clock drift.
const MARGIN_DIVISOR: u32 = 10;

pub struct Lock {
    client: Rc<Client>,
    report: Rc<Report>,
    name: String,
    owner: String,
    lease: Duration,
    is_in_doubt: Cell<bool>,
}

/// An acquired lock. Its timestamps are readings of [`clock`].
pub struct Grant {
    pub token: u64,
    /// The time by which the command must be killed.
    pub deadline: Cell<Duration>,
    sent_at: Duration,
}

/// Computes the kill deadline from the time of the request, since the response may be delayed.
fn kill_deadline(sent_at: Duration, lease_ms: u32) -> Duration {
    let lease = Duration::from_millis(lease_ms.into());
    sent_at + lease - lease / MARGIN_DIVISOR
}

impl Lock {
    pub fn new(client: Rc<Client>, report: Rc<Report>, name: &str, lease: Duration) -> Self {
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let (pid, random) = (std::process::id(), rand::random::<u64>());
        let owner = format!("{}:{pid}:{random:016x}", host.trim());
        Self { client, report, name: name.to_owned(), owner, lease, is_in_doubt: Cell::new(false) }
    }

    /// Whether a failed or cancelled acquisition may have left this owner waiting or holding.
    pub fn is_in_doubt(&self) -> bool {
        self.is_in_doubt.get()
    }

    fn key(&self) -> Option<Key> {
        Some(Key { name: self.name.clone(), ..Key::default() })
    }

    fn lease_ms(&self) -> u32 {
        self.lease.as_millis() as u32
    }

    async fn call<R: Message + Default>(
        &self,
        connection: &Rc<Connection>,
        path: &'static str,
        request: &impl Message,
        wait: Duration,
    ) -> Result<R, CallError> {
        tokio::select! {
            biased;
            result = self.client.unary(connection, path, request, wait) => result,
            () = self.client.wait_until_replaced(connection) => Err(CallError::Closed),
        }
    }

    /// Acquires the lock. Gives up if no server responds within `wait` plus `failover`.
    pub async fn acquire(
        &self,
        wait: Option<Duration>,
        failover: Duration,
    ) -> Result<Grant, Error> {
        let Some(end) = wait.map(|wait| Instant::now() + wait) else {
            return self.acquire_until(None).await;
        };
        timeout_at(end + failover, self.acquire_until(Some(end))).await.unwrap_or_else(|_| {
            let reason = self.describe_problems().unwrap_or_else(|| CallError::Timeout.to_string());
            Err(Error::LockUnavailable(self.name.clone(), reason))
        })
    }

    async fn acquire_until(&self, end: Option<Instant>) -> Result<Grant, Error> {
        let (mut backoff, mut was_granted) = (Backoff::short(), false);
        loop {
            let connection = self.client.wait_for_connection().await;
            let wait_ms = end.map_or(u32::MAX, |end| (end - Instant::now()).as_millis() as u32);
            let (key, owner, lease_ms) = (self.key(), self.owner.clone(), self.lease_ms());
            let request = AcquireLockRequest { key, owner, lease_ms, wait_ms };
            let (sent_at, wait) = (clock::now(), Duration::from_millis(wait_ms.into()));
            let was_in_doubt = self.is_in_doubt.replace(true);
            match self.call(&connection, ACQUIRE, &request, wait).await {
                Ok(AcquireLockResponse { acquired: true, fencing_token: token, lease_ms }) => {
                    if !clock::time_until(sent_at + self.lease / RENEWALS_PER_LEASE).is_zero() {
                        tracing::info!(target: LOG, name = self.name, token, "lock acquired");
                        let deadline = Cell::new(kill_deadline(sent_at, lease_ms));
                        return Ok(Grant { token, deadline, sent_at });
                    }
                    // The wait used up part of the lease, so repeat the acquire call to renew it.
                    if std::mem::replace(&mut was_granted, true) {
                        self.report_error("the server responds too slowly for this --lease");
                    }
                }
                Ok(_) if end.is_some() => {
                    self.is_in_doubt.set(false);
                    return Err(Error::LockBusy(self.name.clone()));
                }
                Ok(_) => sleep(backoff.next_delay()).await,
                Err(error) => {
                    if let Some(rejection) = self.to_fatal_error(&error) {
                        self.is_in_doubt.set(was_in_doubt);
                        return Err(rejection);
                    }
                    self.report_error(error);
                    sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    /// Converts a call error into a fatal error. Returns `None` if a retry may succeed.
    fn to_fatal_error(&self, error: &CallError) -> Option<Error> {
        let CallError::Status(code, message) = error else { return None };
        let name = self.name.clone();
        match *code {
            UNAVAILABLE => None,
            UNAUTHENTICATED if !self.client.has_bad_credentials.get() => None,
            UNAUTHENTICATED => Some(Error::LockDenied(name, "authentication failed".into())),
            UNIMPLEMENTED => {
                Some(Error::LockUnavailable(name, "the server has no locks; upgrade it".into()))
            }
            PERMISSION_DENIED => Some(Error::LockDenied(name, message.clone())),
            _ => Some(Error::LockUnavailable(name, message.clone())),
        }
    }

    fn report_error(&self, error: impl std::fmt::Display) {
        self.report.failure(Component::Server, &self.name, error);
    }

    fn describe_problems(&self) -> Option<String> {
        let problems = self.report.problems().into_iter();
        let texts = problems.map(|(_, subject, error)| format!("{subject}: {error}"));
        texts.reduce(|all, text| format!("{all}; {text}"))
    }

    /// Renews the lease, and passes each new deadline to `on_renewal`. Returns only if the server
    /// responds that the lock is no longer held.
    pub async fn keep_alive(&self, grant: &Grant, on_renewal: impl Fn(Duration)) {
        let (key, owner, lease_ms) = (self.key(), self.owner.clone(), self.lease_ms());
        let request = RenewLockRequest { key, owner, fencing_token: grant.token, lease_ms };
        let (interval, mut backoff) = (self.lease / RENEWALS_PER_LEASE, Backoff::short());
        let mut due = grant.sent_at + interval;
        loop {
            clock::sleep_until(|| due).await;
            let (connection, sent_at) = (self.client.wait_for_connection().await, clock::now());
            match self.call(&connection, RENEW, &request, Duration::ZERO).await {
                Ok(RenewLockResponse { lease_ms, .. }) => {
                    grant.deadline.set(kill_deadline(sent_at, lease_ms));
                    on_renewal(grant.deadline.get());
                    self.report.mark_recovered(Component::Server, &self.name);
                    tracing::debug!(target: LOG, name = self.name, "lease renewed");
                    (due, backoff) = (sent_at + interval, Backoff::short());
                }
                Err(CallError::Status(NOT_FOUND, _)) => return,
                Err(error) => {
                    self.report_error(error);
                    sleep(backoff.next_delay().min(interval)).await;
                }
            }
        }
    }

    /// Releases the lock or leaves its wait queue. Retries until a server acknowledges the request.
    pub async fn release(&self) {
        let (key, owner) = (self.key(), self.owner.clone());
        let request = ReleaseLockRequest { key, owner, fencing_token: 0 };
        let mut backoff = Backoff::short();
        loop {
            let connection = self.client.wait_for_connection().await;
            match self.call(&connection, RELEASE, &request, Duration::ZERO).await {
                Ok(()) => return,
                Err(error) => self.report_error(error),
            }
            sleep(backoff.next_delay()).await;
        }
    }
}
