//! Runs work that would block a core on separate threads. Each core has one for the server's own
//! work, one for tenants' jobs and one for compression, so that none of them delays another.

use super::{LocalExecutor, current, sleep};
use crate::process::trim::ThreadTrimmer;
use async_task::Runnable;
use rustix::thread::{CpuSet, sched_setaffinity};
use std::cell::OnceCell;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread::Builder;
use std::time::Duration;

/// The capacity of the job queue. When it is full, callers wait.
const JOBS_MAX: usize = 64;

const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// A helper thread of one core. It starts on first use and ends with the core.
pub(super) struct BlockingWorker {
    name: &'static str,
    jobs: OnceCell<SyncSender<Runnable>>,
}

impl BlockingWorker {
    pub(super) fn new(name: &'static str) -> Self {
        Self { name, jobs: OnceCell::new() }
    }

    fn get_or_start_job_sender(&self, cpus: Option<CpuSet>) -> SyncSender<Runnable> {
        let start = || {
            let (jobs, receiver) = sync_channel(JOBS_MAX);
            let body = move || run_jobs(cpus, &receiver);
            let thread = Builder::new().name(self.name.to_owned()).spawn(body);
            // If the thread failed to start, the receiver is dropped, and jobs run on the core.
            drop(thread);
            jobs
        };
        self.jobs.get_or_init(start).clone()
    }
}

/// Undoes the inherited pinning to the core's CPU. The thread still works if this fails.
fn unpin(cpus: Option<CpuSet>) {
    if let Some(cpus) = cpus {
        let _ = sched_setaffinity(None, &cpus);
    }
}

fn run_jobs(cpus: Option<CpuSet>, jobs: &Receiver<Runnable>) {
    unpin(cpus);

    let mut trimmer = ThreadTrimmer::default();
    while let Some(job) = trimmer.receive(jobs) {
        job.run();
    }
}

/// Runs the server's own blocking work, one job at a time. A panic aborts the process.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    run_on_worker(|local| &local.blocking, Box::new(work)).await
}

/// Runs work on the helper thread for tenants' jobs. Only those jobs' scheduler calls this.
pub async fn run_tenant_job<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    run_on_worker(|local| &local.tenant_jobs, Box::new(work)).await
}

/// Runs the compression of a message that clients wait for. A panic aborts the process.
pub async fn run_compression(work: impl FnOnce() + Send + 'static) {
    run_on_worker(|local| &local.compression, Box::new(work)).await;
}

async fn run_on_worker<T: Send + 'static>(
    worker: fn(&LocalExecutor) -> &BlockingWorker,
    work: Box<dyn FnOnce() -> T + Send>,
) -> T {
    #[cfg(any(test, feature = "simulation"))]
    if super::simulated::is_simulation_running() {
        return work();
    }
    let local = current();
    let jobs = worker(&local).get_or_start_job_sender(local.cpus);
    drop(local);
    // The job never yields, so it is scheduled only once, below.
    let (mut job, task) = async_task::spawn(async move { work() }, |_| {});
    loop {
        match jobs.try_send(job) {
            Ok(()) => return task.await,
            Err(TrySendError::Full(returned)) => job = returned,
            Err(TrySendError::Disconnected(job)) => {
                job.run();
                return task.await;
            }
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Runs work that may wait for an external system on a thread of its own. The caller limits how
/// many run at a time, and how long. Fails if the thread cannot be started.
pub async fn run_on_new_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<T> {
    let cpus = current().cpus;
    // The job never yields, so it is scheduled only once, below.
    let (job, task) = async_task::spawn(async move { work() }, |_| {});
    Builder::new().name(name.to_owned()).spawn(move || {
        unpin(cpus);
        job.run();
    })?;
    Ok(task.await)
}
