//! What the connections of one core share: limits, counters, header fields, buffers.

use super::counters::Counters;
use super::hpack::encode::Presets;
use super::hpack::{Atoms, Head, decode::Strings, repeat::Repeat};
use super::limits::Limits;

/// What the connections of one core share.
pub struct Core {
    /// Limits.
    pub limits: Limits,
    /// Counters.
    pub counters: Counters,
    /// Interned header fields.
    pub atoms: Atoms,
    /// The head or trailers of the last returned event.
    pub head: Head,
    /// The current time in milliseconds of the caller's clock; only differences matter. Set it
    /// before each call.
    pub now_ms: u32,
    /// Response bytes that wait, on all connections.
    pub(super) held_bytes: usize,
    pub(super) repeat: Repeat,
    pub(super) strings: Strings,
    pub(super) presets: Presets,
}

impl Core {
    /// `head` and `done` are the header fields and the trailers of successful answers.
    pub fn new(limits: Limits, head: &[(&str, &str)], done: &[(&str, &str)]) -> Self {
        Self {
            limits: limits.within_bounds(),
            counters: Counters::default(),
            atoms: Atoms::new(limits.atom_bytes_max),
            head: Head::default(),
            now_ms: 0,
            held_bytes: 0,
            repeat: Repeat::default(),
            strings: Strings::default(),
            presets: Presets::new(head, done),
        }
    }
    /// Response bytes that wait, on all connections of the core.
    pub fn held_bytes(&self) -> usize {
        self.held_bytes
    }
}
