//! The executor of one thread, with its timers and the descriptors that tasks wait for.
//!
//! Each core runs one executor. The core's event loop (the reactor) is one of its tasks, and does
//! the sleeping: when [`has_ready_task`] returns false, it blocks in the socket engine until a
//! socket or [`event_descriptor`] is ready or the time of [`time_to_next_timer`] has passed, and
//! then calls [`poll_events`]. Threads without such a loop (tools, tests) sleep in [`run`] itself.
//!
//! Invariants:
//! * a task is polled only by its own thread, whichever thread wakes it;
//! * a task that wakes itself runs after all others that are ready, so none is starved;
//! * nothing here needs io_uring, so it is the same on every host.

mod blocking;
mod connect;
mod deadline;
mod descriptors;
mod fallback;
mod late;
#[cfg(any(test, feature = "simulation"))]
pub mod simulated;
mod slices;
mod task_local;
mod tasks;
mod threads;
mod timers;
mod wakers;

pub use async_task::Task;
pub use blocking::{run_blocking, run_compression, run_on_new_thread, run_tenant_job};
pub use connect::{connect, with_timeout};
pub use deadline::{resolve, resolve_blocking};
pub use descriptors::{EventFlags, EventListener, Pollable, WatchGuard, watch_descriptor};
pub use fallback::{FALLBACK_DELAY, connect_any};
pub use late::{
    lateness, pause_thread_if_late, set_lateness, with_timeout_on_time, yield_to_clients,
};
pub use slices::{for_each, yield_if_slice_ended};
pub use task_local::with_task_local;
pub use threads::{Thread, spawn_thread, spawn_thread_on};
pub use timers::{Sleep, sleep, tick};
pub use wakers::WakerSet;

use descriptors::Poller;
use rustix::thread::CpuSet;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::io;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};
use tasks::{RemoteWakeups, RootWaker, RunQueue};
use timers::Timers;

/// While tasks are always ready, [`run`] polls the descriptors once in this many rounds. The event
/// loop of a core polls them when its engine reports that they are ready.
const ROUNDS_PER_POLL: u32 = 128;

struct LocalExecutor {
    tasks: RunQueue,
    root: Arc<RootWaker>,
    timers: Timers,
    descriptors: Poller,
    blocking: blocking::BlockingWorker,
    tenant_jobs: blocking::BlockingWorker,
    compression: blocking::BlockingWorker,
    /// The CPUs that the process may use; this thread may be pinned to one of them.
    cpus: Option<CpuSet>,
    rounds_since_poll: Cell<u32>,
    /// When this round's time slice ends; `None` until a time-sliced task has run in this round.
    slice_end: Cell<Option<Instant>>,
    round: Cell<u64>,
    /// Whether the last poll of the descriptors may have left events.
    has_event_backlog: Cell<bool>,
    has_completed_pass: Cell<bool>,
}

thread_local! {
    static CURRENT: RefCell<Option<Rc<LocalExecutor>>> = const { RefCell::new(None) };
}

fn current() -> Rc<LocalExecutor> {
    let local = CURRENT.with_borrow(Clone::clone);
    local.expect("tasks, timers and descriptors are used on a thread that runs an executor")
}

struct ShutdownGuard(Rc<LocalExecutor>);

impl Drop for ShutdownGuard {
    fn drop(&mut self) {
        // Loop, because dropping a waker or a task may release another task.
        loop {
            self.0.timers.clear();
            self.0.descriptors.wake_all_and_clear();
            if self.0.tasks.drop_ready_tasks() == 0 {
                break;
            }
        }
        CURRENT.with_borrow_mut(Option::take);
    }
}

/// Runs a future and the tasks it spawns on this thread. Drops remaining tasks when it ends. Fails
/// at the open-files limit. Panics if the thread already runs an executor.
pub fn run<T>(work: impl Future<Output = T>) -> io::Result<T> {
    run_with_cpu_set(None, work)
}

