//! Concurrent checks of the same user name and password on one core share one hashing job.

use super::Authenticator;
use crate::worker::{AuthJob, JobResult, PasswordAttempt};
use futures_lite::future::BoxedLocal;
use futures_util::future::{FutureExt, Shared, WeakShared};
use nacre_shards::auth::Fingerprint;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::IpAddr;

/// The digest of a user name and password, and the fingerprint of the stored credential.
type CheckKey = (u128, Fingerprint);

/// A running password check. Yields its result and the client address used for throttling.
type PasswordCheck = BoxedLocal<(Option<JobResult>, IpAddr)>;

#[derive(Default)]
pub(super) struct PendingPasswordChecks {
    jobs: RefCell<HashMap<CheckKey, WeakShared<PasswordCheck>, ahash::RandomState>>,
    pub joined_count: Cell<u64>,
}

/// Removes a job from `PendingPasswordChecks` when it ends, or when its last waiter is dropped.
struct JobGuard(Authenticator, CheckKey);

impl Drop for JobGuard {
    fn drop(&mut self) {
        self.0.0.checks.jobs.borrow_mut().remove(&self.1);
    }
}

impl Authenticator {
    /// Checks a password, or joins an identical running check. `None` if the job queue is full.
    pub(super) async fn check_password_coalesced(
        &self,
        attempt: PasswordAttempt,
        stored: Fingerprint,
    ) -> Option<JobResult> {
        let digest = self.0.state.borrow().passwords.digest((&attempt.user, &attempt.password.0));
        loop {
            match self.join_or_start((digest, stored), &attempt).await {
                // The shared job was throttled because of another client's address, so retry.
                (Some(JobResult::AddressThrottled), from) if from != attempt.from => {}
                (result, _) => return result,
            }
        }
    }

    fn join_or_start(&self, key: CheckKey, attempt: &PasswordAttempt) -> Shared<PasswordCheck> {
        let checks = &self.0.checks;
        if let Some(job) = checks.jobs.borrow().get(&key).and_then(WeakShared::upgrade) {
            checks.joined_count.set(checks.joined_count.get() + 1);
            return job;
        }
        let (registration, attempt) = (JobGuard(self.clone(), key), attempt.clone());
        let job: PasswordCheck = Box::pin(async move {
            let from = attempt.from;
            let result = registration.0.run_on_worker(AuthJob::Check(attempt)).await;
            drop(registration);
            (result, from)
        });
        let job = job.shared();
        checks.jobs.borrow_mut().extend(job.downgrade().map(|job| (key, job)));
        job
    }
}
