//! The messages with which a node has its cores expire the publications of a departed node.
//!
//! The caller repeats a round every [`SWEEP_INTERVAL_MS`]: it sends each core a [`Sweep`] until its
//! report has no more, and adds up the reports. A core works only if a verdict may have changed.

use crate::key::PeerId;

pub const SWEEP_INTERVAL_MS: u64 = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sweep {
    pub peer: PeerId,
    /// The real time since the peer's last message; 0 until this node serves.
    pub absent_ms: u64,
    /// [`SweepReport::left`] of the previous round.
    pub outstanding: u32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SweepReport {
    /// The core has further pages.
    pub has_more: bool,
    /// The peer's instances that are still listed.
    pub left: u32,
    /// The part of the absence that counts against the peer's clients.
    pub counted_ms: u64,
    /// Many of the peer's clients have yet to register again, and keep doing so.
    pub awaits_clients: bool,
    pub has_expired: bool,
    /// The services that keep their instances for now because of `nacre.naming.sudden-loss`.
    pub deferred_losses: u32,
    /// The services that have lost more than that limit.
    pub sudden_losses: u32,
}

impl SweepReport {
    /// Adds one core's report to that of the round.
    pub fn add(&mut self, page: Self) {
        self.left += if page.has_more { 0 } else { page.left };
        self.counted_ms = self.counted_ms.max(page.counted_ms);
        self.awaits_clients |= page.awaits_clients;
        self.has_expired |= page.has_expired;
        self.deferred_losses += page.deferred_losses;
        self.sudden_losses += page.sudden_losses;
    }
}
