//! Pushes to clients: subscriptions with acknowledgements and retries.
//!
//! [`Subscriptions`] decides when each subscriber of a service or listener of a config is sent a
//! change. Invariants:
//!
//! - A subscription is in its topic's list and in its connection's list, and is removed before the
//!   connection is. A topic exists only while it has subscribers.
//! - Queue entries and timers may be stale, so what is due is always read from the record itself.

pub mod ack;
pub mod fan_out;
pub mod id;
pub mod listen;
mod merge;
pub mod module;
pub mod notify;
pub mod services;
pub mod subscribe;
pub mod subscription;
pub mod trace;
pub mod watcher;
pub mod window;

use crate::budget::usage::Ledger;
use crate::containers::index::RecordIndex;
use crate::containers::slab::Slab;
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{SubscribedTopic, Subscription};
use crate::home::push::window::PushWindow;
use std::collections::VecDeque;

/// This core's subscriptions to the topics (services or configs) of one module.
pub struct Subscriptions<M: PushModule> {
    records: Slab<Subscription<M>>,
    topics: Slab<SubscribedTopic<M>>,
    by_pair: RecordIndex,
    by_key: RecordIndex,
    /// Subscriptions to check for a due push. May contain stale indexes, which are harmless.
    ready: VecDeque<u32>,
    /// Round-robin queue of topics whose subscribers are being notified. May contain stale indexes.
    fan_out_queue: VecDeque<u32>,
    /// Queues and paces topics with large payloads, which bypass `ready` and `fan_out_queue`.
    window: PushWindow,
    ledger: Ledger,
    filters: M::Filters,
    /// Bytes of push bodies built for a single subscriber in this event-loop iteration.
    copied_bytes: usize,
    /// Indexes of the subscriptions that get no pushes because their user lacks permission.
    withheld: Vec<u32>,
}

/// The number of pushes (`left`) and subscriber checks (`visits`) left in this iteration.
pub(crate) struct PushBudget {
    pub left: usize,
    visits: usize,
}
