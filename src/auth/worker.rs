//! The workers that do the blocking part of authentication, and each core's connection to them.
//!
//! One thread verifies passwords, one calls the identity provider, and each LDAP login gets its own
//! thread, so a slow external service delays only its own logins. Workers have no user table: each
//! job carries the password hash.

use super::ldap::{LdapDirectory, LdapOutcome};
use super::limits::{
    DIRECTORY_LOGINS_MAX, PASSWORD_DEDUP_MS, PASSWORD_JOBS_MAX, PROVIDER_JOBS_MAX,
    PROVIDER_TIMEOUT_MS,
};
use super::oidc::client::{CodeGrant, OidcClient};
use super::password::{self, Password};
use super::throttle::{Guess, LoginThrottle};
use super::token::Claims;
use nacre_runtime::channels::CoreWaker;
use nacre_shards::auth::Denial;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

const UNFINISHED_MAX: usize = PASSWORD_JOBS_MAX + PROVIDER_JOBS_MAX + DIRECTORY_LOGINS_MAX + 2;

#[derive(Debug, Clone)]
pub struct PasswordAttempt {
    pub user: Box<str>,
    pub password: Password,
    /// The local user's password hash, or `None` if no such user exists.
    pub hash: Option<Box<str>>,
    pub from: IpAddr,
    /// Time of the attempt, used to throttle failures.
    pub now_ms: u64,
}

