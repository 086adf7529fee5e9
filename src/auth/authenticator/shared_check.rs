//! Concurrent checks of the same user name and password on one core share one job.

use super::Authenticator;
use crate::throttle::ClientKeys;
use crate::worker::{AuthJob, JobResult, PasswordCheck};
use futures_lite::future::BoxedLocal;
use futures_util::future::{FutureExt, Shared, WeakShared};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;

/// A running password check. Yields its result, and the client that the worker has throttled it as.
type RunningCheck = BoxedLocal<(JobResult, ClientKeys)>;

#[derive(Default)]
pub(super) struct PendingPasswordChecks {
    /// By the digest of the user name, the password and the stored credential.
    jobs: RefCell<HashMap<u128, WeakShared<RunningCheck>, ahash::RandomState>>,
    pub joined_count: Cell<u64>,
}

/// Removes a job from `PendingPasswordChecks` when it ends, or when its last waiter is dropped.
struct JobGuard(Authenticator, u128);

impl Drop for JobGuard {
    fn drop(&mut self) {
        self.0.0.checks.jobs.borrow_mut().remove(&self.1);
    }
}

impl Authenticator {
    /// Sends a check to a password thread, or joins an identical running check.
    pub(super) fn join_or_start(&self, check: PasswordCheck) -> Shared<RunningCheck> {
        let (checks, key) = (&self.0.checks, check.attempt.login.mac);
        if let Some(job) = checks.jobs.borrow().get(&key).and_then(WeakShared::upgrade) {
            checks.joined_count.set(checks.joined_count.get() + 1);
            return job;
        }

        let registration = JobGuard(self.clone(), key);
        let job: RunningCheck = Box::pin(async move {
            let client = check.attempt.client;
            let result = registration.0.run_on_worker(AuthJob::Check(check)).await;
            drop(registration);
            (result.unwrap_or(JobResult::Busy), client)
        });
        let job = job.shared();
        checks.jobs.borrow_mut().extend(job.downgrade().map(|job| (key, job)));
        job
    }
}
