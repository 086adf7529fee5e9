//! The Raft core's handle to the database. It sends commands and queries to the database thread,
//! and publishes the returned rows in the tables that all cores read.

use super::limits::{JOB_BYTES_MAX, JOBS_MAX};
use super::queue::Job;
use super::thread::{DatabaseChannels, DatabaseProblems, Health, Report};
use bytes::Bytes;
use nacre_runtime::executor::WakerSet;
use nacre_runtime::executor::{self, Pollable};
use nacre_runtime::heap::long_lived;
use nacre_shards::auth::identities::Identities;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::{CommandReply, CommitError};
use nacre_shards::durable::query::{Lookup, StateQuery, StateReply};
use nacre_shards::durable::state::{ConfigChange, ReplicatedState, StateScope};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::poll_fn;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::TrySendError;
use std::task::Poll;
use std::time::Duration;
use std::{fmt, io};

type ChangeCallback = Box<dyn FnOnce(Result<CommandReply, CommitError>)>;

type QueryCallback = Box<dyn FnOnce(StateReply)>;

enum PendingJob {
    Change { bytes: usize, then: ChangeCallback },
    Query(QueryCallback),
}

#[derive(Debug, Default)]
pub struct DatabaseCounters {
    pub commands: Cell<u64>,
    pub rejected_full: Cell<u64>,
    pub rejected_unavailable: Cell<u64>,
    /// Commands rejected because they waited too long for a lock or in the queue.
    pub rejected_timeout: Cell<u64>,
    pub connections_lost: Cell<u64>,
}

#[derive(Debug)]
pub struct Status {
    health: Health,
    problems: DatabaseProblems,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.health)?;
        match self.problems.count {
            0 => Ok(()),
            count => write!(f, "; PROBLEMS ({count}): {}", self.problems.listed.join("; ")),
        }
    }
}

pub struct Database {
    channels: DatabaseChannels,
    wake_fd: Pollable<OwnedFd>,
    /// The in-memory copy of the database's data. It excludes data that is kept in the Raft log.
    state: RefCell<ReplicatedState>,
    /// Called with the changed configs, before the writer gets its reply.
    on_changes: Box<dyn Fn(Arc<[ConfigChange]>)>,
    pending: RefCell<HashMap<u64, PendingJob>>,
    next_ticket: Cell<u64>,
    pending_bytes: Cell<usize>,
    is_loaded: Cell<bool>,
    is_stopping: Cell<bool>,
    status: RefCell<Health>,
    problems: RefCell<DatabaseProblems>,
    waiters: WakerSet,
    pub counters: DatabaseCounters,
}

/// Why the initial load from the database failed. `reason` is the driver's or the server's message.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadyError {
    #[error(
        "the database is unusable: {reason}; check the user and password, and that it has Nacos' \
         schema, which nacre's mysql.sql or postgresql.sql creates in an empty database"
    )]
    Unusable { reason: String },
    #[error("failed to connect to the database within {} s: {reason}", timeout.as_secs())]
    Unreachable { timeout: Duration, reason: String },
    #[error("failed to load the database within {} s", timeout.as_secs())]
    Timeout { timeout: Duration },
}

impl Database {
    pub fn new(
        channels: DatabaseChannels,
        tables: Arc<Tables>,
        on_changes: impl Fn(Arc<[ConfigChange]>) + 'static,
    ) -> io::Result<Rc<Self>> {
        let woken = Pollable::new(channels.core_waker.duplicate_fd()?)?;
        let database = Rc::new(Self {
            channels,
            wake_fd: woken,
            state: RefCell::new(ReplicatedState::with_scope(tables, StateScope::Database)),
            on_changes: Box::new(on_changes),
            pending: RefCell::default(),
            next_ticket: Cell::new(0),
            pending_bytes: Cell::new(0),
            is_loaded: Cell::new(false),
            is_stopping: Cell::new(false),
            status: RefCell::default(),
            problems: RefCell::default(),
            waiters: WakerSet::default(),
            counters: DatabaseCounters::default(),
        });
        executor::spawn(database.clone().process_reports()).detach();
        Ok(database)
    }

    async fn process_reports(self: Rc<Self>) {
        loop {
            if self.handle_queued_reports() > 0 {
                executor::yield_now().await;
                continue;
            }
            let core_waker = &self.channels.core_waker;
            if !core_waker.park(|| self.handle_queued_reports() == 0, self.wake_fd.readable()).await
            {
                return;
            }
        }
    }

