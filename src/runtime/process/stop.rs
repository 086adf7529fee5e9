//! Signals shutdown to every core, and notifies the main thread when a core has ended. The cores
//! share only a flag, which is written at most twice per process.

use crate::executor::Pollable;
use crate::process::signals::{Signals, WaitEvent};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum StopPhase {
    Running = 0,
    /// Stop accepting, notify the clients, and wait a limited time for them to disconnect.
    Drain = 1,
    Now = 2,
}

/// A handle to the shutdown state. Each core and the main thread hold a cheap clone.
#[derive(Debug, Clone)]
pub struct Stop {
    shared: Arc<StopState>,
}

#[derive(Debug)]
struct StopState {
    phase: AtomicU8,
    running: AtomicUsize,
    holds: AtomicUsize,
    /// One eventfd per core. Never cleared, so it stays readable after a stop request.
    requested: Box<[OwnedFd]>,
    /// An eventfd that becomes readable when a core exits.
    ended: OwnedFd,
}

impl Stop {
    pub fn new(cores: usize) -> io::Result<Stop> {
        let requested = (0..cores).map(|_| event_fd()).collect::<io::Result<_>>()?;
        let shared = StopState {
            phase: AtomicU8::new(StopPhase::Running as u8),
            running: AtomicUsize::new(cores),
            holds: AtomicUsize::new(0),
            requested,
            ended: event_fd()?,
        };
        Ok(Stop { shared: Arc::new(shared) })
    }

    /// The current phase. Cheap enough for every loop iteration: one load of a stable cache line.
    pub fn phase(&self) -> StopPhase {
        match self.shared.phase.load(Ordering::Acquire) {
            0 => StopPhase::Running,
            1 => StopPhase::Drain,
            _ => StopPhase::Now,
        }
    }

    /// Tells all cores to enter `phase`. A later phase is never replaced by an earlier one.
    pub fn request_phase(&self, phase: StopPhase) {
        self.shared.phase.fetch_max(phase as u8, Ordering::AcqRel);
        for fd in &self.shared.requested {
            signal_event_fd(fd);
        }
    }

    /// Resolves once a stop is requested; many tasks may wait. Fails during executor shutdown.
    pub async fn wait_for_request(&self, core: usize) -> io::Result<()> {
        let fd = self.shared.requested[core].try_clone()?;
        let pollable = Pollable::new(fd)?;
        while self.phase() == StopPhase::Running {
            pollable.readable().await?;
        }
        Ok(())
    }

    /// Returns a guard that keeps all cores running for a limited time after a stop request.
    pub fn delay_shutdown(&self) -> ShutdownDelayGuard {
        self.shared.holds.fetch_add(1, Ordering::AcqRel);
        ShutdownDelayGuard { stop: self.clone() }
    }

    pub fn is_shutdown_delayed(&self) -> bool {
        self.shared.holds.load(Ordering::Acquire) > 0
    }

    /// A guard that a core holds while it runs. Dropping it notifies the main thread.
    pub fn running_guard(&self) -> RunningCoreGuard {
        RunningCoreGuard { stop: self.clone() }
    }

