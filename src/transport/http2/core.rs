//! State shared by one core's connections: limits, counters, interned headers and buffers.

use super::counters::Counters;
use super::hpack::encode::HeaderPresets;
use super::hpack::{Atoms, Head, block_cache::BlockCache, decode::DecodeBuffers};
use super::limits::{CORE_OUT_BYTES_MAX, Limits, TURN_OUT_BYTES_MAX};
use super::pending_memory::PendingMemory;
use nacre_runtime::heap;

pub struct Core {
    pub limits: Limits,
    pub counters: Counters,
    pub atoms: Atoms,
    /// The headers or trailers of the event that was last returned to the caller.
    pub head: Head,
    /// The current time in ms; only differences matter. The caller must set it before each call.
    pub now_ms: u32,
    pub(super) pending: PendingMemory,
    /// Bytes of pending output that may still be copied to send buffers. At zero, each connection
    /// gets one frame at a time.
    pub(super) copy_budget: usize,
    pub(super) block_cache: BlockCache,
    pub(super) strings: DecodeBuffers,
    pub(super) presets: HeaderPresets,
}

impl Core {
    /// `head` and `ok_trailers` are the headers and trailers of successful responses.
    pub fn new(limits: Limits, head: &[(&str, &str)], ok_trailers: &[(&str, &str)]) -> Self {
        Self {
            limits: limits.clamped(),
            counters: Counters::default(),
            atoms: Atoms::new(limits.atom_bytes_max),
            head: Head::default(),
            now_ms: 0,
            pending: PendingMemory::default(),
            copy_budget: usize::MAX,
            block_cache: BlockCache::default(),
            strings: DecodeBuffers::default(),
            presets: HeaderPresets::new(head, ok_trailers),
        }
    }

    /// Memory of the pending responses of all connections of the core. A shared body counts once.
    pub fn pending_bytes(&self) -> usize {
        self.pending.bytes()
    }

    /// Sets the total bytes in all connections' send buffers, which limits how much more pending
    /// output may be copied into them. Call it once per event-loop iteration.
    pub fn set_total_backlog(&mut self, bytes: usize) {
        // Copying output must not exhaust the memory budget, or even clients that do read would be
        // closed. Only half the free memory is used, as a growing buffer may double in size.
        let free = heap::limit().saturating_sub(heap::allocated()) / 2;
        let free = usize::try_from(free).unwrap_or(usize::MAX);
        self.copy_budget =
            CORE_OUT_BYTES_MAX.saturating_sub(bytes).min(free).min(TURN_OUT_BYTES_MAX);
    }
}
