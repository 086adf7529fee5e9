//! Simulated message queues between cores: bounded, delayed, and ordered only within each queue.

use crate::key::{Core, CoreMap};
use crate::limits::QueueLimits;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::sim::random::Random;
use std::collections::VecDeque;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShardAddr {
    /// The node index. Always 0, because each node has its own queues.
    pub node: u16,
    pub core: Core,
}

#[derive(Debug)]
pub enum CoreMessage {
    CoreRequest(CoreRequest),
    CoreReply(CoreReply),
}

impl CoreMessage {
    pub fn into_message(self, from: Core) -> Message<'static> {
        match self {
            CoreMessage::CoreRequest(core_request) => Message::CoreRequest { from, core_request },
            CoreMessage::CoreReply(core_reply) => Message::CoreReply { from, core_reply },
        }
    }

    /// Change notifications share the reply queue with responses, but have their own limit.
    fn is_change(&self) -> bool {
        matches!(self, CoreMessage::CoreReply(core_reply) if !core_reply.is_response())
    }
}

/// Two queues for each ordered pair of shards: one for requests, one for responses and changes.
#[derive(Debug)]
pub struct SimulatedQueues {
    limits: QueueLimits,
    cores: usize,
    /// The queues, grouped by destination and then by source; two for each source.
    queues: Vec<DelayQueue>,
    pub messages_sent: u64,
}

#[derive(Debug, Default)]
struct DelayQueue {
    messages: VecDeque<(u64, CoreMessage)>,
    changes: usize,
    last_ms: u64,
}

impl SimulatedQueues {
    pub fn new(map: CoreMap, limits: Option<QueueLimits>) -> Self {
        let limits = limits.unwrap_or(QueueLimits::for_cores(usize::from(map.cores)));
        let cores = usize::from(map.cores);
        let queues = (0..cores * cores * 2).map(|_| DelayQueue::default()).collect();
        Self { limits, cores, queues, messages_sent: 0 }
    }

    fn shard_index(&self, addr: ShardAddr) -> usize {
        usize::from(addr.node) * self.cores + usize::from(addr.core.0)
    }

    fn queues_to(&self, addr: ShardAddr) -> &[DelayQueue] {
        &self.queues[self.shard_index(addr) * self.cores * 2..][..self.cores * 2]
    }

    fn queue_index(&self, from: ShardAddr, to: ShardAddr, requests: bool) -> usize {
        (self.shard_index(to) * self.cores + self.shard_index(from)) * 2 + usize::from(requests)
    }

    /// Sends a message and returns its arrival time. Fails on overflow, which senders must avoid.
    pub fn send(
        &mut self,
        from: ShardAddr,
        to: ShardAddr,
        message: CoreMessage,
        arrives_ms: u64,
    ) -> Result<u64, String> {
        let requests = matches!(message, CoreMessage::CoreRequest(_));
        let capacity =
            if requests { self.limits.request_capacity() } else { self.limits.reply_capacity() };
        let at = self.queue_index(from, to, requests);
        let queue = &mut self.queues[at];
        queue.changes += usize::from(message.is_change());
        if queue.messages.len() >= capacity || queue.changes > self.limits.changes_max {
            return Err(format!("the lane from {from:?} to {to:?} overflows with {message:?}"));
        }
        self.messages_sent += 1;
        queue.last_ms = queue.last_ms.max(arrives_ms);
        queue.messages.push_back((queue.last_ms, message));
        Ok(queue.last_ms)
    }

    /// How many change messages still fit into the queue from `from` to `to`.
    pub fn change_capacity(&self, from: ShardAddr, to: ShardAddr) -> usize {
        self.limits.changes_max - self.queues[self.queue_index(from, to, false)].changes
    }

    /// Takes an arrived message from a randomly chosen queue to `to`.
    pub fn receive_random(
        &mut self,
        to: ShardAddr,
        now_ms: u64,
        random: &mut Random,
    ) -> Option<(ShardAddr, CoreMessage)> {
        let arrived =
            |queue: &DelayQueue| queue.messages.front().is_some_and(|message| message.0 <= now_ms);
        let count = self.queues_to(to).iter().filter(|queue| arrived(queue)).count();
        if count == 0 {
            return None;
        }
        let chosen = random.below(count as u64) as usize;
        let mut queues = self.queues_to(to).iter().enumerate().filter(|(_, queue)| arrived(queue));
        let (at, _) = queues.nth(chosen)?;
        let start = self.shard_index(to) * self.cores * 2;
        let queue = &mut self.queues[start + at];
        let (_, message) = queue.messages.pop_front()?;
        queue.changes -= usize::from(message.is_change());
        Some((ShardAddr { node: to.node, core: Core((at / 2) as u16) }, message))
    }

    pub fn next_arrival_ms(&self, to: ShardAddr) -> Option<u64> {
        let first = |queue: &DelayQueue| queue.messages.front().map(|message| message.0);
        self.queues_to(to).iter().filter_map(first).min()
    }

    pub fn in_flight(&self) -> usize {
        self.queues.iter().map(|queue| queue.messages.len()).sum()
    }
}
