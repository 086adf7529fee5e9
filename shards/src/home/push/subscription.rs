//! The subscriptions of this core's connections, grouped by topic (a service or a config).

use crate::budget::usage::{Amount, Ledger};
use crate::containers::index::RecordIndex;
use crate::containers::slab::{END, Slab};
use crate::home::conns::connection::Connection;
use crate::home::conns::connection::SubscriptionList;
use crate::home::push::Subscriptions;
use crate::home::push::module::PushModule;
use crate::home::push::window::{PacedPush, PushWindow};
use crate::wheel::{NO_TICK, Tick};
use ahash::RandomState;
use std::collections::VecDeque;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The subscribe request has not been responded to yet, so nothing is pushed.
    Requested,
    Idle,
    /// Waiting for a push's ack or, if a newer state is pending, for the coalescing timeout.
    InFlight,
    /// Waiting to send a delayed push: a retry, or the first push.
    Delayed,
    /// The user lost the permission ([`crate::home::conns::users`]); nothing is pushed.
    Withheld,
}

pub struct Subscription<M: PushModule> {
    /// The latest revision sent to the client, in a response or a push.
    pub revision: u64,
    /// Slot of the connection.
    pub conn: u32,
    pub topic: u32,
    /// Index in the topic's list of subscribers.
    position: u32,
    /// Previous and next subscription of the same connection.
    previous: u32,
    pub next: u32,
    /// Low bits of the last push's request number; 0 before the first push.
    pub number: u32,
    /// Tick of the subscription's current entry in the timer wheel.
    pub timer: Tick,
    /// When `stage` times out; wraps around. In the `Requested` stage, holds the stream ID instead.
    pub deadline: u32,
    pub client: M::Client,
    pub stage: Stage,
    /// Whether to push even without a newer state, as for the first push or after a failed one.
    pub must_push: bool,
    /// Whether a newer state waits to be pushed until the previous push is acknowledged.
    pub held_back: bool,
    /// Bit set of [`QUEUED`] and the flags after it.
    pub flags: u8,
}

/// Flag: the subscription is queued in `Subscriptions::ready` or in the push window.
pub const QUEUED: u8 = 1;

/// Flag: the last push reached the socket, as the connection has since recovered from congestion.
pub const WRITTEN: u8 = 2;

/// Flag that suspends pushes, because the client's config may be newer than this node's
/// ([`crate::home::config::verify`]).
pub const UNVERIFIED: u8 = 4;

/// Flag: the connection has deregistered an instance of this service.
pub const FORMER_PROVIDER: u8 = 8;

/// Flag: the unacknowledged push carries a change, i.e. is neither the first push nor a repeat.
pub const CARRIES_CHANGE: u8 = 0x80;

impl<M: PushModule> Subscription<M> {
    pub fn advance_to(&mut self, revision: u64) {
        if self.revision < revision {
            self.flags |= CARRIES_CHANGE;
        }
        self.revision = revision;
    }

    fn index_key(&self) -> (u32, u32) {
        (self.conn, self.topic)
    }
}

/// A service or config with subscribers on this core.
pub struct SubscribedTopic<M: PushModule> {
    pub key: M::Name,
    pub hash: u64,
    /// Revision of the topic's latest known state; 0 until a state arrives.
    pub revision: u64,
    pub subscribers: Vec<u32>,
    pub fan: FanOutState,
    /// Subscribers below this index have not been visited by the running fan-out.
    pub cursor: u32,
    /// The payload size if the push window throttles this topic, otherwise 0.
    pub paced_bytes: u32,
    pub state: M::State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FanOutState {
    Idle,
    /// The fan-out waits for the configured push delay, or for the delay used in a reconnect storm.
    Delayed,
    /// Subscribers are being notified. The topic is in the fan-out queue or the push window's
    /// queue.
    Running,
    /// A fan-out is running, and another must follow because the topic changed meanwhile.
    Again,
}

impl<M: PushModule> Subscriptions<M> {
    pub fn new(hasher: RandomState, filters: M::Filters, window: PushWindow) -> Self {
        Self {
            records: Slab::default(),
            topics: Slab::default(),
            by_pair: RecordIndex::new(hasher.clone()),
            by_key: RecordIndex::new(hasher),
            ready: VecDeque::new(),
            fan_out_queue: VecDeque::new(),
            window,
            ledger: Ledger::default(),
            filters,
            copied_bytes: 0,
            withheld: Vec::new(),
        }
    }

    pub fn records(&self) -> &Slab<Subscription<M>> {
        &self.records
    }

    pub fn topics(&self) -> &Slab<SubscribedTopic<M>> {
        &self.topics
    }

    /// The services that a connection subscribes to, or the configs that it listens to.
    pub(crate) fn watched_keys<'a>(
        &'a self,
        connection: &Connection,
    ) -> impl Iterator<Item = &'a M::Name> + use<'a, M> {
        let first = self.records.get(M::subscription_list(connection).first);
        std::iter::successors(first, move |record| self.records.get(record.next))
            .map(move |record| &self.topics[record.topic].key)
    }

    pub fn filters(&self) -> &M::Filters {
        &self.filters
    }

    pub fn window(&self) -> &PushWindow {
        &self.window
    }

    pub fn ledger_mut(&mut self) -> &mut Ledger {
        &mut self.ledger
    }

    /// The number of queued subscriptions and topics, excluding those that the push window paces.
    pub fn queue_len(&self) -> usize {
        self.ready.len() + self.fan_out_queue.len()
    }