fn run_with_cpu_set<T>(cpus: Option<CpuSet>, work: impl Future<Output = T>) -> io::Result<T> {
    let remote = Arc::new(RemoteWakeups::new()?);
    let local = Rc::new(LocalExecutor {
        descriptors: Poller::new(&remote)?,
        tasks: RunQueue::new(Arc::clone(&remote)),
        root: Arc::new(RootWaker::new(remote)),
        timers: Timers::default(),
        blocking: blocking::BlockingWorker::new("beside"),
        tenant_jobs: blocking::BlockingWorker::new("jobs"),
        compression: blocking::BlockingWorker::new("gzip"),
        cpus,
        rounds_since_poll: Cell::new(0),
        slice_end: Cell::new(None),
        round: Cell::new(0),
        has_event_backlog: Cell::new(false),
        has_completed_pass: Cell::new(false),
    });
    let previous = CURRENT.with_borrow_mut(|current| current.replace(Rc::clone(&local)));
    assert!(previous.is_none(), "one executor a thread");
    let local = ShutdownGuard(local);
    let waker = Waker::from(Arc::clone(&local.0.root));
    let mut cx = Context::from_waker(&waker);
    let mut work = pin!(work);
    loop {
        if local.0.root.take_woken()
            && let Poll::Ready(output) = work.as_mut().poll(&mut cx)
        {
            return Ok(output);
        }
        local.0.tasks.run_ready();
        local.0.slice_end.set(None);
        local.0.round.set(local.0.round.get() + 1);
        local.0.park();
    }
}

impl LocalExecutor {
    /// Blocks if no task is ready; otherwise polls the descriptors every `ROUNDS_PER_POLL` rounds.
    fn park(&self) {
        #[cfg(any(test, feature = "simulation"))]
        if simulated::is_simulation_running() {
            return self.park_simulated();
        }
        let rounds = self.rounds_since_poll.get() + 1;
        self.rounds_since_poll.set(rounds);
        self.timers.wake_expired();
        if self.has_ready_task() {
            if rounds >= ROUNDS_PER_POLL {
                self.poll_events(Some(Duration::ZERO));
            }
            return;
        }
        self.poll_events(self.timers.next_timeout());
        self.timers.wake_expired();
    }

    #[cfg(any(test, feature = "simulation"))]
    fn park_simulated(&self) {
        simulated::advance_round();
        self.timers.wake_expired();
        self.poll_events(Some(Duration::ZERO));
        if !self.has_ready_task() {
            simulated::advance_clock(
                self.timers.next_timeout().expect("a timer, or all tasks wait forever"),
            );
            self.timers.wake_expired();
        }
    }

    fn has_ready_task(&self) -> bool {
        !self.tasks.is_empty() || self.root.is_woken()
    }

    fn poll_events(&self, timeout: Option<Duration>) {
        self.rounds_since_poll.set(0);
        let polled = self.descriptors.poll_events(timeout);
        self.tasks.drain_remote_wakeups();

        // The kernel reports events in order, so a wake-up marks the end of those pending now.
        if polled.is_full {
            self.tasks.wake_executor();
        }
        self.has_event_backlog.set(polled.is_full);
        self.has_completed_pass.set(self.has_completed_pass.get() || polled.has_wake_up);
    }
}

/// Starts a task on this thread. Dropping the returned [`Task`] cancels it, unless detached.
pub fn spawn<T: 'static>(future: impl Future<Output = T> + 'static) -> Task<T> {
    current().tasks.spawn(Box::pin(future))
}

pub async fn yield_now() {
    futures_lite::future::yield_now().await;
}

/// Returns true if another task of this thread, or the future given to [`run`], is ready.
pub fn has_ready_task() -> bool {
    CURRENT.with_borrow(|local| local.as_ref().is_some_and(|local| local.has_ready_task()))
}

pub fn time_to_next_timer() -> Option<Duration> {
    CURRENT.with_borrow(|local| local.as_ref().and_then(|local| local.timers.next_timeout()))
}

/// Returns a descriptor that is readable while [`poll_events`] has events to handle.
pub fn event_descriptor() -> io::Result<OwnedFd> {
    current().descriptors.duplicate_fd()
}

/// Wakes the tasks whose timers are due, without a system call.
pub fn fire_due_timers() {
    current().timers.wake_expired();
}

/// Handles events of descriptors and wake-ups from other threads, without blocking.
pub fn poll_events() {
    current().poll_events(Some(Duration::ZERO));
}

/// Whether the descriptors have no backlog of events, or a pass over all of them has been completed
/// since the last call.
pub fn take_completed_pass() -> bool {
    let local = current();
    local.has_completed_pass.take() || !local.has_event_backlog.get()
}

/// The current time, for timers and rate limits. It is never sent to clients.
#[allow(clippy::disallowed_methods)]
pub fn now() -> Instant {
    #[cfg(any(test, feature = "simulation"))]
    if let Some(now) = simulated::now() {
        return now;
    }
    Instant::now()
}

#[cfg(test)]
mod tests;
