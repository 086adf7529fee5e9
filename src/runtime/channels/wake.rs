//! Wakes a sleeping core, using a sleep flag and an eventfd.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering, fence};

/// Wakes one core. Shared by all cores; the core's engine polls the eventfd while it sleeps.
#[derive(Debug)]
pub struct CoreWaker {
    asleep: AtomicBool,
    fd: File,
}

impl CoreWaker {
    /// `fd` is a non-blocking eventfd (`engine::event_fd`).
    pub fn new(fd: OwnedFd) -> Self {
        Self { asleep: AtomicBool::new(false), fd: File::from(fd) }
    }

    /// Marks this core as about to sleep. It must check its queue after this and before it sleeps;
    /// a later message wakes it.
    pub fn announce_sleep(&self) {
        self.asleep.store(true, Ordering::Relaxed);
        fence(Ordering::SeqCst);
    }

    /// Marks this core as awake. The eventfd stays readable: the engine is edge-triggered.
    pub fn end_sleep(&self) {
        self.asleep.store(false, Ordering::Relaxed);
    }

    /// Resets the eventfd, for level-triggered polling. Returns true if it had been written.
    pub fn clear_eventfd(&self) -> bool {
        (&self.fd).read(&mut [0; 8]).is_ok()
    }

    /// Suspends a task until another thread wakes it. `is_idle` checks for messages after the sleep
    /// flag is set; `woken` completes when the eventfd is readable. Returns false if `woken` fails
    /// because the executor is shutting down.
    pub async fn park<E>(
        &self,
        is_idle: impl FnOnce() -> bool,
        woken: impl Future<Output = Result<(), E>>,
    ) -> bool {
        self.announce_sleep();
        if is_idle() && woken.await.is_err() {
            return false;
        }
        self.end_sleep();
        self.clear_eventfd();
        true
    }

    /// Wakes the core if it sleeps. The fence orders the caller's send before the read of the flag.
    pub fn wake_if_asleep(&self) {
        fence(Ordering::SeqCst);
        // The first sender clears the flag: one system call per sleep, not per sender.
        if self.asleep.load(Ordering::Relaxed) && self.asleep.swap(false, Ordering::Relaxed) {
            self.wake();
        }
    }

    /// Wakes the core unconditionally. For signal handling and other callers that are not cores.
    pub fn wake(&self) {
        // One write wakes the core, and the 64-bit counter cannot overflow.
        let _ = (&self.fd).write(&1_u64.to_ne_bytes());
    }

    /// A duplicate of the eventfd, for polling. Fails at the open-files limit.
    pub fn duplicate_fd(&self) -> io::Result<OwnedFd> {
        self.fd.as_fd().try_clone_to_owned()
    }
}

impl AsFd for CoreWaker {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}
