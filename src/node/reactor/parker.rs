//! Ends an event-loop iteration: runs ready tasks, or else sleeps in the socket engine.

use nacre_runtime::channels::CoreWaker;
use nacre_runtime::clock::Epoch;
use nacre_runtime::engine::{Engine, TurnProgress};
use nacre_runtime::executor;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

/// Puts one core to sleep and wakes it. Used only on that core's thread.
pub struct Parker {
    core_waker: Arc<CoreWaker>,
    epoch: Epoch,
    /// Readable while the core's tasks have I/O events.
    task_events: OwnedFd,
    /// If set, the next sleep is a nap of at most this long, which gRPC sockets do not interrupt.
    pub nap: Option<Duration>,
}

impl Parker {
    /// Must be called on the core's executor, whose I/O events then also wake `engine`.
    pub fn new(core_waker: Arc<CoreWaker>, epoch: Epoch, engine: &mut Engine) -> io::Result<Self> {
        engine.watch_executor_fd(executor::event_descriptor()?)?;
        Ok(Self { core_waker, epoch, task_events: executor::event_descriptor()?, nap: None })
    }

    /// Runs the ready tasks. If there are none and `progress` shows no remaining work, sleeps until
    /// an event or `wake_at_ms`. Returns true if the core slept.
    ///
    /// `is_idle` checks the channels from other cores. It runs after the [`CoreWaker`] has marked
    /// this core as asleep, so that no message is missed. Before this call, wake the cores to which
    /// messages were sent ([`nacre_runtime::channels::Port::wake_receivers`]).
    pub async fn park(
        &self,
        engine: &mut Engine,
        progress: TurnProgress,
        now_ms: u64,
        wake_at_ms: Option<u64>,
        is_idle: impl FnOnce() -> bool,
    ) -> bool {
        executor::fire_due_timers();
        if progress.has_task_events {
            executor::poll_events();
        }
        if executor::has_ready_task() {
            executor::yield_now().await;
            return false;
        }
        if progress.has_more {
            return false;
        }
        self.core_waker.announce_sleep();
        let sleeps = is_idle();
        if sleeps {
            let due = wake_at_ms.map(|at_ms| {
                Duration::from_micros((at_ms.saturating_mul(1_000)).saturating_sub(self.now_us()))
            });
            let timeout = [due, executor::time_to_next_timer()].into_iter().flatten().min();
            match self.nap {
                Some(nap) => self.take_nap(engine, timeout.map_or(nap, |it| it.min(nap))),
                None => engine.wait(now_ms, timeout),
            }
        }
        self.core_waker.end_sleep();
        sleeps
    }

    /// Sleeps outside the socket engine. Other cores and this core's tasks end the nap early.
    fn take_nap(&self, engine: &mut Engine, duration: Duration) {
        engine.send_now();
        let mut sources = [
            PollFd::new(&*self.core_waker, PollFlags::IN),
            PollFd::new(&self.task_events, PollFlags::IN),
        ];
        // An error, such as a signal, only ends the nap early.
        let _ = poll(&mut sources, Some(&Timespec::try_from(duration).unwrap_or_default()));
        if !sources[0].revents().is_empty() {
            self.core_waker.clear_eventfd();
        }
    }

    fn now_us(&self) -> u64 {
        self.epoch.elapsed_us()
    }
}

#[cfg(test)]
mod tests;
