//! The Raft core's access to the disk: jobs are sent to the storage threads, and an eventfd
//! (`CoreWaker`) announces their results.
//!
//! Each file has its own thread, so that a log append never waits for a checkpoint's fsync.
//! Each thread runs its jobs in order. Nothing here blocks the core, and the threads do not access
//! the core's data.

mod first_error;
pub mod log_file;
pub mod redb_file;
pub(crate) mod state_file;
mod worker;

pub use log_file::LogFile;
pub use state_file::StateFile;

use super::counters::Counters;
use super::error::StoreError;
use super::files::{DiskHealth, StoreFiles};
use super::limits::STORAGE_JOBS_MAX;
use super::runtime::{LocalOneshotReceiver, oneshot_channel};
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::engine::event_fd;
use nacre_runtime::executor;
use nacre_runtime::executor::Pollable;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use worker::{Job, JobResult, ResultSender, StorageThread, WorkerHandle, WorkerState};

/// Names of all store files, including those of earlier versions.
pub const FILES: [&str; 3] = [log_file::NAME, log_file::LEGACY_NAME, state_file::NAME];

#[derive(Debug, Clone)]
pub struct StoreContext {
    pub files: Arc<dyn StoreFiles>,
    pub health: Arc<DiskHealth>,
    pub counters: Arc<Counters>,
}

impl StoreContext {
    pub fn new(files: Arc<dyn StoreFiles>) -> Self {
        Self { files, health: Arc::default(), counters: Arc::default() }
    }

    /// The error for a file that was found removed or replaced. Never blocks.
    pub fn file_loss(&self) -> Option<StoreError> {
        let loss = self.files.watch()?.loss()?;
        Some(StoreError::Latched(loss.to_owned()))
    }

    /// Checks whether the files are still in place. Call it on a storage thread.
    fn watch_files(&self) {
        if let Some(watch) = self.files.watch() {
            watch.check();
        }
    }
}

/// The storage threads, before their files are opened. Create them before the cores start, because
/// a thread inherits its creator's CPU affinity, then move them to the Raft core.
#[derive(Debug)]
pub struct StorageThreads {
    shared: StoreContext,
    log: StorageThread<LogFile>,
    state: StorageThread<StateFile>,
    results: Receiver<JobResult>,
    core_waker: Arc<CoreWaker>,
}

impl StorageThreads {
    pub fn start(files: Arc<dyn StoreFiles>) -> io::Result<Self> {
        let core_waker = Arc::new(CoreWaker::new(event_fd()?));
        // Sending a result never blocks: the queue holds one for every unfinished job.
        let (sender, results) = sync_channel(2 * STORAGE_JOBS_MAX);
        let shared = StoreContext::new(files);
        let result_sender = ResultSender { sender, core_waker: core_waker.clone() };
        let log = StorageThread::start("raft-log", LogFile::new(&shared), result_sender.clone())?;
        let state = StorageThread::start("raft-state", StateFile::new(&shared), result_sender)?;
        Ok(Self { shared, log, state, results, core_waker })
    }

    /// Counters for the metrics; readable on any core.
    pub fn counters(&self) -> Arc<Counters> {
        self.shared.counters.clone()
    }
}

type JobCallback = Box<dyn FnOnce(Result<Box<dyn Any + Send>, StoreError>)>;

pub struct Store {
    pub shared: StoreContext,
    log: WorkerHandle<LogFile>,
    state: WorkerHandle<StateFile>,
    results: Receiver<JobResult>,
    core_waker: Arc<CoreWaker>,
    wake_fd: Pollable<OwnedFd>,
    in_flight: RefCell<HashMap<u64, JobCallback>>,
    next_ticket: Cell<u64>,
    closed: Cell<bool>,
    /// The first disk error since the files were opened.
    first_error: RefCell<Option<StoreError>>,
}

impl Store {
    /// Creates the store on the Raft core and spawns the task that receives the job results.
    pub fn new(disk: StorageThreads) -> io::Result<Rc<Self>> {
        let StorageThreads { shared, log, state, results, core_waker } = disk;
        let woken = Pollable::new(core_waker.duplicate_fd()?)?;
        let store = Rc::new(Self {
            shared,
            log: WorkerHandle::new(log),
            state: WorkerHandle::new(state),
            results,
            core_waker,
            wake_fd: woken,
            in_flight: RefCell::default(),
            next_ticket: Cell::new(0),
            closed: Cell::new(false),
            first_error: RefCell::default(),
        });
        executor::spawn(store.clone().deliver_results()).detach();
        Ok(store)
    }

