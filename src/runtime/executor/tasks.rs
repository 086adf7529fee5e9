//! The queue of ready tasks, and wake-ups from other threads.

use super::CURRENT;
use async_task::{Runnable, Task};
use crossbeam::queue::SegQueue;
use futures_lite::future::BoxedLocal;
use rustix::event::{EventfdFlags, eventfd};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;

/// The ready tasks of one thread. Each is queued at most once, which bounds the queue.
pub(super) struct RunQueue {
    ready: RefCell<VecDeque<Runnable>>,
    remote: Arc<RemoteWakeups>,
}

/// The part of an executor that other threads use: the tasks they woke, and an eventfd.
pub(super) struct RemoteWakeups {
    woken: SegQueue<Runnable>,
    is_signalled: AtomicBool,
    /// An eventfd that wakes the executor. It is never read, because it is polled edge-triggered.
    pub core_waker: OwnedFd,
}

impl RemoteWakeups {
    pub fn new() -> io::Result<Self> {
        let core_waker = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        Ok(Self { woken: SegQueue::new(), is_signalled: AtomicBool::new(false), core_waker })
    }

    /// Wakes the executor. Writes the eventfd at most once per [`poll_events`](super::poll_events).
    fn wake_executor(&self) {
        if !self.is_signalled.swap(true, Ordering::SeqCst) {
            // The write cannot fail: the eventfd counter overflows only after 2^64 wake-ups.
            let _ = rustix::io::write(&self.core_waker, &1_u64.to_ne_bytes());
        }
    }
}

fn is_executor_thread(remote: &Arc<RemoteWakeups>) -> bool {
    let is_own = |local: &super::LocalExecutor| Arc::ptr_eq(&local.tasks.remote, remote);
    // `try_with` fails during thread teardown, when no executor runs any more.
    CURRENT.try_with(|it| it.borrow().as_deref().is_some_and(is_own)).unwrap_or(false)
}

impl RunQueue {
    pub fn new(remote: Arc<RemoteWakeups>) -> Self {
        Self { ready: RefCell::default(), remote }
    }

    /// Spawns a task. Boxing the future compiles the task machinery only once per output type.
    pub fn spawn<T: 'static>(&self, future: BoxedLocal<T>) -> Task<T> {
        let remote = Arc::clone(&self.remote);
        let schedule = move |task: Runnable| {
            if is_executor_thread(&remote) {
                CURRENT.with_borrow(|local| {
                    let local = local.as_ref().expect("seen above");
                    local.tasks.ready.borrow_mut().push_back(task);
                });
            } else {
                remote.woken.push(task);
                remote.wake_executor();
            }
        };
        let (runnable, task) = async_task::spawn_local(future, schedule);
        runnable.schedule();
        task
    }

    pub fn is_empty(&self) -> bool {
        self.ready.borrow().is_empty()
    }

    /// Runs each ready task once. Tasks that become ready in the meantime wait for the next call.
    pub fn run_ready(&self) {
        let count = self.ready.borrow().len();
        for _ in 0..count {
            let Some(task) = self.ready.borrow_mut().pop_front() else { return };
            task.run();
        }
    }

    pub fn wake_executor(&self) {
        self.remote.wake_executor();
    }

    pub fn drain_remote_wakeups(&self) {
        // Reset the flag before reading the queue, so that a later push writes the eventfd again.
        self.remote.is_signalled.store(false, Ordering::SeqCst);
        while let Some(task) = self.remote.woken.pop() {
            self.ready.borrow_mut().push_back(task);
        }
    }

    /// Drops the ready tasks. Returns their number.
    pub fn drop_ready_tasks(&self) -> usize {
        self.drain_remote_wakeups();
        let dropped = self.ready.take();
        dropped.len()
    }
}

/// Wakes the future given to [`run`](super::run), which is not a task because it may borrow.
pub(super) struct RootWaker {
    woken: AtomicBool,
    remote: Arc<RemoteWakeups>,
}

impl RootWaker {
    pub fn new(remote: Arc<RemoteWakeups>) -> Self {
        Self { woken: AtomicBool::new(true), remote }
    }

    pub fn take_woken(&self) -> bool {
        self.woken.swap(false, Ordering::SeqCst)
    }

    pub fn is_woken(&self) -> bool {
        self.woken.load(Ordering::SeqCst)
    }
}

impl Wake for RootWaker {
    fn wake(self: Arc<Self>) {
        self.woken.store(true, Ordering::SeqCst);
        if !is_executor_thread(&self.remote) {
            self.remote.wake_executor();
        }
    }
}
