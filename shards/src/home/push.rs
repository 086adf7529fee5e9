//! Pushes to clients: subscriptions with acknowledgements and retries.
//!
//! [`Subscriptions`] decides when each subscriber of a service or listener of a config is sent a
//! change. Invariants:
//!
//! * A subscription is in its topic's list and in its connection's list, and is removed before the
//!   connection is. A topic exists only while it has subscribers.
//! * Queues and timers may refer to removed or reused records; the record decides what is due.

pub mod ack;
pub mod fan_out;
pub mod id;
pub mod listen;
pub mod module;
pub mod notify;
pub mod services;
pub mod subscribe;
pub mod subscription;
pub mod trace;
pub mod watcher;
pub mod window;

use crate::budget::usage::Ledger;
use crate::containers::index::Index;
use crate::containers::slab::Slab;
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{SubscribedTopic, Subscription};
use crate::home::push::window::Window;
use std::collections::VecDeque;

/// All subscriptions of one home core to topics of one module.
pub struct Subscriptions<M: PushModule> {
    records: Slab<Subscription<M>>,
    topics: Slab<SubscribedTopic<M>>,
    /// Index of `records` by connection slot and topic.
    pairs: Index,
    /// Index of `topics` by key.
    by_key: Index,
    /// Individual subscriptions to check. May contain indexes that were removed or reused; checking
    /// them is harmless.
    ready: VecDeque<u32>,
    /// Round-robin queue of topics whose subscribers are being notified. May contain stale indexes.
    fanning: VecDeque<u32>,
    /// Queues and paces large topics, which bypass `ready` and `fanning`.
    window: Window,
    ledger: Ledger,
    filters: M::Filters,
    /// Bytes of this turn's pushes that were built for a single subscriber.
    copied_bytes: usize,
    /// Indexes of the subscriptions that are withheld for lack of permission.
    withheld: Vec<u32>,
}

/// The remaining limits of one drain.
pub(crate) struct PushBudget {
    pub left: usize,
    visits: usize,
}
