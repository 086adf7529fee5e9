//! HTTP heartbeats that are forwarded in batches on a [core link](super::link), so that they pass
//! neither node's Raft core.
//!
//! A heartbeat that a link does not deliver in time is sent again on the control connection. Other
//! calls must not be executed twice, so they always use that connection.

use super::ForwardedCall;
use super::item::{self, Items};
use super::limits::{LINK_CALL_BATCH_MAX, LINK_CALL_TIMEOUT_MS};
use crate::limits::DISTRO_BATCH_BYTES_MAX;
use bytes::{Buf, Bytes};
use std::collections::VecDeque;

/// Starts a [`CallBatch`], in place of the number of items of a replication message.
const BATCH_MARKER: [u8; 4] = [0xfe, 0xff, 0xff, 0xff];

/// The first byte of the response to a batch. Other responses start with a lower one.
const RESPONSE_TAG: u8 = 4;

#[derive(Debug, PartialEq, Eq)]
pub struct CallBatch {
    /// The node that has received the calls from their clients.
    pub from: u64,
    /// The encoded calls, each with the slot of its service.
    pub calls: Items,
}

impl CallBatch {
    pub fn is_batch(message: &[u8]) -> bool {
        message.starts_with(&BATCH_MARKER)
    }

    fn encode(&self) -> Bytes {
        [&BATCH_MARKER[..], &self.from.to_le_bytes(), &item::pack(&self.calls)].concat().into()
    }

    /// `None` if the message is truncated, or is not a batch.
    pub fn decode(message: &Bytes) -> Option<Self> {
        let mut rest = message.slice_ref(message.strip_prefix(&BATCH_MARKER)?);
        let from = rest.try_get_u64_le().ok()?;
        Some(Self { from, calls: item::unpack(&mut rest)? })
    }
}

/// Encodes the results of a batch, which are in the order of its calls.
pub fn encode_results(results: &Items) -> Bytes {
    [vec![RESPONSE_TAG], item::pack(results)].concat().into()
}

fn decode_results(response: &Bytes) -> Option<Items> {
    item::unpack(&mut response.slice_ref(response.strip_prefix(&[RESPONSE_TAG])?))
}

/// A call that has left its link.
#[derive(Debug, PartialEq, Eq)]
pub enum CallOutcome {
    Executed {
        call: u32,
        result: Bytes,
    },
    /// The link has failed or timed out. The peer may still have executed the call.
    Undelivered(ForwardedCall),
}

/// The calls of one outgoing link.
#[derive(Debug, Default)]
pub(super) struct CallQueue {
    /// The calls with their deadlines, oldest first.
    calls: VecDeque<(u64, ForwardedCall)>,
    /// How many of `calls` are in the message that is in flight.
    in_flight: usize,
    /// False until the link is connected, and from a timeout until its next response.
    is_responsive: bool,
}

impl CallQueue {
    pub fn is_responsive(&self) -> bool {
        self.is_responsive
    }

    pub fn push(&mut self, now_ms: u64, call: ForwardedCall) {
        self.calls.push_back((now_ms + LINK_CALL_TIMEOUT_MS, call));
    }

    pub fn deadline_ms(&self) -> Option<u64> {
        self.calls.front().map(|(deadline_ms, _)| *deadline_ms)
    }

    /// Encodes the next batch. No message of the link may be in flight.
    pub fn next_batch(&mut self, from: u64) -> Option<Bytes> {
        let mut calls = Items::new();
        let mut bytes = 0;
        for (_, call) in self.calls.iter().take(LINK_CALL_BATCH_MAX) {
            calls.push((call.slot, call.bytes.clone()));
            bytes += call.bytes.len();
            if bytes >= DISTRO_BATCH_BYTES_MAX {
                break;
            }
        }

        self.in_flight = calls.len();
        (!calls.is_empty()).then(|| CallBatch { from, calls }.encode())
    }

    /// Handles the response to the link's last message, whichever kind that was.
    pub fn on_response(&mut self, response: Option<&Bytes>, outcomes: &mut Vec<CallOutcome>) {
        self.is_responsive = true;

        let mut results = response.and_then(decode_results).into_iter().flatten();
        for (_, call) in self.calls.drain(..std::mem::take(&mut self.in_flight)) {
            outcomes.push(match results.next() {
                Some((_, result)) => CallOutcome::Executed { call: call.call, result },
                None => CallOutcome::Undelivered(call),
            });
        }
    }

    /// Gives up all calls, because the link has failed or timed out.
    pub fn abandon(&mut self, outcomes: &mut Vec<CallOutcome>) {
        let calls = std::mem::take(self).calls.into_iter();
        outcomes.extend(calls.map(|(_, call)| CallOutcome::Undelivered(call)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The samples in `formats.md`.
    const BATCH: &[u8] = b"\xfe\xff\xff\xff\x09\0\0\0\0\0\0\0\x01\0\0\0\x07\0\x01\0\0\0x";
    const RESPONSE: &[u8] = b"\x04\x01\0\0\0\x07\0\x01\0\0\0y";

    fn call(call: u32) -> ForwardedCall {
        ForwardedCall { to: 2, call, slot: 7, bytes: "x".into() }
    }

    #[test]
    fn batch_and_response_have_stable_formats() {
        let mut queue = CallQueue::default();
        queue.push(0, call(1));
        let batch = queue.next_batch(9).unwrap();
        assert_eq!(batch, BATCH);
        assert_eq!(
            CallBatch::decode(&batch),
            Some(CallBatch { from: 9, calls: vec![(7, "x".into())] })
        );
        assert!((0..batch.len()).all(|end| CallBatch::decode(&batch.slice(..end)).is_none()));

        let mut outcomes = Vec::new();
        assert_eq!(encode_results(&vec![(7, "y".into())]), RESPONSE);
        queue.on_response(Some(&RESPONSE.into()), &mut outcomes);
        assert_eq!(outcomes, [CallOutcome::Executed { call: 1, result: "y".into() }]);
    }

    #[test]
    fn late_response_completes_no_call_and_reopens_the_link() {
        let mut queue = CallQueue::default();
        let mut outcomes = Vec::new();
        queue.push(0, call(1));
        queue.next_batch(9);
        queue.push(5, call(2));
        assert_eq!(queue.deadline_ms(), Some(LINK_CALL_TIMEOUT_MS));

        queue.abandon(&mut outcomes);
        assert!(!queue.is_responsive());
        queue.on_response(Some(&RESPONSE.into()), &mut outcomes);

        assert!(queue.is_responsive());
        assert_eq!(outcomes, [call(1), call(2)].map(CallOutcome::Undelivered));
    }

    #[test]
    fn batch_size_is_limited() {
        let mut queue = CallQueue::default();
        (0..1_000).for_each(|number| queue.push(0, call(number)));

        let batch = CallBatch::decode(&queue.next_batch(9).unwrap()).unwrap();
        assert_eq!(batch.calls.len(), LINK_CALL_BATCH_MAX);
    }
}
