//! The socket engine on io_uring: sockets in the ring's table, multishot receives, one pending send
//! per socket.
//!
//! An idle connection has no file descriptor in the process and no buffer. Memory that the kernel
//! may read or write is not freed or moved before the completion. A slot is closed only when its
//! receive and its send have completed, so a completion of an old connection cannot reach a new
//! one. Tags carry the generation as a second safeguard.

mod accept;
mod buffers;
mod close;
mod op;
mod recv;
mod ring;
mod send;
mod wait;

use super::limits::{COMPLETION_BATCH, REJECT_SLOTS, RING_SLOTS_MAX, RINGS_MAX, SMALL_RING_SLOTS};
use super::{EngineConfig, EngineError, Handler, SendQueues, Socket, TurnProgress, listen, sys};
use op::{Op, Tag};
use ring::{Pass, Ring, WakeMode};
use rustix::process::Resource;
use std::marker::PhantomData;
use std::mem::{ManuallyDrop, MaybeUninit};
use std::os::fd::AsFd;
use wait::WakeSource;

pub(super) struct Engine {
    /// Declared first, so that the rings are dropped before the send buffers that they read.
    rings: Vec<Ring>,
    pub sends: ManuallyDrop<SendQueues>,
    pub listeners: Vec<listen::Listener>,
    config: EngineConfig,
    /// The non-socket descriptors that can wake the core; see the `wait` module.
    watches: [Option<WakeSource>; 3],
    ring_slots: u32,
    rings_max: usize,
    /// The mode of all rings but the first.
    further_mode: WakeMode,
    /// When one of those rings last had a completion, in milliseconds.
    further_active_ms: u64,
    /// The ring that the next event loop iteration polls first.
    first_ring: usize,
    /// True if accept requests may have to be submitted, or moved to another ring.
    accepts_due: bool,
    /// No new accept request is submitted before this time, in milliseconds.
    accept_retry_ms: u64,
    /// SINGLE_ISSUER rings belong to the thread that created them.
    _not_send: PhantomData<*mut ()>,
}

impl Engine {
    /// Creates the first ring. `core_waker` is an eventfd that wakes the core; it need not be read.
    pub fn new(config: &EngineConfig, core_waker: impl AsFd) -> Result<Self, EngineError> {
        let files = sys::soft_limit(Resource::Nofile);
        let slots_max = config.ring_slots.unwrap_or(RING_SLOTS_MAX).min(RING_SLOTS_MAX);
        let needed = config.connections_max.saturating_add(REJECT_SLOTS);
        let ring_slots = slots_max.min(needed).min(u32::try_from(files).unwrap_or(u32::MAX));
        if ring_slots <= REJECT_SLOTS {
            return Err(EngineError::Files { limit: files });
        }
        let usable = ring_slots - REJECT_SLOTS;
        let core_waker = core_waker.as_fd().try_clone_to_owned().map_err(|source| {
            EngineError::Kernel { what: "duplicate the wake-up descriptor", source }
        })?;
        let is_polled = ring_slots > SMALL_RING_SLOTS && !config.batch_delay.is_zero();
        let mut engine = Self {
            rings: Vec::new(),
            sends: ManuallyDrop::new(SendQueues::new(config.backlog_bytes_max)),
            listeners: Vec::new(),
            config: config.clone(),
            watches: [Some(WakeSource::new(core_waker, true)), None, None],
            ring_slots,
            rings_max: (config.connections_max.div_ceil(usable) as usize).clamp(1, RINGS_MAX),
            further_mode: if is_polled { WakeMode::Direct } else { WakeMode::ByDescriptor },
            further_active_ms: 0,
            first_ring: 0,
            accepts_due: false,
            accept_retry_ms: 0,
            _not_send: PhantomData,
        };
        engine.add_ring()?;
        Ok(engine)
    }

    pub fn open_ports(&mut self) -> Result<(), EngineError> {
        for listener in &self.listeners {
            listener.start_listening()?;
        }
        self.accepts_due = true;
        Ok(())
    }

    pub fn run_turn(&mut self, now_ms: u64, handler: &mut impl Handler) -> TurnProgress {
        self.sends.now_ms = now_ms;
        self.sends.notify_closed(handler);
        self.queue_io_requests();
        self.arm_wake_source_polls();
        let mut progress = TurnProgress::default();
        for offset in 0..self.rings.len() {
            let ring = (self.first_ring + offset) % self.rings.len();
            // Each `enter` runs only part of the kernel's deferred work. Its "more work" flag can
            // be stale, so a call without completions also ends the loop.
            let has_more = loop {
                let before = progress.events;
                self.rings[ring].fetch_if_empty(&mut self.sends.counters);
                self.reap(ring, &mut progress, handler);
                if !self.rings[ring].may_have_completions() {
                    break false;
                }
                if progress.is_budget_spent(handler) {
                    break true;
                }
                if progress.events == before {
                    break false;
                }
            };
            progress.has_more |= has_more;
            match has_more {
                true => self.rings[ring].mark_pass_end(),
                false => self.rings[ring].pass = Pass::Complete,
            }
        }
        self.first_ring = (self.first_ring + 1) % self.rings.len();

        if self.has_sockets_awaiting_buffers() {
            progress.has_more = true;
        } else if self.rings.iter().all(|ring| ring.pass == Pass::Complete) {
            self.rings.iter_mut().for_each(|ring| ring.pass = Pass::Started);
            progress.has_completed_pass = true;
        }
        progress
    }