    /// Processes the database thread's reports and returns their number. Changed rows are
    /// published, and listeners notified, before the writers get their replies.
    fn handle_queued_reports(&self) -> usize {
        let (mut count, mut replies, mut is_changed) = (0, Vec::new(), false);
        while let Ok(report) = self.channels.reports.try_recv() {
            count += 1;
            match report {
                Report::Begin => {
                    // Keep the signing key: it comes from the Raft log, which does not resend it.
                    let mut state = self.state.borrow_mut();
                    let identities = state.identities().clone();
                    state.clear();
                    state.copy_signing_key(&identities);
                }
                Report::Rows(rows) => {
                    let mut state = self.state.borrow_mut();
                    long_lived(|| rows.into_iter().for_each(|row| state.load_row(row)));
                    is_changed = true;
                }
                Report::Loaded => self.is_loaded.set(true),
                Report::Changed { ticket, outcome } => replies.push((ticket, Ok(outcome))),
                Report::QueryReply { ticket, reply } => replies.push((ticket, Err(reply))),
                Report::Health(health) => self.set_health(health),
                Report::DatabaseProblems(problems) => self.set_problems(problems),
            }
        }
        // Publish nothing until the initial load is complete.
        if is_changed && self.is_loaded.get() {
            self.publish_state();
        }
        for (ticket, reply_result) in replies {
            self.complete(ticket, reply_result);
        }
        if count > 0 {
            self.waiters.wake_all();
        }
        count
    }

    fn publish_state(&self) {
        let changes = long_lived(|| self.state.borrow_mut().swap_tables());
        (self.on_changes)(changes);
    }

    fn complete(&self, ticket: u64, result: Result<Result<CommandReply, CommitError>, StateReply>) {
        let pending = self.pending.borrow_mut().remove(&ticket);
        match (pending, result) {
            (Some(PendingJob::Change { bytes, then }), Ok(outcome)) => {
                self.pending_bytes.set(self.pending_bytes.get() - bytes);
                match outcome {
                    Err(CommitError::Database | CommitError::DatabaseReadOnly) => {
                        increment(&self.counters.rejected_unavailable);
                    }
                    Err(CommitError::Full) => increment(&self.counters.rejected_timeout),
                    _ => {}
                }
                then(outcome);
            }
            (Some(PendingJob::Query(then)), Err(reply)) => then(reply),
            _ => {}
        }
    }

    fn set_health(&self, health: Health) {
        match &health {
            Health::Starting => {}
            Health::Writable(server) if *self.status.borrow() == Health::Starting => {
                tracing::info!(
                    target: "nacre::external_store::client",
                    %server,
                    "connected to the database"
                );
            }
            // Log the recovery at the same level as the outage.
            Health::Writable(server) => {
                tracing::warn!(
                    target: "nacre::external_store::client",
                    %server,
                    "the database is available again; writes are accepted"
                );
            }
            Health::ReadOnly(server) => tracing::warn!(
                target: "nacre::external_store::client",
                %server,
                "the database is read-only; writes are rejected, reads continue"
            ),
            Health::Unavailable(reason) | Health::Denied(reason) | Health::Unusable(reason)
                if !self.is_loaded.get() =>
            {
                increment(&self.counters.connections_lost);
                tracing::warn!(
                    target: "nacre::external_store::client",
                    error = %reason,
                    "the database is unavailable; the node is not ready until it has been read"
                );
            }
            Health::Unavailable(reason) | Health::Denied(reason) | Health::Unusable(reason) => {
                increment(&self.counters.connections_lost);
                tracing::warn!(
                    target: "nacre::external_store::client",
                    error = %reason,
                    "the database is unavailable; rejecting writes, serving reads from the cache \
                     and retrying"
                );
            }
        }
        *self.status.borrow_mut() = health;
    }

    fn set_problems(&self, problems: DatabaseProblems) {
        let before = self.problems.replace(problems);
        for problem in self.problems.borrow().listed.iter().filter(|it| !before.listed.contains(it))
        {
            tracing::warn!(
                target: "nacre::external_store::client",
                problem,
                "found a problem in the database"
            );
        }
    }

    /// The number of invalid rows and other problems that do not prevent writes.
    pub fn problem_count(&self) -> usize {
        self.problems.borrow().count
    }

    /// Waits for the initial load of the database. Returns false if the node stops first.
    ///
    /// A rejected password extends the timeout: each restart would be another failed login.
    pub async fn wait_until_loaded(&self, timeout: Duration) -> Result<bool, ReadyError> {
        /// Keeps a timeout of 0 from becoming a busy loop.
        const EXTENSION_MIN: Duration = Duration::from_secs(1);

        let is_denied = || matches!(*self.status.borrow(), Health::Denied(_));
        let mut timeout = timeout;
        loop {
            let was_denied = is_denied();
            match self.wait_for_load(timeout).await {
                Err(ReadyError::Unreachable { .. } | ReadyError::Timeout { .. })
                    if was_denied || is_denied() => {}
                result => return result,
            }
            timeout = timeout.max(EXTENSION_MIN);
        }
    }

