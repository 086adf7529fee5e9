//! Core links: from cluster version 3 on, changes and repairs go directly from the core that owns a
//! slot on one node to the core that owns it on the other.
//!
//! [`Peers`](super::peers::Peers) decides which links exist, and [`CoreLinks`] holds one core's
//! link state. This file defines the messages between those two and the I/O tasks.
//!
//! [`CoreLinks`]: super::core_links::CoreLinks

use crate::key::{Core, CoreMap, PeerId, SLOTS};
use bytes::Bytes;

/// The slots `first..end`; never empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SlotRange {
    pub first: u16,
    pub end: u16,
}

impl SlotRange {
    /// Splits the slots into one range per link between two nodes. Each range has a single owner
    /// core on each node, so there are fewer ranges than the nodes' cores combined.
    pub fn split_between(local: CoreMap, remote: CoreMap) -> Vec<Self> {
        let owners = |slot: u16| [local, remote].map(|map| map.core_of_slot(slot.into()));
        let mut ranges: Vec<Self> = Vec::new();
        for slot in 0..SLOTS as u16 {
            match ranges.last_mut() {
                Some(last) if owners(last.first) == owners(slot) => last.end += 1,
                _ => ranges.push(Self { first: slot, end: slot + 1 }),
            }
        }
        ranges
    }

    pub fn owner(self, map: CoreMap) -> Option<Core> {
        let core = map.core_of_slot(self.first.into());
        (core == map.core_of_slot(u32::from(self.end) - 1)).then_some(core)
    }

    pub fn count(self) -> usize {
        usize::from(self.end - self.first)
    }

    pub fn contains(self, slot: u16) -> bool {
        (self.first..self.end).contains(&slot)
    }

    pub fn overlaps(self, other: Self) -> bool {
        self.first < other.end && other.first < self.end
    }

    pub fn encode(self) -> Vec<u8> {
        [self.first.to_le_bytes(), self.end.to_le_bytes()].concat()
    }

    /// `None` if the bytes are truncated or not a valid range of slots.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let &[a, b, c, d] = bytes.first_chunk()?;
        let (first, end) = (u16::from_le_bytes([a, b]), u16::from_le_bytes([c, d]));
        (first < end && u32::from(end) <= SLOTS).then_some(Self { first, end })
    }
}

/// The receiver of a link, when the link is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkPeer {
    pub node: u64,
    /// The peer is serving, or has already received all slots.
    pub is_synced: bool,
    /// It understands flags without their publication, and a sum in place of the digests.
    pub accepts_short_forms: bool,
}