    pub fn send_now(&mut self) {
        self.send_dirty();
        for ring in &mut self.rings {
            ring.submit(&mut self.sends.counters);
        }
    }

    fn add_ring(&mut self) -> Result<(), EngineError> {
        let mode = if self.rings.is_empty() { WakeMode::Direct } else { self.further_mode };
        let ring = Ring::new(
            self.ring_slots,
            self.config.receive_buffers,
            self.config.receive_buffer_bytes,
            mode,
        )?;
        if mode == WakeMode::ByDescriptor {
            self.watch_ring(&ring)?;
        }
        self.rings.push(ring);
        Ok(())
    }

    fn queue_io_requests(&mut self) {
        self.sends.reset_timed_out_closes();
        self.send_dirty();
        self.flush_quick_acks();
        self.resume_receives();
        self.advance_closing_sockets();
        if self.accepts_due {
            self.arm_accepts();
        }
    }

    fn reap(&mut self, ring: usize, progress: &mut TurnProgress, handler: &mut impl Handler) {
        let mut batch = [const { MaybeUninit::uninit() }; COMPLETION_BATCH];
        while !progress.is_budget_spent(handler) {
            let completions = self.rings[ring].reap(&mut batch);
            if completions.is_empty() {
                return;
            }
            if ring > 0 {
                self.further_active_ms = self.sends.now_ms;
            }
            progress.events += completions.len();
            self.sends.counters.completions += completions.len() as u64;
            for completion in completions {
                let tag = Tag::unpack(completion.user_data());
                let (result, flags) = (completion.result(), completion.flags());
                match tag.op {
                    Op::Receive => self.on_receive(ring, tag, result, flags, handler),
                    Op::Send => self.on_send(ring, tag, result, handler),
                    Op::Accept => self.on_accept(ring, tag, result, handler),
                    Op::Close => self.on_socket_closed(ring, tag),
                    Op::Install => self.on_descriptor_installed(ring, tag, result),
                    Op::Cancel => self.on_cancel_failed(ring, tag),
                    Op::Watch => {
                        progress.has_task_events |=
                            self.on_wake_source_ready(tag, flags) == wait::TASKS
                    }
                    Op::Option => self.sends.counters.quick_acks_failed += 1,
                    Op::PassEnd if self.rings[ring].pass == Pass::Marked => {
                        self.rings[ring].pass = Pass::Complete
                    }
                    Op::PassEnd | Op::Ignored => {}
                }
            }
            self.rings[ring].buffers.publish();
            self.sends.notify_closed(handler);
        }
    }

    fn socket_for_tag(&self, ring: usize, tag: Tag) -> Socket {
        Socket { slot: ring as u32 * self.ring_slots + tag.index, generation: tag.generation }
    }

    fn ring_and_local_slot(&self, socket: Socket) -> (usize, u32) {
        ((socket.slot / self.ring_slots) as usize, socket.slot % self.ring_slots)
    }
}

#[cfg(test)]
impl Engine {
    /// Treats small rings like large ones.
    pub fn poll_further_rings(&mut self, batch_delay: std::time::Duration) {
        self.further_mode = WakeMode::Direct;
        self.config.batch_delay = batch_delay;
    }

    pub fn ring_count(&self) -> usize {
        self.rings.len()
    }

    pub fn occupied_slots(&self) -> usize {
        self.rings.iter().map(|ring| ring.occupied as usize).sum()
    }

    #[cfg(test)]
    pub fn is_accepting(&self) -> bool {
        self.rings.iter().any(|ring| ring.pending_accepts > 0)
    }

    pub fn requests_in_flight(&self) -> usize {
        self.rings.iter().map(Ring::in_flight_count).sum()
    }

    pub fn cancel_requests_and_wait(&mut self) -> bool {
        self.rings.iter_mut().all(Ring::quiesce)
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        let mut is_quiesced = true;
        for ring in &mut self.rings {
            is_quiesced &= ring.quiesce();
        }
        if is_quiesced {
            // SAFETY: dropped only here, and only when no request refers to the send buffers.
            unsafe { ManuallyDrop::drop(&mut self.sends) };
        }
    }
}
