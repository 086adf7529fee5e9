//! Expensive jobs on users' data: searches, exports, imports, format checks and reviews.
//!
//! Each core runs one job at a time on a low-priority thread. Tenants are served round-robin, so a
//! tenant's first job waits for at most one job of each other tenant. Every job bounds its own run
//! time. A panic fails only the job.

use crate::telemetry::shared_counter::{MetricSource, SharedCounter};
use nacre_proto::code::Code;
use nacre_runtime::executor::{self, run_tenant_job, with_task_local, with_timeout};
use nacre_runtime::panic::{self, PanicError};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::http1::lower_thread_priority;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::hash::BuildHasher;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

const QUEUED_MAX: usize = 256;
const QUEUED_PER_TENANT_MAX: usize = 32;

/// Maximum queueing time. Together with [`RUN_TIMEOUT`], it stays below the HTTP response timeout.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const RUN_TIMEOUT: Duration = Duration::from_secs(10);

thread_local! {
    static CURRENT_TENANT: RefCell<Tenant> = const { RefCell::new(Tenant(0)) };
    /// This core's job queue. The job at the front is the running one.
    static QUEUE: RefCell<VecDeque<Rc<QueuedJob>>> = RefCell::default();
}

/// The unit of fairness: an authenticated user, or a namespace if there is no user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tenant(u64);

impl Tenant {
    /// Identifies a tenant by `user`, or by `namespace` if `user` is empty (unauthenticated).
    pub fn new(user: &str, namespace: &str) -> Self {
        static HASHER: LazyLock<ahash::RandomState> = LazyLock::new(ahash::RandomState::new);
        let namespace = if user.is_empty() { namespace } else { "" };
        Self(BuildHasher::hash_one(&*HASHER, (user, namespace)))
    }

    pub fn current() -> Self {
        CURRENT_TENANT.with_borrow(|tenant| *tenant)
    }

