//! Prevents a lagging node from rolling clients back to older content.
//!
//! A client whose copy differs from the tables is either behind this node or ahead of it, and an
//! MD5 does not say which. Its copy is *unverified*, and it is not notified, until a round that
//! began after its request has confirmed that the tables are current. A client without a copy
//! cannot move back and needs no round.
//!
//! Each core has at most one round in flight. A round normally takes a few milliseconds, so
//! responses wait for it. If it fails or is late, they are sent without the unverified configs, and
//! rounds are repeated until one succeeds.

mod rounds;

use crate::key::ConfigKey;
use crate::message::waiter::Waiter;
use nacre_proto::config::ListenContext;
use std::collections::{BTreeSet, VecDeque};

/// A listener, poll or watch with unverified copies. A stale index is harmless: the record itself
/// stores which copies are unverified, and a reused record is queued again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Unverified {
    Listener(u32),
    Poll(u32),
    /// The fuzzy watches of the connection in this slot.
    Watches(u32),
}

/// A context of a listen request that differs from the tables, with its key if it is unverified.
pub(crate) type Difference<'r> = (&'r ListenContext<'r>, Option<ConfigKey>);

/// A response to a listen request that waits for a round.
#[derive(Debug)]
struct DeferredResponse {
    waiter: Waiter,
    tag: Option<Box<str>>,
    round: u64,
    differences: Vec<(ListenContext<'static>, Option<ConfigKey>)>,
}

/// The verification rounds of one core, and the records and responses that wait for them.
#[derive(Debug, Default)]
pub(crate) struct Verifier {
    /// Records queued after the latest round began.
    next: BTreeSet<Unverified>,
    /// Records that the latest round covers.
    covered: BTreeSet<Unverified>,
    /// Records that a confirmed round covered, and that have not been released yet.
    verified: BTreeSet<Unverified>,
    /// The configs of the records in `next`, and of those in `covered`. A set that exceeds
    /// [`crate::limits::CONFIGS_PER_ROUND_MAX`] stops growing and stands for all configs.
    next_keys: BTreeSet<ConfigKey>,
    covered_keys: BTreeSet<ConfigKey>,
    responses: VecDeque<DeferredResponse>,
    /// The number of contexts in `responses`.
    contexts: usize,
    /// The numbers of the latest round, and of the latest confirmed one.
    started: u64,
    confirmed: u64,
    is_in_flight: bool,
    /// The latest round began more than [`crate::limits::VERIFY_WAIT_MS`] ago.
    is_overdue: bool,
    /// A round has failed or was late, and none was confirmed since.
    is_stalled: bool,
}

impl Verifier {
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_stalled
    }

    pub(crate) fn has_work(&self) -> bool {
        self.is_round_due() || self.is_response_due() || !self.verified.is_empty()
    }

    fn is_round_due(&self) -> bool {
        !self.is_in_flight && if self.is_stalled { self.is_overdue } else { !self.next.is_empty() }
    }

    fn is_response_due(&self) -> bool {
        self.responses.front().is_some_and(|it| self.is_stalled || it.round <= self.confirmed)
    }
}

#[cfg(test)]
mod tests;