    async fn deliver_results(self: Rc<Self>) {
        while !(self.closed.get() && self.in_flight.borrow().is_empty()) {
            if self.drain_results() > 0 {
                continue;
            }
            if !self.core_waker.park(|| self.drain_results() == 0, self.wake_fd.readable()).await {
                return;
            }
        }
    }

    fn drain_results(&self) -> usize {
        let mut delivered = 0;
        while let Ok((ticket, result)) = self.results.try_recv() {
            let completion = self.in_flight.borrow_mut().remove(&ticket);
            if let Err(error) = &result {
                self.record_error(error);
            }
            completion.expect("each job answers once")(result);
            delivered += 1;
        }
        delivered
    }

    pub fn record_error(&self, error: &StoreError) {
        if !matches!(error, StoreError::Rejected(_)) {
            self.first_error.borrow_mut().get_or_insert_with(|| error.clone());
        }
    }

    /// The first disk error since the files were opened. A lost file or a failed fsync takes
    /// precedence.
    pub fn first_error(&self) -> Option<StoreError> {
        let first_error = self.shared.file_loss().or_else(|| self.first_error.borrow().clone());
        if self.shared.health.has_sync_failed()
            && !matches!(first_error, Some(StoreError::Latched(_)))
        {
            return Some(StoreError::Latched("fsync failed; restart nacre".to_owned()));
        }
        first_error
    }

    pub fn clear_first_error(&self) {
        self.first_error.borrow_mut().take();
    }

    /// Queues a job for the log thread. `on_done` is called with its result, on this core.
    pub async fn submit_log_job<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut LogFile) -> Result<T, StoreError> + Send + 'static,
        on_done: impl FnOnce(Result<T, StoreError>) + 'static,
    ) {
        self.submit_job(&self.log, work, on_done).await;
    }

    pub async fn run_log_job<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut LogFile) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        self.run_job(&self.log, work).await
    }

    pub async fn run_state_job<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut StateFile) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        self.run_job(&self.state, work).await
    }

    pub fn spawn_state_job(self: &Rc<Self>, work: impl FnOnce(&mut StateFile) + Send + 'static) {
        let store = self.clone();
        executor::spawn(async move {
            let work = move |file: &mut StateFile| {
                work(file);
                Ok(())
            };
            let _ = store.run_state_job(work).await;
        })
        .detach();
    }

    async fn run_job<F: WorkerState, T: Send + 'static>(
        &self,
        worker: &WorkerHandle<F>,
        work: impl FnOnce(&mut F) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let (done, outcome): (_, LocalOneshotReceiver<Result<T, StoreError>>) = oneshot_channel();
        let on_done = move |result| {
            // The caller may have stopped waiting.
            let _ = done.try_send(result);
        };
        self.submit_job(worker, work, on_done).await;
        outcome.await.unwrap_or_else(|_| Err(thread_exited_error()))
    }

    async fn submit_job<F: WorkerState, T: Send + 'static>(
        &self,
        worker: &WorkerHandle<F>,
        work: impl FnOnce(&mut F) -> Result<T, StoreError> + Send + 'static,
        on_done: impl FnOnce(Result<T, StoreError>) + 'static,
    ) {
        let permit = worker.acquire_permit().await;
        let ticket = self.next_ticket.get();
        self.next_ticket.set(ticket + 1);
        let job: Job<F> =
            Box::new(move |file| work(file).map(|done| Box::new(done) as Box<dyn Any + Send>));
        let on_done: JobCallback = Box::new(move |result| {
            drop(permit);
            let typed = |done: Box<dyn Any + Send>| {
                *done.downcast().expect("a job answers with its own type")
            };
            on_done(result.map(typed));
        });
        self.in_flight.borrow_mut().insert(ticket, on_done);
        if !worker.send(ticket, job) {
            let on_done = self.in_flight.borrow_mut().remove(&ticket);
            on_done.expect("put there above")(Err(thread_exited_error()));
        }
    }

    /// Stops the storage threads after their remaining jobs. The caller must close the files first.
    pub fn close(&self) {
        self.closed.set(true);
        self.log.close();
        self.state.close();
        self.core_waker.wake();
    }
}

fn thread_exited_error() -> StoreError {
    StoreError::Latched("the storage thread has exited; restart nacre".to_owned())
}