#[derive(Debug)]
pub enum AuthJob {
    Check(PasswordAttempt),
    Hash(Password),
    RefreshKeys,
    Exchange { grant: CodeGrant, from: IpAddr, now_ms: u64 },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobResult {
    PasswordCorrect,
    /// The password does not match a local user, but LDAP accepted it.
    LdapAccepted,
    PasswordWrong,
    /// The password needs an LDAP check, and the directory is unreachable.
    Unreachable,
    /// The password was not checked, because the user has too many recent failures.
    Throttled,
    /// The password was not checked, because the address has too many recent failures.
    AddressThrottled,
    /// The new hash, or `None` if [`password::validate`] rejects the password.
    Hashed(Option<String>),
    /// The refresh of the identity provider's keys has finished, successfully or not.
    KeysRefreshed,
    Exchanged(Result<Claims, Denial>),
}

#[derive(Debug)]
struct Job {
    ticket: u64,
    work: AuthJob,
    results: ResultSender,
}

#[derive(Debug, Clone)]
struct ResultSender {
    sender: SyncSender<(u64, JobResult)>,
    finished: Arc<AtomicUsize>,
    core_waker: Arc<CoreWaker>,
}

impl ResultSender {
    fn send(&self, ticket: u64, result: JobResult) {
        // Fails only if the core has exited: the channel has capacity for all unfinished jobs.
        if self.sender.try_send((ticket, result)).is_ok() {
            self.finished.fetch_add(1, Ordering::Release);
            self.core_waker.wake_if_asleep();
        }
    }
}

/// Sends jobs to the workers; every core has one.
#[derive(Debug, Clone)]
pub struct JobSender {
    passwords: SyncSender<Job>,
    provider: Option<SyncSender<Job>>,
}

/// A worker's queue. The worker ends when every [`JobSender`] is dropped.
#[derive(Debug)]
pub struct JobQueue(Receiver<Job>);

pub fn password_queue() -> (JobSender, JobQueue) {
    let (passwords, receiver) = sync_channel(PASSWORD_JOBS_MAX);
    (JobSender { passwords, provider: None }, JobQueue(receiver))
}

impl JobSender {
    pub fn add_oidc_queue(&mut self) -> JobQueue {
        let (sender, receiver) = sync_channel(PROVIDER_JOBS_MAX);
        self.provider = Some(sender);
        JobQueue(receiver)
    }
}

impl JobQueue {
    /// Calls `handle` with each job, and with `None` at the start and after each `idle` period.
    fn process_jobs(&self, idle: Duration, mut handle: impl FnMut(Option<Job>)) {
        handle(None);
        loop {
            match self.0.recv_timeout(idle) {
                Err(RecvTimeoutError::Disconnected) => return,
                job => handle(job.ok()),
            }
        }
    }
}

/// The main loop of the password thread. Calls `housekeeping` after each job, and at least once per
/// `interval`, for other blocking work that must not run on a core.
pub fn run_password_worker(
    inbox: JobQueue,
    throttle: &Arc<LoginThrottle>,
    directory: Option<&Arc<LdapDirectory>>,
    interval: Duration,
    mut housekeeping: impl FnMut(),
) {
    let mut recent = PasswordCheckCache::default();
    inbox.process_jobs(interval, |job| {
        if let Some(job) = job {
            execute_password_job(job, throttle, directory, &mut recent);
        }
        housekeeping();
    });
}

#[cfg(test)]
pub(crate) fn run_queued_jobs(inbox: &JobQueue, throttle: &Arc<LoginThrottle>) -> usize {
    let recent = &mut PasswordCheckCache::default();
    inbox.0.try_iter().fold(0, |count, job| {
        execute_password_job(job, throttle, None, recent);
        count + 1
    })
}

fn execute_password_job(
    Job { ticket, work, results }: Job,
    throttle: &Arc<LoginThrottle>,
    directory: Option<&Arc<LdapDirectory>>,
    recent: &mut PasswordCheckCache,
) {
    match work {
        AuthJob::Hash(Password(password)) => {
            results.send(ticket, JobResult::Hashed(password::hash(&password)));
        }
        AuthJob::Check(attempt) => match (check_password(&attempt, throttle, recent), directory) {
            (JobResult::PasswordWrong, Some(directory)) => {
                spawn_ldap_check(attempt, directory, throttle, (ticket, results));
            }
            (result, _) => results.send(ticket, attempt.record_if_failed(result, throttle)),
        },
        AuthJob::RefreshKeys | AuthJob::Exchange { .. } => {}
    }
}

/// Caches recent password comparisons, so that a burst of identical checks runs bcrypt once.
#[derive(Default)]
struct PasswordCheckCache {
    hashers: [ahash::RandomState; 2],
    /// For each recent attempt: its keyed digest, its time, and whether the password matched.
    results: VecDeque<([u64; 2], u64, bool)>,
}

impl PasswordCheckCache {
    fn verify(&mut self, attempt: &PasswordAttempt, compare: impl FnOnce() -> bool) -> bool {
        let PasswordAttempt { user, password: Password(password), hash, now_ms, .. } = attempt;
        let digest = self.hashers.each_ref().map(|hasher| hasher.hash_one((user, password, hash)));
        let mut same = self.results.iter().filter(|(known, ..)| *known == digest);
        if let Some(result) = same.find(|(_, at_ms, _)| now_ms.abs_diff(*at_ms) < PASSWORD_DEDUP_MS)
        {
            return result.2;
        }
        let matches = compare();
        self.results.truncate(PASSWORD_JOBS_MAX);
        self.results.push_front((digest, *now_ms, matches));
        matches
    }
}

fn check_password(
    attempt: &PasswordAttempt,
    throttle: &LoginThrottle,
    recent: &mut PasswordCheckCache,
) -> JobResult {
    let compare = || password::matches(&attempt.password.0, attempt.hash.as_deref());
    let guess = attempt.guess(throttle);
    let is_repetition = throttle.is_repetition(guess);
    if !throttle.is_user_below_limit(&attempt.user, attempt.now_ms)
        || is_repetition && !throttle.allows_repetition(guess, attempt.now_ms)
    {
        JobResult::Throttled
    } else if !throttle.allows(&attempt.user, attempt.from, attempt.now_ms) {
        JobResult::AddressThrottled
    } else if !is_repetition && recent.verify(attempt, compare) {
        JobResult::PasswordCorrect
    } else {
        JobResult::PasswordWrong
    }
}

fn spawn_ldap_check(
    attempt: PasswordAttempt,
    directory: &Arc<LdapDirectory>,
    throttle: &Arc<LoginThrottle>,
    (ticket, results): (u64, ResultSender),
) {
    let thread = directory.try_acquire_permit().and_then(|permit| {
        let (attempt, throttle, results) = (attempt.clone(), throttle.clone(), results.clone());
        let login = move || {
            let result = match permit.check_password(&attempt.user, &attempt.password.0) {
                LdapOutcome::Accepted => JobResult::LdapAccepted,
                LdapOutcome::Rejected => JobResult::PasswordWrong,
                LdapOutcome::Unreachable => JobResult::Unreachable,
            };
            results.send(ticket, attempt.record_if_failed(result, &throttle));
        };
        thread::Builder::new().name("ldap".to_owned()).spawn(login).ok()
    });
    if thread.is_none() {
        results.send(ticket, attempt.record_if_failed(JobResult::Unreachable, throttle));
    }
}

impl PasswordAttempt {
    fn guess(&self, throttle: &LoginThrottle) -> Guess {
        throttle.guess(&self.user, &self.password.0, self.hash.as_deref())
    }

