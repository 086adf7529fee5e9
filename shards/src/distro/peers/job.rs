//! Jobs: sequences of related requests to owner cores, sent one at a time.

use super::take_over::RetainedTransfer;
use crate::distro::item::RunId;
use crate::distro::link::SlotRange;
use crate::distro::sweep::{Sweep, SweepReport};
use crate::distro::{DigestSpan, Request};
use crate::key::{Core, PeerId};
use crate::presence::Removal;
use std::collections::VecDeque;

#[derive(Debug)]
pub struct Job {
    pub kind: JobKind,
    pub steps: VecDeque<(Core, Request)>,
}

#[derive(Debug)]
pub enum JobKind {
    /// Repeatedly fetch a core's changes, to replicate them to other nodes.
    CollectChanges,
    /// Send notifications to cores, ignoring their replies.
    Notify,
    /// Apply another node's message, then send the response.
    Apply { number: u64, peer: PeerId, digests: Option<DigestSpan>, mismatched: Vec<u16> },
    /// Read a page of replication slots for a polling node, and send it as the response.
    Poll { number: u64, slots: SlotRange },
    /// Apply a page of replication slots that this node has fetched from `peer`.
    ApplyPolled { peer: PeerId },
    /// Execute a call that another node has forwarded, then send the response.
    Execute { number: u64 },
    /// Send a starting node the retained publications of the node `source`, then resume the sync.
    SendRetained { retained_transfer: RetainedTransfer, source: (PeerId, RunId) },
    /// Resend the slots whose digests differ between this node and the peer.
    Repair { feed: u32, slots: Vec<u16> },
    /// Have each core remove a departed node's publications that have expired.
    Sweep { sweep: Sweep, report: SweepReport },
    /// Remove a node's publications in some slots, or all of them.
    Purge { peer: PeerId, slots: Option<SlotRange>, removal: Removal },
}
