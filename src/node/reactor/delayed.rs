//! Delayed responses. Like Nacos, sends errorCode 503 a second late, to slow down retries.

use nacre_shards::key::ConnKey;
use nacre_shards::message::body::Body;
use std::collections::BTreeMap;

/// Maximum delayed responses per core. Further ones are sent immediately.
pub const DELAYED_REPLIES_MAX: usize = 65_536;

#[derive(Debug)]
pub struct DelayedReply {
    pub conn: ConnKey,
    pub stream: u32,
    pub body: Body,
}

#[derive(Debug, Default)]
pub struct DelayedReplies {
    by_due: BTreeMap<u64, Vec<DelayedReply>>,
    len: usize,
}

impl DelayedReplies {
    /// Queues the response until `due_ms`, or returns it if the queue is full.
    pub fn schedule(&mut self, due_ms: u64, reply: DelayedReply) -> Option<DelayedReply> {
        if self.len == DELAYED_REPLIES_MAX {
            return Some(reply);
        }
        self.len += 1;
        self.by_due.entry(due_ms).or_default().push(reply);
        None
    }

    pub fn take_due(&mut self, now_ms: u64) -> Vec<DelayedReply> {
        if self.by_due.first_key_value().is_none_or(|(due, _)| *due > now_ms) {
            return Vec::new();
        }
        let later = self.by_due.split_off(&(now_ms + 1));
        let due = std::mem::replace(&mut self.by_due, later);
        let due: Vec<DelayedReply> = due.into_values().flatten().collect();
        self.len -= due.len();
        due
    }

    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.by_due.first_key_value().map(|(due, _)| *due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::key::{Core, Home};
    use nacre_shards::response;

    fn reply_for_stream(stream: u32) -> DelayedReply {
        let conn = ConnKey { home: Home(Core(0)), slot: 1, generation: 1 };
        DelayedReply { conn, stream, body: response::naming::health_check_response() }
    }

    #[test]
    fn due_replies_are_returned_in_order() {
        let mut replies = DelayedReplies::default();
        for (due, stream) in [(20, 3), (10, 1), (10, 2), (30, 4)] {
            assert!(
                replies.schedule(due, reply_for_stream(stream)).is_none(),
                "the queue has capacity"
            );
        }
        assert_eq!(replies.next_deadline_ms(), Some(10));
        assert!(replies.take_due(9).is_empty());
        let streams: Vec<u32> = replies.take_due(20).iter().map(|delayed| delayed.stream).collect();
        assert_eq!(streams, [1, 2, 3]);
        assert_eq!(replies.next_deadline_ms(), Some(30));
        assert_eq!(replies.len, 1);
    }

    #[test]
    fn full_delay_queue_hands_the_reply_back_to_the_caller() {
        let mut replies = DelayedReplies { len: DELAYED_REPLIES_MAX, ..Default::default() };
        let back = replies.schedule(10, reply_for_stream(7)).expect("full");
        assert_eq!(back.stream, 7);
    }
}