    /// Counts a failed attempt for throttling, and returns `result`. A wrong local password counts
    /// even while the directory is unreachable; otherwise an outage would allow unlimited guessing.
    fn record_if_failed(&self, result: JobResult, throttle: &LoginThrottle) -> JobResult {
        if result == JobResult::PasswordWrong
            || result == JobResult::Unreachable && self.hash.is_some()
        {
            throttle.record_wrong_guess(self.guess(throttle), &self.user, self.from, self.now_ms);
        }
        result
    }
}

/// The main loop of the OIDC thread. Checks the age of the provider's keys once per `every`.
pub fn run_oidc_worker(
    inbox: JobQueue,
    throttle: &LoginThrottle,
    mut provider: OidcClient,
    interval: Duration,
) {
    inbox.process_jobs(interval, |job| {
        match job {
            Some(Job { ticket, work: AuthJob::RefreshKeys, results }) => {
                provider.refresh_keys_unless_recent();
                results.send(ticket, JobResult::KeysRefreshed);
            }
            Some(Job { ticket, work: AuthJob::Exchange { grant, from, now_ms }, results }) => {
                let outcome = exchange_code(&grant, (from, now_ms), throttle, &mut provider);
                results.send(ticket, JobResult::Exchanged(outcome));
            }
            _ => {}
        }
        provider.refresh_keys_if_due();
    });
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
    let user = from.to_string();
    if !throttle.allows(&user, from, now_ms) {
        return Err(Denial::Throttled);
    }
    let outcome = provider.exchange_code(grant);
    // An outage must not throttle the local logins from this address.
    if outcome.as_ref().is_err_and(|denial| *denial != Denial::IdpUnreachable) {
        throttle.record_failure(&user, from, now_ms);
    }
    outcome
}

#[derive(Debug)]
pub struct WorkerClient {
    jobs: JobSender,
    results: ResultSender,
    receiver: Receiver<(u64, JobResult)>,
    received_count: usize,
    last_ticket: u64,
}

impl WorkerClient {
    pub fn new(jobs: JobSender, core_waker: Arc<CoreWaker>) -> Self {
        let (sender, arrived) = sync_channel(UNFINISHED_MAX);
        let results = ResultSender { sender, finished: Arc::default(), core_waker };
        Self { jobs, results, receiver: arrived, received_count: 0, last_ticket: 0 }
    }

    /// Submits a job and returns its ticket; `None` if the queue is full or the worker has ended.
    pub fn submit(&mut self, work: AuthJob) -> Option<u64> {
        let queue = match work {
            AuthJob::Check(_) | AuthJob::Hash(_) => &self.jobs.passwords,
            AuthJob::RefreshKeys | AuthJob::Exchange { .. } => self.jobs.provider.as_ref()?,
        };
        self.last_ticket += 1;
        let job = Job { ticket: self.last_ticket, work, results: self.results.clone() };
        queue.try_send(job).ok().map(|()| self.last_ticket)
    }

    pub fn try_recv_result(&mut self) -> Option<(u64, JobResult)> {
        let result = self.receiver.try_recv().ok()?;
        self.received_count = self.received_count.wrapping_add(1);
        Some(result)
    }

