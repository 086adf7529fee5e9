//! Sleeping: a core sleeps in its first ring, which polls all other descriptors that can wake it.
//!
//! Large further rings cannot wake it, so that their packets do not interrupt its naps. A core that
//! needs them rarely sleeps for long, and polls them between short sleeps.
//!
//! A registered eventfd is not used, because the kernel may write it late (16 ms on Linux 6.18).

use super::Engine;
use super::op::{Op, Tag};
use super::ring::{Ring, WakeMode};
use crate::engine::EngineError;
use crate::engine::limits::{RING_POLL_IDLE_DIVISOR, RING_POLL_MS_MAX};
use io_uring::cqueue;
use io_uring::opcode::PollAdd;
use io_uring::types::Fd;
use rustix::event::epoll;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::Duration;

#[derive(Debug)]
pub(super) struct WakeSource {
    fd: OwnedFd,
    /// True while a poll request for `fd` is pending.
    armed: bool,
    /// If true, a multishot poll reports each write, so the descriptor need not be read. If false,
    /// a one-shot poll is re-armed after each event and fires while the descriptor is readable.
    is_multishot: bool,
}

impl WakeSource {
    pub fn new(fd: OwnedFd, each_write: bool) -> Self {
        Self { fd, armed: false, is_multishot: each_write }
    }
}

/// Indices of the watched descriptors; 0 is the eventfd that other cores write.
pub(super) const TASKS: usize = 1;
pub(super) const RINGS: usize = 2;

impl Engine {
    pub fn watch_executor(&mut self, descriptor: OwnedFd) -> io::Result<()> {
        self.watches[TASKS] = Some(WakeSource::new(descriptor, false));
        Ok(())
    }

    pub fn wait(&mut self, now_ms: u64, timeout: Option<Duration>) {
        self.sends.now_ms = now_ms;
        self.queue_io_requests();
        if self.sends.has_work() || self.has_sockets_awaiting_buffers() {
            return;
        }
        self.arm_wake_source_polls();
        let timeout =
            [timeout, self.next_timeout(), self.ring_poll_interval()].into_iter().flatten().min();
        let mut has_completions = false;
        let (first, others) = self.rings.split_first_mut().expect("an engine has a ring");
        for ring in others {
            ring.enter(&mut self.sends.counters);
            has_completions |= ring.has_completions();
        }
        if !has_completions {
            first.wait(timeout, &mut self.sends.counters);
        }
    }

    /// The longest sleep while a ring that cannot wake the core is in use.
    fn ring_poll_interval(&self) -> Option<Duration> {
        let is_in_use = |ring: &Ring| ring.occupied > 0 || ring.pending_accepts > 0;
        if self.further_mode != WakeMode::Direct || !self.rings[1..].iter().any(is_in_use) {
            return None;
        }

        let idle_ms = self.sends.now_ms.saturating_sub(self.further_active_ms);
        let backoff_ms = (idle_ms / RING_POLL_IDLE_DIVISOR).min(RING_POLL_MS_MAX);
        Some(self.config.batch_delay.max(Duration::from_millis(backoff_ms)))
    }

    /// Time until the next linger deadline or accept retry.
    fn next_timeout(&self) -> Option<Duration> {
        let now = self.sends.now_ms;
        let at = self.accept_retry_ms.max(self.sends.pacer.retry_ms(now).unwrap_or(0));
        let retry = (self.accepts_due && at > now).then(|| Duration::from_millis(at - now));
        [self.sends.time_to_next_close_timeout(), retry].into_iter().flatten().min()
    }

    /// Arms a poll for each wake source that has none. Busy cores must too, or tasks would starve.
    pub(super) fn arm_wake_source_polls(&mut self) {
        for (number, watch) in self.watches.iter_mut().enumerate() {
            let Some(watch) = watch.as_mut().filter(|watch| !watch.armed) else { continue };
            watch.armed = true;
            let fd = Fd(watch.fd.as_raw_fd());
            let poll = PollAdd::new(fd, libc::POLLIN as u32).multi(watch.is_multishot).build();
            // SAFETY: the request contains no pointers.
            unsafe { self.rings[0].push(poll, Tag::new(Op::Watch, number as u32, 0)) };
        }
    }

    /// Returns the index of the descriptor that is readable.
    pub(super) fn on_wake_source_ready(&mut self, tag: Tag, flags: u32) -> usize {
        let number = tag.index as usize;
        if let Some(watch) = &mut self.watches[number] {
            watch.armed = cqueue::more(flags);
        }
        number
    }

    /// Adds an io_uring to the epoll instance through which the core's first ring polls the others.
    pub(super) fn watch_ring(&mut self, ring: &Ring) -> Result<(), EngineError> {
        let failed = |source: rustix::io::Errno| EngineError::Kernel {
            what: "wait for several rings",
            source: source.into(),
        };
        if self.watches[RINGS].is_none() {
            let rings = epoll::create(epoll::CreateFlags::CLOEXEC).map_err(failed)?;
            self.watches[RINGS] = Some(WakeSource::new(rings, false));
        }
        let rings = self.watches[RINGS].as_ref().expect("made above");
        let data = epoll::EventData::new_u64(0);
        epoll::add(&rings.fd, ring.as_fd(), data, epoll::EventFlags::IN).map_err(failed)
    }
}