    pub fn scope<F: Future>(self, request: Pin<&mut F>) -> impl Future<Output = F::Output> {
        with_task_local(&CURRENT_TENANT, self, request)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum JobError {
    #[error("too many jobs are queued; retry later")]
    QueueFull,
    #[error("timed out waiting for other jobs; retry later")]
    WaitTimeout,
    #[error("the operation exceeded its time limit; narrow the request or retry later")]
    RunTimeout,
    #[error(transparent)]
    Panicked(#[from] PanicError),
}

impl From<JobError> for CallError {
    fn from(error: JobError) -> Self {
        match error {
            JobError::Panicked(_) => {
                Self::new(ErrorKind::Failed, Code::ServerError, error.to_string())
            }
            _ => Self::new(ErrorKind::Busy, Code::OverThreshold, error.to_string()),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Deadline(pub Instant);

impl Deadline {
    pub fn after(timeout: Duration) -> Self {
        Self(executor::now() + timeout)
    }

    pub fn has_passed(self) -> bool {
        executor::now() >= self.0
    }
}

/// Runs a job without a deadline, so its input must be bounded. `component` labels panic reports.
pub async fn run<T: Send + 'static>(
    component: &'static str,
    job: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JobError> {
    run_with_deadline(component, move |_| Some(job())).await
}

/// Runs a job with a time limit. The job must check its deadline and return `None` once it passes.
pub async fn run_with_deadline<T: Send + 'static>(
    component: &'static str,
    job: impl FnOnce(Deadline) -> Option<T> + Send + 'static,
) -> Result<T, JobError> {
    let erased = move |deadline| job(deadline).map(|output| Box::new(output) as JobOutput);
    let output = run_erased(component, Box::new(erased)).await?;
    Ok(*output.downcast().expect("the output of `job`"))
}

type JobOutput = Box<dyn Any + Send>;

/// Runs a type-erased job, so that the queue and timeout code is compiled once, not per job type.
async fn run_erased(
    component: &'static str,
    job: Box<dyn FnOnce(Deadline) -> Option<JobOutput> + Send>,
) -> Result<JobOutput, JobError> {
    let result = async {
        let entry = QueueEntry::new(Tenant::current())?;
        with_timeout(WAIT_TIMEOUT, entry.wait_until_first()).await.ok_or(JobError::WaitTimeout)?;
        let isolated = move || {
            lower_thread_priority();
            panic::isolate(component, || job(Deadline::after(RUN_TIMEOUT)))
        };
        run_tenant_job(isolated).await?.ok_or(JobError::RunTimeout)
    };
    result.await.inspect_err(|error| METRICS.record_failure(*error))
}

struct QueuedJob {
    tenant: Tenant,
    waker: Cell<Option<Waker>>,
}

/// A job's position in the queue, released when it is dropped.
struct QueueEntry(Rc<QueuedJob>);

impl QueueEntry {
    fn new(tenant: Tenant) -> Result<Self, JobError> {
        QUEUE.with_borrow_mut(|queue| {
            let tenant_jobs = queue.iter().filter(|job| job.tenant == tenant).count();
            if tenant_jobs >= QUEUED_PER_TENANT_MAX || queue.len() >= QUEUED_MAX {
                return Err(JobError::QueueFull);
            }
            let job = Rc::new(QueuedJob { tenant, waker: Cell::new(None) });
            queue.push_back(job.clone());
            Ok(Self(job))
        })
    }

    fn is_running(&self) -> bool {
        QUEUE.with_borrow(|queue| queue.front().is_some_and(|first| Rc::ptr_eq(first, &self.0)))
    }

    async fn wait_until_first(&self) {
        std::future::poll_fn(|context| {
            self.0.waker.set(Some(context.waker().clone()));
            if self.is_running() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

impl Drop for QueueEntry {
    fn drop(&mut self) {
        let was_running = self.is_running();
        let next = QUEUE.with_borrow_mut(|queue| {
            queue.retain(|job| !Rc::ptr_eq(job, &self.0));
            if !was_running {
                return None;
            }
            // Move this tenant's other jobs behind those of all other tenants; the sort is stable.
            queue.make_contiguous().sort_by_key(|job| job.tenant == self.0.tenant);
            queue.front()?.waker.take()
        });
        if let Some(next) = next {
            next.wake();
        }
    }
}

static METRICS: LazyLock<Arc<Metrics>> = LazyLock::new(|| {
    let help = "Searches, exports, imports, format checks and reviews that failed, by reason";
    let reasons = ["queue_full", "wait_timeout", "run_timeout", "panic"];
    let new_counter = |reason| SharedCounter::new("nacre_jobs_failed", help, [("reason", reason)]);
    Arc::new(Metrics(reasons.map(new_counter)))
});

#[derive(Debug)]
struct Metrics([SharedCounter; 4]);

impl Metrics {
    fn record_failure(&self, error: JobError) {
        let [queue_full, wait_timeout, run_timeout, panic] = &self.0;
        match error {
            JobError::QueueFull => queue_full.inc(),
            JobError::WaitTimeout => wait_timeout.inc(),
            JobError::RunTimeout => run_timeout.inc(),
            JobError::Panicked(_) => panic.inc(),
        }
    }
}

impl MetricSource for Metrics {
    fn counters(&self) -> Vec<&SharedCounter> {
        self.0.iter().collect()
    }
}

pub fn metrics() -> Arc<dyn MetricSource> {
    METRICS.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_are_scheduled_round_robin() {
        let [a, b, c] = ["a", "b", "c"].map(|user| Tenant::new(user, ""));
        let mut entries = Vec::from([a, a, a, b, b, c].map(|t| QueueEntry::new(t).unwrap()));
        let mut order = Vec::new();
        while let Some(running) = entries.iter().position(QueueEntry::is_running) {
            order.push(entries.remove(running).0.tenant);
        }
        assert_eq!(order, [a, b, c, a, b, a]);
    }

    #[test]
    fn a_tenant_cannot_fill_the_queue() {
        let (a, b) = (Tenant::new("a", "x"), Tenant::new("b", "x"));
        let _entries: Vec<_> = (0..QUEUED_PER_TENANT_MAX).map(|_| QueueEntry::new(a)).collect();
        assert_eq!(QueueEntry::new(Tenant::new("a", "y")).err(), Some(JobError::QueueFull));
        assert!(QueueEntry::new(b).is_ok());
    }

    #[test]
    fn timed_out_job_is_counted_and_maps_to_a_busy_error() {
        let error = executor::run(run_with_deadline("test", |_| None::<()>)).unwrap().unwrap_err();
        assert_eq!((error, CallError::from(error).reason), (JobError::RunTimeout, ErrorKind::Busy));
        assert!(METRICS.0[2].count() >= 1);
    }
}
