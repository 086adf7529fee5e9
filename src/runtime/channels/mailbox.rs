//! One core's end of the inter-core channels: its inbox, and its channels to every other core.

use super::capacity::{self, SendWindow};
use super::wake::CoreWaker;
use crossbeam::queue::SegQueue;
use nacre_types::Core;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChannelSizes {
    pub requests_max: usize,
    pub replies_max: usize,
}

#[derive(Debug, PartialEq, Eq)]
pub enum MeshMessage<A, T> {
    /// A request. Senders limit how many are outstanding, so a queued one is never dropped.
    CoreRequest(A),
    /// A reply or a change notification. Always delivered, because its capacity was reserved.
    CoreReply(T),
}

struct Inbox<A, T> {
    /// The messages from all senders. Each sender's channel capacity bounds the queue's length.
    queue: SegQueue<(Core, MeshMessage<A, T>)>,
    /// Counts of consumed messages, indexed by sending core.
    received: Box<[ReceivedCounts]>,
    core_waker: Arc<CoreWaker>,
}

#[derive(Default)]
struct ReceivedCounts {
    requests: AtomicU32,
    replies: AtomicU32,
}

#[derive(Clone, Default)]
struct OutboundChannels {
    requests: SendWindow,
    replies: SendWindow,
    needs_wake: bool,
    needs_report: bool,
}

/// One core's endpoint of the channels between cores. Used only on that core's thread.
pub struct Port<A, T> {
    core: Core,
    sizes: ChannelSizes,
    inboxes: Arc<[Inbox<A, T>]>,
    /// Indexed by core. This core's entry is unused, because a core calls its own shard directly.
    peers: Vec<OutboundChannels>,
    /// Cores that were sent messages since they were last woken.
    to_wake: Vec<Core>,
    /// Cores for which free reply-channel capacity is reported, until that channel is empty again.
    to_report: Vec<Core>,
}

/// The ports of all cores, in order. `core_wakers[i]` wakes core `i`.
pub fn create_ports<A, T>(core_wakers: &[Arc<CoreWaker>], sizes: ChannelSizes) -> Vec<Port<A, T>> {
    let cores = core_wakers.len();
    assert!(cores > 0 && cores <= usize::from(u16::MAX));
    let inbox = |core_waker: &Arc<CoreWaker>| Inbox {
        queue: SegQueue::new(),
        received: (0..cores).map(|_| ReceivedCounts::default()).collect(),
        core_waker: core_waker.clone(),
    };
    let inboxes: Arc<[_]> = core_wakers.iter().map(inbox).collect();
    let all = || (0..cores as u16).map(Core);
    let port = |core| Port {
        core,
        sizes,
        inboxes: inboxes.clone(),
        peers: vec![OutboundChannels { needs_report: true, ..OutboundChannels::default() }; cores],
        to_wake: Vec::new(),
        to_report: all().filter(|other| *other != core).collect(),
    };
    all().map(port).collect()
}

impl<A, T> Port<A, T> {
    pub fn core(&self) -> Core {
        self.core
    }

    pub fn core_count(&self) -> usize {
        self.peers.len()
    }

    pub fn core_waker(&self) -> &Arc<CoreWaker> {
        &self.inbox().core_waker
    }

    /// Sends a request; returns it if the channel is full. Panics if `to` is this core or does not
    /// exist. Call [`Self::wake_receivers`] afterwards, once for all messages.
    pub fn send_request(&mut self, to: Core, core_request: A) -> Result<(), A> {
        let capacity = self.sizes.requests_max;
        let (peer, received) = self.channel_counters(to);
        if !peer.requests.reserve(capacity, &received.requests) {
            return Err(core_request);
        }
        self.enqueue(to, MeshMessage::CoreRequest(core_request));
        Ok(())
    }

    pub fn send_reply(&mut self, to: Core, core_reply: T) -> Result<(), T> {
        let capacity = self.sizes.replies_max;
        let (peer, received) = self.channel_counters(to);
        if !peer.replies.reserve(capacity, &received.replies) {
            return Err(core_reply);
        }
        if !std::mem::replace(&mut peer.needs_report, true) {
            self.to_report.push(to);
        }
        self.enqueue(to, MeshMessage::CoreReply(core_reply));
        Ok(())
    }

    fn enqueue(&mut self, to: Core, message: MeshMessage<A, T>) {
        self.inboxes[usize::from(to.0)].queue.push((self.core, message));
        if !std::mem::replace(&mut self.peers[usize::from(to.0)].needs_wake, true) {
            self.to_wake.push(to);
        }
    }

    /// Reports how many replies can be sent now, for each core for which this may have changed
    /// since the last call. The first call reports all other cores.
    pub fn report_reply_capacity(&mut self, mut report: impl FnMut(Core, usize)) {
        let Self { core, sizes, inboxes, peers, to_report: pending, .. } = self;
        pending.retain(|to| {
            let peer = &mut peers[usize::from(to.0)];
            let received = &inboxes[usize::from(to.0)].received[usize::from(core.0)];
            let queued = peer.replies.queued_count(&received.replies);
            report(*to, sizes.replies_max - queued);
            peer.needs_report = queued > 0;
            peer.needs_report
        });
    }

    pub fn drain(
        &mut self,
        budget: usize,
        mut handle: impl FnMut(Core, MeshMessage<A, T>),
    ) -> usize {
        let inbox = self.inbox();
        let mut count = 0;
        while count < budget
            && let Some((from, message)) = inbox.queue.pop()
        {
            // Release the capacity first: handling the message may make the sender send another.
            let received = &inbox.received[usize::from(from.0)];
            capacity::count_received(match message {
                MeshMessage::CoreRequest(_) => &received.requests,
                MeshMessage::CoreReply(_) => &received.replies,
            });
            handle(from, message);
            count += 1;
        }
        count
    }

    /// The number of messages that wait for this core.
    pub fn queue_len(&self) -> usize {
        self.inbox().queue.len()
    }

    /// True if no message waits. Before a sleep, call it only after [`CoreWaker::announce_sleep`].
    pub fn is_idle(&self) -> bool {
        self.inbox().queue.is_empty()
    }

    /// Wakes the sleeping cores that were sent messages. Call it at the end of each event-loop
    /// iteration; otherwise a message waits until its receiver wakes for another reason.
    pub fn wake_receivers(&mut self) {
        for to in self.to_wake.drain(..) {
            self.peers[usize::from(to.0)].needs_wake = false;
            self.inboxes[usize::from(to.0)].core_waker.wake_if_asleep();
        }
    }

    fn inbox(&self) -> &Inbox<A, T> {
        &self.inboxes[usize::from(self.core.0)]
    }

    fn channel_counters(&mut self, to: Core) -> (&mut OutboundChannels, &ReceivedCounts) {
        assert_ne!(to, self.core, "a core does not write to itself");
        let to = usize::from(to.0);
        (&mut self.peers[to], &self.inboxes[to].received[usize::from(self.core.0)])
    }
}

#[cfg(test)]
mod tests;
