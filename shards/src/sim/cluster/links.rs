//! Simulated control connections between nodes. As in TCP, each keeps its messages in order. A lost
//! message breaks its connection, and may still arrive after the next one has opened.

use crate::distro::link::SlotRange;
use crate::sim::random::Random;

/// Time without an acknowledgement after which a connection fails, ms.
pub const PEER_TIMEOUT_MS: u64 = 3_000;

#[derive(Debug, Clone, Default)]
pub struct ControlLink {
    /// The number of the current connection; 0 if there is none.
    pub connection: u64,
    /// The incarnation of the node that accepted the connection.
    incarnation: u64,
    pub cut_until_ms: u64,
    /// The core links that carry any slot in this range drop all messages until this time.
    pub cut_slots: Option<(SlotRange, u64)>,
    /// Arrival time of the last message in flight.
    last_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendOutcome {
    Arrives {
        at_ms: u64,
    },
    /// The sender detects the failure at `detected_ms`; the message arrives late, if at all.
    Lost {
        detected_ms: u64,
        late_ms: Option<u64>,
    },
}

impl ControlLink {
    /// Returns the connection to this incarnation of the other node, opening one if needed.
    pub fn connect(&mut self, incarnation: u64, connections: &mut u64) -> u64 {
        if self.connection == 0 || self.incarnation != incarnation {
            *connections += 1;
            (self.connection, self.incarnation) = (*connections, incarnation);
        }
        self.connection
    }

    /// Breaks the connection. Returns its number and the time at which the peer notices.
    pub fn disconnect(&mut self, now_ms: u64) -> Option<(u64, u64)> {
        let connection = std::mem::take(&mut self.connection);
        let silence_ms = if self.is_cut(now_ms) { PEER_TIMEOUT_MS } else { 0 };
        (connection != 0).then_some((connection, self.last_ms.max(now_ms + silence_ms) + 1))
    }

    pub fn is_cut(&self, now_ms: u64) -> bool {
        now_ms < self.cut_until_ms
    }

    pub fn is_cut_for(&self, slots: SlotRange, now_ms: u64) -> bool {
        self.cut_slots.is_some_and(|(cut, until_ms)| now_ms < until_ms && cut.overlaps(slots))
    }

    pub fn send(
        &mut self,
        now_ms: u64,
        delay_ms: u64,
        is_lost: bool,
        random: &mut Random,
    ) -> SendOutcome {
        if !is_lost && !self.is_cut(now_ms) {
            self.last_ms = self.last_ms.max(now_ms + delay_ms);
            return SendOutcome::Arrives { at_ms: self.last_ms };
        }
        self.connection = 0;
        let detected_ms = now_ms + if self.is_cut(now_ms) { PEER_TIMEOUT_MS } else { delay_ms };
        let late_ms = self.cut_until_ms.max(now_ms) + random.in_range(1, 2 * PEER_TIMEOUT_MS);
        // A message delayed any longer is dropped, as the receiver has closed the connection.
        let is_delivered = random.chance(50) && late_ms <= now_ms + 2 * PEER_TIMEOUT_MS;
        SendOutcome::Lost { detected_ms, late_ms: is_delivered.then_some(late_ms) }
    }
}
