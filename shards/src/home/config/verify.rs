//! Prevents a lagging node from rolling clients back to older content.
//!
//! A client whose copy of a config differs from this node's may be behind or ahead; an MD5 does not
//! show which. The copy is *unverified*, and the client is not notified, until a verification round
//! that began after its request confirms that this node is current. A client without a copy needs
//! no verification.
//!
//! Each core has at most one round in flight. A round normally takes a few milliseconds, so
//! responses wait for it. If it fails or is late, they are sent without the unverified configs, and
//! rounds are repeated until one succeeds.

mod rounds;

use crate::key::ConfigKey;
use crate::message::waiter::Waiter;
use nacre_proto::config::ListenContext;
use std::collections::{BTreeSet, VecDeque};

/// The index of a listener, poll or watch whose client may have newer configs than this node. A
/// stale index is harmless: each record tracks its unverified configs, and is requeued on reuse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UnverifiedWatcher {
    Listener(u32),
    Poll(u32),
    /// The fuzzy watches of the connection that occupies this slot.
    Watches(u32),
}

/// A listen entry whose MD5 differs from this node's, plus its key if the node may be lagging.
pub(crate) type Md5Mismatch<'r> = (&'r ListenContext<'r>, Option<ConfigKey>);

#[derive(Debug)]
struct DeferredResponse {
    waiter: Waiter,
    tag: Option<Box<str>>,
    round: u64,
    differences: Vec<(ListenContext<'static>, Option<ConfigKey>)>,
}

#[derive(Debug, Default)]
pub(crate) struct FreshnessVerifier {
    /// The listeners, polls and watches queued after the latest verification round began.
    next_round: BTreeSet<UnverifiedWatcher>,
    /// The listeners, polls and watches that the latest verification round covers.
    in_round: BTreeSet<UnverifiedWatcher>,
    /// Verified listeners, polls and watches whose clients have not been notified yet.
    verified: BTreeSet<UnverifiedWatcher>,
    /// The keys of the configs that the next and the latest verification round cover. A set that
    /// exceeds [`crate::limits::CONFIGS_PER_ROUND_MAX`] stops growing and means "all configs".
    next_keys: BTreeSet<ConfigKey>,
    round_keys: BTreeSet<ConfigKey>,
    responses: VecDeque<DeferredResponse>,
    /// The total number of listen entries in `responses`.
    deferred_contexts: usize,
    started_round: u64,
    confirmed_round: u64,
    is_in_flight: bool,
    /// Whether the latest verification round began over [`crate::limits::VERIFY_WAIT_MS`] ago.
    is_overdue: bool,
    /// Whether a verification round has failed or timed out, and none has succeeded since.
    is_stalled: bool,
}

impl FreshnessVerifier {
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_stalled
    }

    pub(crate) fn has_work(&self) -> bool {
        self.is_round_due() || self.is_response_due() || !self.verified.is_empty()
    }

    fn is_round_due(&self) -> bool {
        !self.is_in_flight
            && if self.is_stalled { self.is_overdue } else { !self.next_round.is_empty() }
    }

    fn is_response_due(&self) -> bool {
        self.responses.front().is_some_and(|it| self.is_stalled || it.round <= self.confirmed_round)
    }
}

#[cfg(test)]
mod tests;
