//! Decides when a core reads its sockets in batches, as a network card moderates interrupts.
//!
//! Waking a core costs more than a keepalive. So while many connections send nothing but
//! keepalives, the core naps instead of waking for each one. Any other message ends the batching,
//! and so does a push until its client has replied.

use nacre_proto::request::Request;
use nacre_shards::message::Message;
use std::time::Duration;

/// The period over which keepalives are counted.
const WINDOW_MS: u64 = 100;

/// The fewest keepalives per nap that start batching. Below that, a nap would add a wake-up more
/// often than it saves one.
const KEEPALIVES_PER_NAP_MIN: f64 = 1.5;

/// How long batching stays off for a client that does not reply to a push.
const REPLY_MS: u64 = 100;

/// How long batching stays off after another message, so that the rest of its exchange, such as
/// the query after a config notification, is not delayed.
const QUIET_MS: u64 = 3;

#[derive(Debug, Default)]
pub struct WakeModerator {
    /// The length of a nap; zero disables batching.
    nap: Duration,
    window_start_ms: u64,
    keepalives: usize,
    /// The last window had enough keepalives, spread over enough connections.
    is_active: bool,
    paused_until_ms: u64,
    /// The pushes without a reply, and when they are given up.
    awaited_replies: u64,
    awaited_until_ms: u64,
}

impl WakeModerator {
    pub fn new(nap: Duration) -> Self {
        Self { nap, ..Self::default() }
    }

    /// Records a message that the shard handles.
    pub fn record(&mut self, message: &Message<'_>, now_ms: u64) {
        match message {
            Message::Call { request: Ok(Some(Request::HealthCheck)), .. } => self.keepalives += 1,
            _ => self.paused_until_ms = now_ms + QUIET_MS,
        }
        if matches!(message, Message::Ack { .. }) {
            self.awaited_replies = self.awaited_replies.saturating_sub(1);
        }
    }

    /// Later pushes do not extend the wait, or one missing reply would suspend batching for as long
    /// as pushes continue.
    pub fn record_push(&mut self, now_ms: u64) {
        if !self.awaits_reply(now_ms) {
            (self.awaited_replies, self.awaited_until_ms) = (0, now_ms + REPLY_MS);
        }
        self.awaited_replies += 1;
    }

    fn awaits_reply(&self, now_ms: u64) -> bool {
        self.awaited_replies > 0 && now_ms < self.awaited_until_ms
    }

    /// Returns how long the core may ignore its gRPC sockets, or `None` if they must wake it.
    pub fn next_nap(&mut self, now_ms: u64, connections: usize) -> Option<Duration> {
        let elapsed_ms = now_ms - self.window_start_ms;
        if elapsed_ms >= WINDOW_MS {
            let keepalives = std::mem::take(&mut self.keepalives);
            let per_nap = keepalives as f64 * self.nap.as_secs_f64() * 1e3 / elapsed_ms as f64;
            // More keepalives than connections come from clients that wait for each response.
            self.is_active = per_nap >= KEEPALIVES_PER_NAP_MIN && keepalives <= connections;
            self.window_start_ms = now_ms;
        }

        let is_paused = now_ms < self.paused_until_ms || self.awaits_reply(now_ms);
        (self.is_active && !is_paused).then_some(self.nap)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::key::{ConnKey, Core, Home};

    const NAP: Duration = Duration::from_millis(5);

    fn after_window(nap: Duration, keepalives: usize) -> WakeModerator {
        WakeModerator { keepalives, ..WakeModerator::new(nap) }
    }

    #[test]
    fn only_frequent_keepalives_from_many_connections_are_batched() {
        assert_eq!(after_window(NAP, 200).next_nap(WINDOW_MS, 10_000), Some(NAP));
        assert_eq!(after_window(NAP, 31).next_nap(WINDOW_MS, 10_000), Some(NAP));
        assert_eq!(after_window(NAP, 29).next_nap(WINDOW_MS, 10_000), None);
        assert_eq!(after_window(NAP / 10, 200).next_nap(WINDOW_MS, 10_000), None);
        assert_eq!(after_window(NAP, 200).next_nap(WINDOW_MS, 16), None);
        assert_eq!(after_window(Duration::ZERO, 200).next_nap(WINDOW_MS, 10_000), None);
    }

    #[test]
    fn a_push_pauses_batching_until_its_reply_or_a_timeout() {
        let mut moderator = after_window(NAP, 200);
        let conn = ConnKey { home: Home(Core(0)), slot: 0, generation: 0 };
        let ack = Message::Ack { conn, request_id: 1, accepted: true };
        (0..2).for_each(|_| moderator.record_push(WINDOW_MS));

        for (at_ms, nap) in [(110, None), (120, Some(NAP))] {
            moderator.record(&ack, at_ms);
            assert_eq!(moderator.next_nap(at_ms + QUIET_MS, 10_000), nap);
        }

        moderator.record_push(130);
        moderator.keepalives = 200;
        assert_eq!(moderator.next_nap(129 + REPLY_MS, 10_000), None);
        assert_eq!(moderator.next_nap(130 + REPLY_MS, 10_000), Some(NAP));
    }

    #[test]
    fn a_missing_reply_times_out_although_pushes_continue() {
        let mut moderator = WakeModerator::new(NAP);
        let conn = ConnKey { home: Home(Core(0)), slot: 0, generation: 0 };
        moderator.record_push(0);

        for now_ms in (20..=REPLY_MS).step_by(20) {
            moderator.record_push(now_ms);
            moderator.record(&Message::Ack { conn, request_id: now_ms, accepted: true }, now_ms);
        }

        moderator.keepalives = 200;
        assert_eq!(moderator.next_nap(REPLY_MS + QUIET_MS, 10_000), Some(NAP));
    }

    #[test]
    fn another_message_pauses_batching_and_an_idle_window_ends_it() {
        let mut moderator = after_window(NAP, 200);
        moderator.record(&Message::Started, WINDOW_MS);
        assert_eq!(moderator.next_nap(WINDOW_MS + QUIET_MS - 1, 10_000), None);
        assert_eq!(moderator.next_nap(WINDOW_MS + QUIET_MS, 10_000), Some(NAP));
        assert_eq!(moderator.next_nap(2 * WINDOW_MS + QUIET_MS, 10_000), None);
    }
}
