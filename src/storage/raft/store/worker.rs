//! A storage thread, which receives jobs and sends one result for each.

use crate::raft::error::StoreError;
use crate::raft::limits::{MAINTENANCE_INTERVAL, STORAGE_IDLE, STORAGE_JOBS_MAX};
use crate::raft::runtime::WakerSet;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::executor::now;
use nacre_runtime::process::trim::ThreadTrimmer;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::Instant;

/// A function that runs on a storage thread, with access to that thread's file.
pub type Job<F> = Box<dyn FnOnce(&mut F) -> Result<Box<dyn Any + Send>, StoreError> + Send>;

type JobSender<F> = SyncSender<(u64, Job<F>)>;

pub type JobResult = (u64, Result<Box<dyn Any + Send>, StoreError>);

/// The file, or other state, that a storage thread owns and passes to its jobs.
pub trait WorkerState: Send + 'static {
    /// Runs maintenance between jobs: after [`STORAGE_IDLE`] idle, and about as often under load.
    fn maintain(&mut self, is_idle: bool);
}

/// Sends job results over a channel, and wakes the receiving core through an eventfd.
#[derive(Clone)]
pub struct ResultSender {
    pub sender: SyncSender<JobResult>,
    pub core_waker: Arc<CoreWaker>,
}

/// A started storage thread that is not yet attached to the Raft core.
pub struct StorageThread<F> {
    jobs: JobSender<F>,
    /// In a simulation there is no thread: the core itself runs the jobs.
    #[cfg(test)]
    runner: Option<JobRunner<F>>,
}

impl<F> fmt::Debug for StorageThread<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Thread")
    }
}

impl<F: WorkerState> StorageThread<F> {
    /// Starts a storage thread. It closes its file and exits when its job sender is dropped.
    pub fn start(name: &str, state: F, results: ResultSender) -> io::Result<Self> {
        let (jobs, inbox) = sync_channel(STORAGE_JOBS_MAX);
        let runner = JobRunner { state, inbox, results, maintained_at: now(), has_failed: false };
        #[cfg(test)]
        if nacre_runtime::executor::simulated::is_simulation_running() {
            return Ok(Self { jobs, runner: Some(runner) });
        }
        // Spawned during startup, so the thread is not pinned to a CPU.
        thread::Builder::new().name(name.to_owned()).spawn(|| runner.run())?;
        Ok(Self {
            jobs,
            #[cfg(test)]
            runner: None,
        })
    }
}

struct JobRunner<F> {
    state: F,
    inbox: Receiver<(u64, Job<F>)>,
    results: ResultSender,
    maintained_at: Instant,
    /// Set when a job panics, which means that redb cannot process the file. Release builds abort
    /// on the panic; in other builds every later job fails.
    has_failed: bool,
}

impl<F: WorkerState> JobRunner<F> {
    fn run(mut self) {
        let mut timeout = STORAGE_IDLE;
        let mut trimmer = ThreadTrimmer::default();
        loop {
            match self.inbox.recv_timeout(timeout) {
                Ok((ticket, job)) => {
                    if !self.run_job(ticket, job) {
                        return;
                    }
                    trimmer.note_work(now());
                    timeout = STORAGE_IDLE;
                }
                Err(RecvTimeoutError::Timeout) => {
                    self.maintain(true);
                    trimmer.trim_if_due(now());
                    // Until the next job, only the free disk space can change.
                    timeout = MAINTENANCE_INTERVAL;
                }
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Runs a job and sends its result. Returns false if the result channel is closed.
    fn run_job(&mut self, ticket: u64, job: Job<F>) -> bool {
        let mut result = Err(thread_failed_error());
        if !self.has_failed {
            let done = catch_unwind(AssertUnwindSafe(|| job(&mut self.state)));
            self.has_failed = done.is_err();
            result = done.unwrap_or(result);
        }
        if self.results.sender.send((ticket, result)).is_err() {
            return false;
        }
        self.results.core_waker.wake_if_asleep();
        if now() - self.maintained_at > STORAGE_IDLE {
            self.maintain(false);
        }
        true
    }

    fn maintain(&mut self, is_idle: bool) {
        if !self.has_failed {
            let done = catch_unwind(AssertUnwindSafe(|| self.state.maintain(is_idle)));
            self.has_failed = done.is_err();
        }
        self.maintained_at = now();
    }
}

fn thread_failed_error() -> StoreError {
    StoreError::Latched("a storage thread failed; restart nacre".to_owned())
}

pub struct WorkerHandle<F> {
    jobs: RefCell<Option<JobSender<F>>>,
    limiter: Rc<JobLimiter>,
    #[cfg(test)]
    runner: Option<Rc<RefCell<JobRunner<F>>>>,
}

#[derive(Debug, Default)]
struct JobLimiter {
    in_flight: Cell<usize>,
    waiters: WakerSet,
}

#[derive(Debug)]
pub struct JobPermit(Rc<JobLimiter>);

impl Drop for JobPermit {
    fn drop(&mut self) {
        self.0.in_flight.set(self.0.in_flight.get() - 1);
        self.0.waiters.wake_all();
    }
}

impl<F: WorkerState> WorkerHandle<F> {
    pub fn new(thread: StorageThread<F>) -> Self {
        Self {
            jobs: RefCell::new(Some(thread.jobs)),
            limiter: Rc::default(),
            #[cfg(test)]
            runner: thread.runner.map(|runner| Rc::new(RefCell::new(runner))),
        }
    }

    /// Waits until fewer than [`STORAGE_JOBS_MAX`] jobs are in flight, and returns a permit.
    pub async fn acquire_permit(&self) -> JobPermit {
        self.limiter.waiters.wait_until(|| self.limiter.in_flight.get() < STORAGE_JOBS_MAX).await;
        self.limiter.in_flight.set(self.limiter.in_flight.get() + 1);
        JobPermit(self.limiter.clone())
    }

    /// Sends a job without blocking; call `acquire` first. Returns false if the thread has ended.
    pub fn send(&self, ticket: u64, job: Job<F>) -> bool {
        #[cfg(test)]
        self.run_simulated();
        self.jobs.borrow().as_ref().is_some_and(|jobs| jobs.try_send((ticket, job)).is_ok())
    }

    /// In a simulation, runs the submitted job after a simulated disk latency.
    #[cfg(test)]
    fn run_simulated(&self) {
        let Some(runner) = self.runner.clone() else { return };
        let run = async move {
            nacre_runtime::executor::simulated::simulate_disk_latency().await;
            let mut runner = runner.borrow_mut();
            if let Ok((ticket, job)) = runner.inbox.try_recv() {
                runner.run_job(ticket, job);
            }
        };
        nacre_runtime::executor::spawn(run).detach();
    }

    /// Makes the storage thread exit after it has run its remaining jobs.
    pub fn close(&self) {
        self.jobs.borrow_mut().take();
    }
}