    pub fn has_no_unread_results(&self) -> bool {
        self.results.finished.load(Ordering::Acquire) == self.received_count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn worker_client_and_queue() -> (WorkerClient, JobQueue) {
        let (counter, inbox) = password_queue();
        let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
        (WorkerClient::new(counter, core_waker), inbox)
    }

    fn password_job(password: &str, hash: Option<&str>, now_ms: u64) -> AuthJob {
        AuthJob::Check(password_attempt(password, hash, now_ms))
    }

    fn password_attempt(password: &str, hash: Option<&str>, now_ms: u64) -> PasswordAttempt {
        PasswordAttempt {
            user: "u".into(),
            password: Password(password.to_owned()),
            hash: hash.map(Into::into),
            from: IpAddr::from([127, 0, 0, 1]),
            now_ms,
        }
    }

    #[test]
    fn full_queue_rejects_jobs_immediately() {
        let (mut client, inbox) = worker_client_and_queue();
        for _ in 0..PASSWORD_JOBS_MAX {
            assert!(client.submit(password_job("p", None, 0)).is_some());
        }
        assert_eq!(client.submit(password_job("p", None, 0)), None);
        drop(inbox);
        assert_eq!(
            client.submit(password_job("p", None, 0)),
            None,
            "also when the thread has ended"
        );
    }

    #[test]
    fn job_results_carry_the_ticket_of_their_job() {
        let (mut client, inbox) = worker_client_and_queue();
        let hashed = password::hash("right").unwrap();
        let tickets = [
            client.submit(password_job("right", Some(&hashed), 0)),
            client.submit(password_job("wrong", Some(&hashed), 0)),
            client.submit(password_job("right", None, 0)),
            client.submit(AuthJob::Hash(Password(" ".into()))),
        ];
        assert!(client.has_no_unread_results());
        let WorkerClient {
            jobs,
            results,
            receiver: arrived,
            received_count: taken,
            last_ticket: next,
        } = client;
        drop(jobs);
        run_password_worker(inbox, &Arc::default(), None, Duration::from_secs(1), || {});
        let mut client = WorkerClient {
            jobs: password_queue().0,
            results,
            receiver: arrived,
            received_count: taken,
            last_ticket: next,
        };
        let expected = [
            JobResult::PasswordCorrect,
            JobResult::PasswordWrong,
            JobResult::PasswordWrong,
            JobResult::Hashed(None),
        ];
        for (ticket, expected) in tickets.into_iter().zip(expected) {
            assert!(!client.has_no_unread_results());
            assert_eq!(client.try_recv_result(), Some((ticket.unwrap(), expected)));
        }
        assert!(client.has_no_unread_results() && client.try_recv_result().is_none());
    }

    #[test]
    fn identical_concurrent_jobs_run_bcrypt_once() {
        let mut recent = PasswordCheckCache::default();
        assert!(recent.verify(&password_attempt("p", Some("hash"), 5), || true));
        for (password, hash, now_ms, is_reused) in [
            ("q", "hash", 5, false),
            ("p", "new hash", 5, false),
            ("p", "hash", 4, true),
            ("p", "hash", 5 + PASSWORD_DEDUP_MS, false),
        ] {
            let matches = recent.verify(&password_attempt(password, Some(hash), now_ms), || false);
            assert_eq!(matches, is_reused, "{password} {hash} {now_ms}");
        }
    }

    #[test]
    fn repeated_wrong_password_throttles_only_itself() {
        let throttle = LoginThrottle::default();
        let hashed = password::hash("right").unwrap();
        let recent = &mut PasswordCheckCache::default();
        let mut check = |password| {
            let attempt = password_attempt(password, Some(&hashed), 0);
            attempt.record_if_failed(check_password(&attempt, &throttle, recent), &throttle)
        };

        let results: Vec<_> = (0..100).map(|_| check("outdated")).collect();
        assert_eq!((&results[0], &results[99]), (&JobResult::PasswordWrong, &JobResult::Throttled));
        assert_eq!(check("right"), JobResult::PasswordCorrect);
    }

    #[test]
    fn login_throttling_also_blocks_the_correct_password() {
        let throttle = LoginThrottle::default();
        for _ in 0..super::super::limits::USER_FAILURES {
            throttle.record_failure("u", IpAddr::from([192, 0, 2, 1]), 0);
        }
        let hashed = password::hash("right").unwrap();
        let recent = &mut PasswordCheckCache::default();
        let early = check_password(&password_attempt("right", Some(&hashed), 0), &throttle, recent);
        assert_eq!(early, JobResult::Throttled);
        let later =
            check_password(&password_attempt("right", Some(&hashed), 60_000), &throttle, recent);
        assert_eq!(later, JobResult::PasswordCorrect);
    }
}
