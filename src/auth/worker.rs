//! The workers that do the blocking part of authentication, and each core's connection to them.
//!
//! A pool of threads verifies passwords, one thread calls the identity provider, and each LDAP
//! login gets its own thread, so a slow external service delays only its own logins. Workers have
//! no user table: each job carries the password hash.

mod passwords;

pub use passwords::PasswordWorker;

use super::limits::{PASSWORD_JOBS_MAX, PROVIDER_JOBS_MAX, PROVIDER_TIMEOUT_MS};
use super::logins::{Attempt, Logins};
use super::oidc::client::{CodeGrant, OidcClient};
use super::password::Password;
use super::password_cache::Verifier;
use super::throttle::LoginThrottle;
use super::token::Claims;
use crossbeam::queue::SegQueue;
use nacre_runtime::channels::CoreWaker;
use nacre_shards::auth::{Denial, Fingerprint};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

#[derive(Debug, Clone)]
pub(crate) struct PasswordCheck {
    pub user: Box<str>,
    pub password: Password,
    /// The local user's password hash, or `None` if no such user exists.
    pub hash: Option<Box<str>>,
    pub attempt: Attempt,
}

#[derive(Debug)]
pub(crate) enum AuthJob {
    Check(PasswordCheck),
    Hash(Password),
    RefreshKeys,
    Exchange { grant: CodeGrant, from: IpAddr },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JobResult {
    Verified(Verifier),
    PasswordWrong,
    /// The password needs an LDAP check, and the directory is unreachable.
    Unreachable,
    /// The password was not checked, because of too many recent failures.
    Throttled,
    /// The job was not run, because too many jobs were waiting, or it has waited too long.
    Busy,
    /// The new hash, or `None` if [`crate::password::validate`] rejects the password.
    Hashed(Option<String>),
    /// The refresh of the identity provider's keys has finished, successfully or not.
    KeysRefreshed,
    Exchanged(Result<Claims, Denial>),
}

#[derive(Debug)]
struct Job {
    work: AuthJob,
    queued_ms: u64,
    reply: ResultSender,
}

/// The results for one core. Each is that of one job, so the job queues bound their number.
#[derive(Debug)]
struct ResultQueue {
    results: SegQueue<(u64, JobResult)>,
    core_waker: Arc<CoreWaker>,
}

#[derive(Debug, Clone)]
struct ResultSender {
    ticket: u64,
    queue: Arc<ResultQueue>,
}

impl ResultSender {
    fn send(&self, result: JobResult) {
        self.queue.results.push((self.ticket, result));
        self.queue.core_waker.wake_if_asleep();
    }
}

/// Sends jobs to the workers; every core has one.
#[derive(Debug, Clone)]
pub struct JobSender {
    /// Jobs are boxed, because a channel allocates its whole capacity in advance.
    passwords: Vec<SyncSender<Box<Job>>>,
    provider: Option<SyncSender<Box<Job>>>,
    pub(crate) logins: Arc<Logins>,
}

/// A worker's queue. The worker ends when every [`JobSender`] is dropped.
#[derive(Debug)]
pub struct JobQueue {
    jobs: Receiver<Box<Job>>,
    logins: Arc<Logins>,
}

/// Creates the queues of a node's [`PasswordWorker`]s. Panics if `threads` is 0.
pub fn password_queues(threads: usize) -> (JobSender, Vec<JobQueue>) {
    assert!(threads > 0, "the pool needs a thread");
    let logins = Arc::<Logins>::default();
    let new_queue = |_| {
        let (sender, jobs) = sync_channel(PASSWORD_JOBS_MAX);
        (sender, JobQueue { jobs, logins: logins.clone() })
    };

    let (passwords, queues) = (0..threads).map(new_queue).unzip();
    (JobSender { passwords, provider: None, logins }, queues)
}

impl JobSender {
    pub fn add_oidc_queue(&mut self) -> JobQueue {
        let (sender, jobs) = sync_channel(PROVIDER_JOBS_MAX);
        self.provider = Some(sender);
        JobQueue { jobs, logins: self.logins.clone() }
    }

    fn password_queue(&self, key: u64) -> &SyncSender<Box<Job>> {
        &self.passwords[key as usize % self.passwords.len()]
    }
}

/// The main loop of the OIDC thread. Checks the age of the provider's keys once per `interval`.
pub fn run_oidc_worker(inbox: JobQueue, mut provider: OidcClient, interval: Duration) {
    loop {
        provider.refresh_keys_if_due();
        let Job { work, queued_ms, reply } = match inbox.jobs.recv_timeout(interval) {
            Ok(job) => *job,
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => return,
        };

        match work {
            AuthJob::RefreshKeys => {
                provider.refresh_keys_unless_recent();
                reply.send(JobResult::KeysRefreshed);
            }
            AuthJob::Exchange { grant, from } => {
                let throttle = &inbox.logins.throttle;
                let outcome = exchange_code(&grant, (from, queued_ms), throttle, &mut provider);
                reply.send(JobResult::Exchanged(outcome));
            }
            AuthJob::Check(_) | AuthJob::Hash(_) => {}
        }
    }
}

/// Redeems an OIDC authorization code. Failures are throttled like wrong passwords, because each
/// costs a request to the provider.
fn exchange_code(
    grant: &CodeGrant,
    (from, now_ms): (IpAddr, u64),
    throttle: &LoginThrottle,
    provider: &mut OidcClient,
) -> Result<Claims, Denial> {
    // Drop a job that has waited too long; otherwise the timeouts of queued logins would add up.
    if provider.now_ms() >= now_ms + PROVIDER_TIMEOUT_MS {
        return Err(Denial::IdpUnreachable);
    }
    let client = throttle.client_keys(&from.to_string(), Fingerprint::ABSENT, from);
    if !throttle.allows(client, now_ms) {
        return Err(Denial::Throttled);
    }
    let outcome = provider.exchange_code(grant);
    // An outage must not throttle the local logins from this address.
    if outcome.as_ref().is_err_and(|denial| *denial != Denial::IdpUnreachable) {
        throttle.record_failure(client, now_ms);
    }
    outcome
}

#[derive(Debug)]
pub(crate) struct WorkerClient {
    jobs: JobSender,
    queue: Arc<ResultQueue>,
    last_ticket: u64,
}

impl WorkerClient {
    pub fn new(jobs: JobSender, core_waker: Arc<CoreWaker>) -> Self {
        let queue = Arc::new(ResultQueue { results: SegQueue::new(), core_waker });
        Self { jobs, queue, last_ticket: 0 }
    }

    /// Submits a job and returns its ticket; `None` if the queue is full or the worker has ended.
    pub fn submit(&mut self, work: AuthJob, now_ms: u64) -> Option<u64> {
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        let worker = match &work {
            AuthJob::Check(check) => self.jobs.password_queue(check.attempt.login.user),
            AuthJob::Hash(_) => self.jobs.password_queue(ticket),
            AuthJob::RefreshKeys | AuthJob::Exchange { .. } => self.jobs.provider.as_ref()?,
        };

        let reply = ResultSender { ticket, queue: self.queue.clone() };
        worker.try_send(Box::new(Job { work, queued_ms: now_ms, reply })).ok().map(|()| ticket)
    }

    pub fn try_recv_result(&mut self) -> Option<(u64, JobResult)> {
        self.queue.results.pop()
    }

    pub fn has_no_unread_results(&self) -> bool {
        self.queue.results.is_empty()
    }
}

#[cfg(test)]
mod tests;