    pub fn core_exit_fd(&self) -> BorrowedFd<'_> {
        self.shared.ended.as_fd()
    }

    /// The main thread's loop: waits for signals until all cores have exited. The first signal
    /// calls `announce`, and requests a graceful stop after the delay that it returns. The second
    /// requests an immediate one. If a core exits by itself, the others are stopped too, because
    /// the node would serve only some of its services.
    pub fn supervise(
        &self,
        signals: &Signals,
        announce: impl Fn() -> Duration,
    ) -> io::Result<StopReason> {
        let mut reason = StopReason::Requested;
        if self.shared.running.load(Ordering::Acquire) == 0 && self.phase() == StopPhase::Running {
            reason = StopReason::CoreLost;
        }
        while self.shared.running.load(Ordering::Acquire) > 0 {
            match signals.wait(self.core_exit_fd())? {
                WaitEvent::Signal(_) if self.phase() == StopPhase::Running => {
                    self.request_phase(
                        match signals.wait_at_most(self.core_exit_fd(), announce())? {
                            WaitEvent::Signal(_) => StopPhase::Now,
                            WaitEvent::Other => StopPhase::Drain,
                        },
                    );
                }
                WaitEvent::Signal(_) => self.request_phase(StopPhase::Now),
                WaitEvent::Other => {
                    clear_event_fd(&self.shared.ended);
                    if self.phase() == StopPhase::Running {
                        reason = StopReason::CoreLost;
                        self.request_phase(StopPhase::Drain);
                    }
                }
            }
        }
        Ok(reason)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopReason {
    Requested,
    /// A core exited without a stop request. That core's error gives the reason.
    CoreLost,
}

#[derive(Debug)]
pub struct ShutdownDelayGuard {
    stop: Stop,
}

impl Drop for ShutdownDelayGuard {
    fn drop(&mut self) {
        self.stop.shared.holds.fetch_sub(1, Ordering::AcqRel);
    }
}

#[derive(Debug)]
pub struct RunningCoreGuard {
    stop: Stop,
}

impl Drop for RunningCoreGuard {
    fn drop(&mut self) {
        self.stop.shared.running.fetch_sub(1, Ordering::AcqRel);
        signal_event_fd(&self.stop.shared.ended);
    }
}

fn event_fd() -> io::Result<OwnedFd> {
    // SAFETY: no pointer is passed; the result is checked before it is used.
    let fd = unsafe { libc::eventfd(0, libc::EFD_NONBLOCK | libc::EFD_CLOEXEC) };
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: eventfd returned a new descriptor, which has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

fn signal_event_fd(fd: &OwnedFd) {
    let one = 1u64;
    // SAFETY: the call reads eight bytes of `one`. It fails only if the counter is full, in which
    // case the descriptor is already readable.
    unsafe { libc::write(fd.as_raw_fd(), (&raw const one).cast(), size_of::<u64>()) };
}

fn clear_event_fd(fd: &OwnedFd) {
    let mut count = 0u64;
    // SAFETY: eight bytes are written to `count`. An empty counter fails and changes nothing.
    unsafe { libc::read(fd.as_raw_fd(), (&raw mut count).cast(), size_of::<u64>()) };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor;

    #[test]
    fn shutdown_phase_never_goes_back() {
        let stop = Stop::new(2).unwrap();
        assert_eq!(stop.phase(), StopPhase::Running);
        stop.request_phase(StopPhase::Now);
        stop.request_phase(StopPhase::Drain);
        assert_eq!(stop.phase(), StopPhase::Now);
    }

    #[test]
    fn signal_stops_all_cores() {
        let signals = Signals::install().unwrap();
        let stop = Stop::new(2).unwrap();
        let cores: Vec<_> = (0..2)
            .map(|core| {
                let stop = stop.clone();
                executor::spawn_thread("test", None, move || async move {
                    let _running = stop.running_guard();
                    stop.wait_for_request(core).await.unwrap();
                    // A second wait on the same core resolves as well.
                    stop.wait_for_request(core).await.unwrap();
                })
                .unwrap()
            })
            .collect();
        // SAFETY: the signal is blocked in this thread and waits for `supervise` to read it.
        assert_eq!(unsafe { libc::raise(libc::SIGTERM) }, 0);
        assert_eq!(stop.supervise(&signals, || Duration::ZERO).unwrap(), StopReason::Requested);
        assert_eq!(stop.phase(), StopPhase::Drain);
        for core in cores {
            core.join().unwrap();
        }
    }

    #[test]
    fn unexpected_core_exit_stops_the_other_cores() {
        let signals = Signals::install().unwrap();
        let stop = Stop::new(1).unwrap();
        drop(stop.running_guard());
        // The core ended before `supervise` was called, so there is nothing to wait for.
        assert_eq!(stop.supervise(&signals, || Duration::ZERO).unwrap(), StopReason::CoreLost);
        let stop = Stop::new(2).unwrap();
        let second = stop.clone();
        drop(stop.running_guard());
        let other = executor::spawn_thread("test", None, move || async move {
            let _running = second.running_guard();
            second.wait_for_request(1).await.unwrap();
        })
        .unwrap();
        assert_eq!(stop.supervise(&signals, || Duration::ZERO).unwrap(), StopReason::CoreLost);
        other.join().unwrap();
    }
}