    async fn wait_for_load(&self, timeout: Duration) -> Result<bool, ReadyError> {
        let decided = poll_fn(|cx| {
            if self.is_loaded.get() {
                return Poll::Ready(Ok(true));
            }
            if self.is_stopping.get() {
                return Poll::Ready(Ok(false));
            }
            if let Health::Unusable(error) = &*self.status.borrow() {
                return Poll::Ready(Err(error.clone()));
            }
            self.waiters.add(cx);
            Poll::Pending
        });
        let is_loaded = match executor::with_timeout(timeout, decided).await {
            Some(Ok(is_loaded)) => is_loaded,
            Some(Err(reason)) => return Err(ReadyError::Unusable { reason }),
            None => {
                return Err(match &*self.status.borrow() {
                    Health::Unavailable(reason) => {
                        ReadyError::Unreachable { timeout, reason: reason.clone() }
                    }
                    _ => ReadyError::Timeout { timeout },
                });
            }
        };
        if is_loaded {
            self.publish_state();
        }
        Ok(is_loaded)
    }

    /// Makes [`Database::wait_until_loaded`] return, because the node is stopping.
    pub fn stop(&self) {
        self.is_stopping.set(true);
        self.waiters.wake_all();
    }

    pub fn status(&self) -> Status {
        Status { health: self.status.borrow().clone(), problems: self.problems.borrow().clone() }
    }

    pub fn accepts_writes(&self) -> bool {
        matches!(*self.status.borrow(), Health::Writable(_))
    }

    /// Executes a command. `then` is called once it is committed and visible, or with the error.
    pub fn execute_command(
        &self,
        command: Bytes,
        then: impl FnOnce(Result<CommandReply, CommitError>) + 'static,
    ) {
        let bytes = command.len();
        let rejection = match &*self.status.borrow() {
            _ if self.pending_bytes.get() + bytes > JOB_BYTES_MAX => Some(CommitError::Full),
            Health::Starting => Some(CommitError::Starting),
            Health::Unavailable(_) | Health::Denied(_) | Health::Unusable(_) => {
                Some(CommitError::Database)
            }
            Health::ReadOnly(_) => Some(CommitError::DatabaseReadOnly),
            Health::Writable(_) => None,
        };
        if let Some(reason) = rejection {
            return self.reject(reason, then);
        }
        increment(&self.counters.commands);
        let job = |ticket| Job::Change { ticket, command };
        if let Err(pending) = self.submit(job, PendingJob::Change { bytes, then: Box::new(then) }) {
            let PendingJob::Change { then, .. } = pending else { return };
            return self.reject(CommitError::Full, then);
        }
        self.pending_bytes.set(self.pending_bytes.get() + bytes);
    }

    fn reject(&self, reason: CommitError, then: impl FnOnce(Result<CommandReply, CommitError>)) {
        increment(match reason {
            CommitError::Full => &self.counters.rejected_full,
            _ => &self.counters.rejected_unavailable,
        });
        then(Err(reason));
    }

    pub fn query(&self, query: &StateQuery, then: impl FnOnce(StateReply) + 'static) {
        if let StateQuery::Namespaces | StateQuery::Capacity { .. } = query
            && let Lookup::StateReply(reply) = self.state.borrow().lookup(query)
        {
            return then(reply);
        }
        let job = |ticket| Job::Query { ticket, query: query.clone() };
        if let Err(PendingJob::Query(then)) = self.submit(job, PendingJob::Query(Box::new(then))) {
            then(StateReply::Failed("the database request queue is full".to_owned()));
        }
    }

    /// Sends a job to the database thread. Returns `pending` if the queue is full.
    fn submit(&self, job: impl FnOnce(u64) -> Job, pending: PendingJob) -> Result<(), PendingJob> {
        if self.pending.borrow().len() >= JOBS_MAX {
            return Err(pending);
        }
        let ticket = self.next_ticket.get();
        self.next_ticket.set(ticket + 1);
        match self.channels.jobs.try_send(job(ticket)) {
            Ok(()) => {
                self.pending.borrow_mut().insert(ticket, pending);
                Ok(())
            }
            Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) => Err(pending),
        }
    }

    pub fn copy_signing_key(&self, from_log: &Identities) {
        self.state.borrow_mut().copy_signing_key(from_log);
        self.publish_state();
    }
}

fn increment(counter: &Cell<u64>) {
    counter.set(counter.get() + 1);
}

#[cfg(test)]
mod tests;