/// A request about the links of one core. Outgoing links are identified by a link number, incoming
/// ones by their connection number; neither is reused.
#[derive(Debug, Clone, PartialEq)]
pub enum LinkRequest {
    /// Send changes on core links from now on, instead of in the reply to `Request::Changes`.
    Enable,
    /// Forward [heartbeats](super::link_calls) on core links from now on.
    EnableCalls,
    /// Starts to queue changes for a link.
    Open {
        link: u32,
        peer: LinkPeer,
        slots: SlotRange,
    },
    /// Requests a link's next message, passing the response to the previous one. The reply is
    /// deferred until there is a message or the link is closed.
    Next {
        link: u32,
        response: Option<Bytes>,
    },
    Close {
        link: u32,
    },
    /// The node is stopping: from now on, send repairs only to peers that are not synced yet.
    Stop,
    /// Accepts a peer's messages for `slots` on this connection, and no longer on earlier ones.
    Admit {
        peer: PeerId,
        connection: u64,
        slots: SlotRange,
    },
    /// Applies a peer's message, unless its connection was replaced or revoked since `Admit`.
    Receive {
        connection: u64,
        message: Bytes,
    },
    End {
        connection: u64,
    },
    /// Accepts no more messages on the peer's links.
    Revoke {
        peer: PeerId,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub enum LinkReply {
    Opened { link: u32 },
    Admitted { connection: u64 },
    Send(Bytes),
    Closed,
    Done,
}

/// A link state update that the link's core reports to `Peers`.
#[derive(Debug, Clone, PartialEq)]
pub enum LinkReport {
    /// A digest comparison on an outgoing link found `mismatched` differing slots.
    Compared {
        link: u32,
        mismatched: usize,
    },
    /// An outgoing link was closed; `is_overflow` if its queue was full.
    Closed {
        link: u32,
        is_overflow: bool,
    },
    /// A digest comparison on an incoming link found that the `mismatched` slots differ.
    Verified {
        connection: u64,
        mismatched: Vec<u16>,
    },
    Ended {
        connection: u64,
    },
}

/// The first byte of the response to `Control::CoreLinks`. A `SyncResponse` starts with 0 or 1.
const CORE_COUNT_TAG: u8 = 2;

/// Follows the number of cores; see [`LinkPeer::accepts_short_forms`].
const ACCEPTS_SHORT_FORMS: u8 = 1;

pub fn encode_core_count(map: CoreMap) -> Bytes {
    [&[CORE_COUNT_TAG][..], &map.cores.to_le_bytes(), &[ACCEPTS_SHORT_FORMS]].concat().into()
}

/// Whether the response to `Control::CoreLinks` announces [`LinkPeer::accepts_short_forms`].
pub fn accepts_short_forms(response: &[u8]) -> bool {
    matches!(response, [CORE_COUNT_TAG, _, _, features, ..] if features & ACCEPTS_SHORT_FORMS != 0)
}

/// Decodes the receiver's number of cores; `None` for any other response.
pub fn decode_core_count(response: &[u8]) -> Option<CoreMap> {
    let &[CORE_COUNT_TAG, low, high] = response.first_chunk()? else { return None };
    let cores = u16::from_le_bytes([low, high]);
    (1..=SLOTS).contains(&cores.into()).then_some(CoreMap { cores })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_cover_all_slots_and_grow_linearly_with_core_count() {
        for (local, remote, count) in
            [(1, 1, 1), (64, 64, 64), (64, 2, 64), (2, 3, 4), (63, 64, 126)]
        {
            let (local, remote) = (CoreMap { cores: local }, CoreMap { cores: remote });
            let ranges = SlotRange::split_between(local, remote);
            assert_eq!(ranges.len(), count, "{local:?} and {remote:?}");
            assert!(ranges.windows(2).all(|pair| pair[0].end == pair[1].first));
            assert_eq!(ranges.iter().map(|range| range.count()).sum::<usize>(), SLOTS as usize);
            assert!(
                ranges.iter().all(|range| range.owner(local).and(range.owner(remote)).is_some())
            );
        }
        assert_eq!(SlotRange { first: 0, end: 2_049 }.owner(CoreMap { cores: 2 }), None);
    }

    /// The expected bytes are the formats documented in `formats.md`.
    #[test]
    fn link_encoding_is_stable_and_rejects_invalid_values() {
        let range = SlotRange { first: 2_048, end: 4_096 };
        assert_eq!(range.encode(), [0, 8, 0, 16]);
        assert_eq!(SlotRange::decode(&[0, 8, 0, 16]), Some(range));
        for invalid in [&[0, 8, 0][..], &[0, 8, 0, 8], &[0, 8, 0, 7], &[0, 8, 1, 16]] {
            assert_eq!(SlotRange::decode(invalid), None, "{invalid:?}");
        }
        assert_eq!(encode_core_count(CoreMap { cores: 64 }), [2, 64, 0, 1][..]);
        assert!(accepts_short_forms(&[2, 64, 0, 1]) && !accepts_short_forms(&[2, 64, 0]));
        assert_eq!(decode_core_count(&[2, 64, 0]).map(|map| map.cores), Some(64));
        for invalid in [&[][..], &[2, 64], &[1, 64, 0], &[2, 0, 0], &[2, 1, 16]] {
            assert!(decode_core_count(invalid).is_none(), "{invalid:?}");
        }
    }
}