    #[cfg(test)]
    pub fn record_mut(&mut self, index: u32) -> &mut Subscription<M> {
        &mut self.records[index]
    }

    pub fn has_work(&self) -> bool {
        !self.ready.is_empty() || !self.fan_out_queue.is_empty() || self.window.has_sendable_push()
    }

    pub fn discard_queued_pushes(&mut self) {
        self.ready = VecDeque::new();
        self.fan_out_queue = VecDeque::new();
        self.window.clear();
    }

    pub fn find_topic(&self, key: &M::Name) -> Option<u32> {
        self.by_key.find(key, |at| self.topics[at].key == *key)
    }

    pub fn topic_of(&self, index: u32) -> &SubscribedTopic<M> {
        &self.topics[self.records[index].topic]
    }

    /// Clears [`CARRIES_CHANGE`]. If it was set, returns the topic's hash and the pushed revision.
    pub fn take_acked_change(&mut self, index: u32) -> Option<(u64, u64)> {
        let subscription = &mut self.records[index];
        let carries_change = subscription.flags & CARRIES_CHANGE != 0;
        subscription.flags &= !CARRIES_CHANGE;
        carries_change.then(|| (self.topics[subscription.topic].hash, subscription.revision))
    }

    pub fn find(&self, slot: u32, key: &M::Name) -> Option<u32> {
        let pair = (slot, self.find_topic(key)?);
        self.by_pair.find(&pair, |at| self.records[at].index_key() == pair)
    }

    fn topic_or_insert(&mut self, key: &M::Name) -> u32 {
        if let Some(topic) = self.find_topic(key) {
            return topic;
        }
        let topic = self.topics.insert(SubscribedTopic {
            key: key.clone(),
            hash: self.by_key.hasher().hash_one(key),
            revision: 0,
            subscribers: Vec::new(),
            fan: FanOutState::Idle,
            cursor: 0,
            paced_bytes: 0,
            state: M::State::default(),
        });
        self.by_key.insert(key, topic);
        topic
    }

    /// Adds a subscription in the `Requested` stage to its connection's list. Returns its index.
    pub fn add(
        &mut self,
        slot: u32,
        list: &mut SubscriptionList,
        key: &M::Name,
        client: M::Client,
    ) -> u32 {
        self.ledger.add(M::namespace(key), Amount::from_watches(1));
        let topic = self.topic_or_insert(key);
        let subscribers = &mut self.topics[topic].subscribers;
        let index = self.records.insert(Subscription {
            revision: 0,
            conn: slot,
            topic,
            position: subscribers.len() as u32,
            previous: END,
            next: list.first,
            number: 0,
            timer: NO_TICK,
            deadline: 0,
            client,
            stage: Stage::Requested,
            must_push: false,
            held_back: false,
            flags: 0,
        });
        subscribers.push(index);
        self.by_pair.insert(&(slot, topic), index);
        if let Some(next) = self.records.get_mut(list.first) {
            next.previous = index;
        }
        list.first = index;
        list.count += 1;
        index
    }

    /// Unlinks a subscription. Returns its client state, and the topic's key if it is now unused.
    pub fn remove(
        &mut self,
        index: u32,
        list: &mut SubscriptionList,
    ) -> (M::Client, Option<M::Name>) {
        let removed = self.records.remove(index).expect("its holder knows it exists");
        self.by_pair.remove(&removed.index_key(), index);
        if let Some(previous) = self.records.get_mut(removed.previous) {
            previous.next = removed.next;
        }
        if let Some(next) = self.records.get_mut(removed.next) {
            next.previous = removed.previous;
        }
        if list.first == index {
            list.first = removed.next;
        }
        list.count -= 1;
        let topic = &mut self.topics[removed.topic];
        self.ledger.add(M::namespace(&topic.key), Amount::from_watches(-1));
        topic.subscribers.swap_remove(removed.position as usize);
        if let Some(moved) = topic.subscribers.get(removed.position as usize) {
            self.records[*moved].position = removed.position;
        }
        if !topic.subscribers.is_empty() {
            return (removed.client, None);
        }
        let topic = self.topics.remove(removed.topic).expect("looked at above");
        self.by_key.remove(&topic.key, removed.topic);
        (removed.client, Some(topic.key))
    }

    pub fn is_paced(&self, index: u32) -> bool {
        self.topic_of(index).paced_bytes > 0
    }

    pub fn queue_push_check(&mut self, index: u32) {
        let subscription = &mut self.records[index];
        if subscription.flags & QUEUED == 0 {
            subscription.flags |= QUEUED;
            self.ready.push_back(index);
        }
    }

    /// Queues the next batch of a topic's fan-out to its subscribers.
    pub fn queue_topic(&mut self, topic: u32) {
        match self.topics[topic].paced_bytes {
            0 => self.fan_out_queue.push_back(topic),
            _ => self.window.enqueue(PacedPush::Topic(topic)),
        }
    }

    /// Queues a subscription of a large topic in the push window. If the topic's fan-out is
    /// running, the subscription joins that instead, so that it does not overtake staler
    /// subscribers.
    pub fn queue_paced(&mut self, index: u32) {
        let subscription = &mut self.records[index];
        let topic = &mut self.topics[subscription.topic];
        if matches!(topic.fan, FanOutState::Running | FanOutState::Again) {
            topic.fan = FanOutState::Again;
            subscription.flags &= !QUEUED;
        } else {
            self.window.enqueue(PacedPush::Subscription(index));
        }
    }
}
