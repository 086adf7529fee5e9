//! Jobs: sequences of related requests to owner cores, sent one at a time.

use super::take_over::RetainedTransfer;
use crate::distro::item::RunId;
use crate::distro::link::SlotRange;
use crate::distro::{Digests, PurgeScope, Request};
use crate::key::{Core, PeerId};
use std::collections::VecDeque;

#[derive(Debug)]
pub struct Job {
    pub kind: JobKind,
    pub steps: VecDeque<(Core, Request)>,
}

#[derive(Debug)]
pub enum JobKind {
    /// Collect the changes of a core, in a loop.
    CollectChanges,
    /// Notify cores; no result is needed.
    Notify,
    /// Apply another node's message, then send the response.
    Apply { number: u64, peer: PeerId, digests: Option<Digests>, mismatched: Vec<u16> },
    /// Read a page of slots for a polling node, and send it as the response.
    Poll { number: u64, slots: SlotRange },
    /// Apply a page that this node has polled.
    ApplyPolled { peer: PeerId },
    /// Execute a call that another node has forwarded, then send the response.
    Execute { number: u64 },
    /// Send a starting node the retained publications of `source`, then continue the transfer.
    SendRetained { retained_transfer: RetainedTransfer, source: (PeerId, RunId), left_ms: u32 },
    /// Resend the slots that differ.
    Repair { feed: u32, slots: Vec<u16> },
    /// Remove a departed node's publications. `over_limit`: services over the sudden-loss limit.
    Purge { peer: PeerId, scope: PurgeScope, over_limit: u32, kept: u32 },
}
