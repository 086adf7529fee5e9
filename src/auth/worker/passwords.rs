//! A thread of the password pool.
//!
//! All checks of one user go to the same thread. Identical ones therefore meet in its backlog and
//! share one comparison, and the guesses for a user are counted one after another.

use super::{AuthJob, Job, JobQueue, JobResult, PasswordCheck, ResultSender};
use crate::ldap::{LdapDirectory, LdapOutcome};
use crate::limits::{PASSWORD_DELAY_MS, PASSWORD_JOBS_MAX, PASSWORD_WAIT_MS_MAX};
use crate::logins::{Logins, Screening};
use crate::password::{self, Password};
use crate::password_cache::Verifier;
use nacre_runtime::clock::Epoch;
use std::collections::HashMap;
use std::sync::Arc;
use std::thread;

#[derive(Debug)]
pub struct PasswordWorker {
    inbox: JobQueue,
    directory: Option<Arc<LdapDirectory>>,
    epoch: Epoch,
    /// The jobs that need bcrypt, in the order in which they run.
    backlog: Vec<Job>,
}

impl PasswordWorker {
    pub fn new(inbox: JobQueue, directory: Option<Arc<LdapDirectory>>, epoch: Epoch) -> Self {
        Self { inbox, directory, epoch, backlog: Vec::new() }
    }

    /// Runs until every [`JobSender`](super::JobSender) is dropped.
    pub fn run(mut self) {
        loop {
            if self.run_next_job(self.epoch.elapsed_ms()) {
                continue;
            }

            let Ok(job) = self.inbox.jobs.recv() else { return };
            self.backlog.push(*job);
        }
    }

    /// Runs bcrypt once. Returns false if no job needs it.
    pub(crate) fn run_next_job(&mut self, now_ms: u64) -> bool {
        self.triage(now_ms);
        if self.backlog.is_empty() {
            return false;
        }

        let Job { work, reply, .. } = self.backlog.remove(0);
        if self.backlog.iter().any(|job| now_ms >= job.queued_ms + PASSWORD_DELAY_MS) {
            self.inbox.logins.record_delay(now_ms);
        }

        match work {
            AuthJob::Check(check) => self.compare(check, reply, now_ms),
            AuthJob::Hash(Password(text)) => reply.send(JobResult::Hashed(password::hash(&text))),
            AuthJob::RefreshKeys | AuthJob::Exchange { .. } => {}
        }
        true
    }

    fn receive_jobs(&mut self) {
        self.backlog.extend(self.inbox.jobs.try_iter().take(PASSWORD_JOBS_MAX).map(|job| *job));
    }

    /// Finishes the jobs that need no bcrypt, and puts the others in order.
    fn triage(&mut self, now_ms: u64) {
        self.receive_jobs();

        let mut finished = Vec::new();
        for mut job in std::mem::take(&mut self.backlog) {
            if let Some(result) = screen_job(&self.inbox.logins, &mut job, now_ms) {
                finished.push((job.reply, result));
                continue;
            }

            match job.work {
                AuthJob::Check(check) if self.inbox.logins.is_repetition(&check.attempt) => {
                    self.finish_mismatch(check, vec![job.reply]);
                }
                _ => self.backlog.push(job),
            }
        }

        order_fairly(&mut self.backlog);
        let excess = self.backlog.drain(self.backlog.len().min(PASSWORD_JOBS_MAX)..);
        finished.extend(excess.map(|job| (job.reply, JobResult::Busy)));

        // No core sees a positive result before all guesses that waited with it are counted.
        finished.into_iter().for_each(|(reply, result)| reply.send(result));
    }

    fn compare(&mut self, check: PasswordCheck, reply: ResultSender, now_ms: u64) {
        let login = check.attempt.login;
        if password::matches(&check.password.0, check.hash.as_deref()) {
            self.inbox.logins.cache.add(login, Verifier::Local, now_ms);
            self.triage(now_ms);
            return reply.send(JobResult::Verified(Verifier::Local));
        }

        self.receive_jobs();
        let identical = self.backlog.extract_if(
            ..,
            |job| matches!(&job.work, AuthJob::Check(other) if other.attempt.login == login),
        );
        let replies = identical.map(|job| job.reply).chain([reply]).collect();
        self.finish_mismatch(check, replies);
    }

    /// Finishes identical checks of a password that is not the local one. LDAP may accept it.
    fn finish_mismatch(&self, check: PasswordCheck, replies: Vec<ResultSender>) {
        let (logins, epoch) = (self.inbox.logins.clone(), self.epoch);
        let (attempt, is_local_user) = (check.attempt, check.hash.is_some());
        let finish = move |outcome| {
            let now_ms = epoch.elapsed_ms();
            let result = match outcome {
                LdapOutcome::Accepted => JobResult::Verified(Verifier::Ldap),
                LdapOutcome::Rejected => JobResult::PasswordWrong,
                LdapOutcome::Unreachable => JobResult::Unreachable,
            };

            // A wrong local password counts even while the directory is unreachable; otherwise an
            // outage would allow unlimited guessing.
            if outcome == LdapOutcome::Accepted {
                logins.cache.add(attempt.login, Verifier::Ldap, now_ms);
            } else if outcome == LdapOutcome::Rejected || is_local_user {
                logins.record_wrong_password(&attempt, now_ms);
            }
            replies.iter().for_each(|reply| reply.send(result.clone()));
        };

        let Some(directory) = &self.directory else { return finish(LdapOutcome::Rejected) };
        let thread = directory.try_acquire_permit().and_then(|permit| {
            let finish = finish.clone();
            let login = move || finish(permit.check_password(&check.user, &check.password.0));
            thread::Builder::new().name("ldap".to_owned()).spawn(login).ok()
        });
        if thread.is_none() {
            finish(LdapOutcome::Unreachable);
        }
    }
}

/// The result of a job that is cached, is throttled, or has waited too long.
fn screen_job(logins: &Logins, job: &mut Job, now_ms: u64) -> Option<JobResult> {
    if let AuthJob::Check(check) = &mut job.work {
        match logins.screen(&mut check.attempt, now_ms) {
            Screening::Verified(verifier) => return Some(JobResult::Verified(verifier)),
            Screening::Throttled => return Some(JobResult::Throttled),
            Screening::Undecided => {}
        }
    }
    (now_ms >= job.queued_ms + PASSWORD_WAIT_MS_MAX).then_some(JobResult::Busy)
}

/// Lets the client addresses take turns, so that a flood from one delays the others by one job. The
/// last jobs are then those of the address that has the most.
fn order_fairly(backlog: &mut Vec<Job>) {
    let mut counts = HashMap::<_, u32, ahash::RandomState>::default();
    let rank = |job: Job| {
        let address = match &job.work {
            AuthJob::Check(check) => Some(check.attempt.client.address),
            _ => None,
        };
        let count = counts.entry(address).or_default();
        *count += 1;
        (*count, job)
    };

    let mut ranked: Vec<_> = backlog.drain(..).map(rank).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    backlog.extend(ranked.into_iter().map(|(_, job)| job));
}
