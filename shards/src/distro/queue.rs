//! The queue of replication messages to one peer. Only one message is in flight at a time, so
//! entries are batched; otherwise changes would wait for minutes on a slow network.

use crate::distro::item::{self, Items};
use crate::distro::message::{self, EncodedDigests};
use crate::key::Core;
use crate::limits::{CONSECUTIVE_REPAIRS_MAX, DISTRO_BATCH_BYTES_MAX, DISTRO_COMPARE_MS};
use bytes::Bytes;
use std::collections::VecDeque;

#[derive(Debug, Clone)]
pub enum QueueEntry {
    /// Instance changes made by one core's local clients, optionally with that core's digests.
    Changes { core: Core, items: Bytes, digests: Option<EncodedDigests> },
    /// A repair page with complete slots. Sent alone, as the receiver deletes whatever it omits.
    Page(Bytes),
}

impl QueueEntry {
    pub fn page(items: &Items) -> Self {
        Self::Page(item::pack(items).into())
    }

    fn byte_len(&self) -> usize {
        match self {
            Self::Changes { items, digests, .. } => {
                items.len() + digests.as_ref().map_or(0, EncodedDigests::byte_len)
            }
            Self::Page(items) => items.len(),
        }
    }
}

#[derive(Debug)]
pub struct OutgoingMessage {
    pub bytes: Bytes,
    pub compared_slots: Option<DigestSlots>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DigestSlots {
    pub first: u16,
    pub end: u16,
    sequence: u64,
}

/// Limits how often a repair triggers an immediate digest comparison. Without a limit, two nodes
/// would loop while they disagree because of a third node's pending changes.
#[derive(Debug, Default)]
pub struct RepairLimiter {
    repairs: u32,
    since_ms: u64,
}

impl RepairLimiter {
    /// Counts a finished repair. Returns whether to compare the repaired slots again immediately.
    pub fn record_repair(&mut self, now_ms: u64) -> bool {
        if now_ms >= self.since_ms + DISTRO_COMPARE_MS {
            *self = Self { repairs: 0, since_ms: now_ms };
        }
        self.repairs += 1;
        self.repairs < CONSECUTIVE_REPAIRS_MAX
    }
}

#[derive(Debug, Default)]
pub struct PeerQueue {
    entries: VecDeque<(u64, QueueEntry)>,
    bytes: usize,
    last_sequence: u64,
    last_page_sequence: u64,
}

impl PeerQueue {
    pub fn push(&mut self, entry: QueueEntry) {
        self.last_sequence += 1;
        if matches!(entry, QueueEntry::Page(_)) {
            self.last_page_sequence = self.last_sequence;
        }
        self.bytes += entry.byte_len();
        self.entries.push_back((self.last_sequence, entry));
    }

    pub fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    pub fn queued_bytes(&self) -> usize {
        self.bytes
    }

    pub fn queued_page_bytes(&self) -> usize {
        let pages = self.entries.iter().filter(|(_, entry)| matches!(entry, QueueEntry::Page(_)));
        pages.map(|(_, page)| page.byte_len()).sum()
    }

    /// Whether a repair was queued after these digests, so a reported mismatch may be outdated.
    pub fn is_stale_comparison(&self, compared: DigestSlots) -> bool {
        compared.sequence < self.last_page_sequence
    }

    pub fn next_message(&mut self) -> Option<OutgoingMessage> {
        let (mut packed, mut bytes) = (Vec::new(), 0);
        let mut digests: Vec<(Core, u64, EncodedDigests)> = Vec::new();
        while let Some((number, entry)) = self.entries.pop_front() {
            let is_first = packed.is_empty();
            let size = entry.byte_len();
            match entry {
                QueueEntry::Page(items) if is_first => {
                    self.bytes -= size;
                    return Some(OutgoingMessage { bytes: items, compared_slots: None });
                }
                // Do not batch changes that are newer than their core's digests in this message.
                QueueEntry::Changes { core, items, digests: newer }
                    if is_first
                        || bytes + size <= DISTRO_BATCH_BYTES_MAX
                            && (newer.is_some()
                                || digests.iter().all(|digest| digest.0 != core)) =>
                {
                    self.bytes -= size;
                    bytes += size;
                    packed.push(items);
                    if let Some(newer) = newer {
                        digests.retain(|digest| digest.0 != core);
                        digests.push((core, number, newer));
                    }
                }
                other => {
                    self.entries.push_front((number, other));
                    break;
                }
            }
        }
        if packed.is_empty() {
            return None;
        }
        let compared = self.keep_consecutive_digests(&mut digests);
        let digests: Vec<EncodedDigests> =
            digests.into_iter().map(|(_, _, digest)| digest).collect();
        Some(OutgoingMessage { bytes: message::encode(packed, &digests), compared_slots: compared })
    }

    /// Keeps the digests with adjacent slot ranges, and requeues the rest for the next message.
    fn keep_consecutive_digests(
        &mut self,
        digests: &mut Vec<(Core, u64, EncodedDigests)>,
    ) -> Option<DigestSlots> {
        digests.sort_unstable_by_key(|digest| digest.2.first);
        let pairs = digests.windows(2).take_while(|pair| pair[0].2.end_slot() == pair[1].2.first);
        let together = digests.len().min(pairs.count() + 1);
        for (core, number, digests) in digests.drain(together..).rev() {
            let items = Bytes::from(item::pack(&Vec::new()));
            let entry = QueueEntry::Changes { core, items, digests: Some(digests) };
            self.bytes += entry.byte_len();
            self.entries.push_front((number, entry));
        }
        let (first, end) = (digests.first()?.2.first, digests.last()?.2.end_slot());
        let number = digests.iter().map(|digest| digest.1).min()?;
        Some(DigestSlots { first, end, sequence: number })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::distro::DigestSpan;

    fn changes(core: u16, slots: &[u16], digests: bool) -> QueueEntry {
        let items: Items = slots.iter().map(|slot| (*slot, Bytes::new())).collect();
        let digests = digests.then(|| {
            let digests = vec![u64::from(slots.len() as u32); 10];
            EncodedDigests::new(&DigestSpan { first: core * 10, digests })
        });
        QueueEntry::Changes { core: Core(core), items: item::pack(&items).into(), digests }
    }

    /// The slots of a message's items, and the first slot and the count of its digests, if any.
    type MessageSummary = (Vec<u16>, Option<(u16, usize)>);

    fn drain_messages(queue: &mut PeerQueue) -> Vec<MessageSummary> {
        let next = |queue: &mut PeerQueue| queue.next_message().map(|message| message.bytes);
        std::iter::from_fn(|| next(queue))
            .map(|message| {
                let (items, digests) = message::decode(message).expect("a whole message");
                let slots = items.into_iter().map(|(slot, _)| slot).collect();
                (slots, digests.map(|digest| (digest.first, digest.digests.len())))
            })
            .collect()
    }

    #[test]
    fn queued_entries_are_batched_into_one_message() {
        let page = || QueueEntry::page(&vec![(7, Bytes::new())]);
        let cases = [
            (
                vec![changes(0, &[1], false), changes(1, &[11, 12], false)],
                vec![(vec![1, 11, 12], None)],
            ),
            // The digests of all cores go into one message, regardless of their order in the queue.
            (
                vec![changes(2, &[], true), changes(0, &[1], true), changes(1, &[], true)],
                vec![(vec![1], Some((0, 30)))],
            ),
            // Digests of slot ranges that are not adjacent go into separate messages.
            (
                vec![changes(2, &[21], true), changes(0, &[1], true)],
                vec![(vec![21, 1], Some((0, 10))), (vec![], Some((20, 10)))],
            ),
            // A core's newer digests replace older ones; changes after them are sent separately.
            (
                vec![
                    changes(0, &[1], true),
                    changes(0, &[2], true),
                    changes(1, &[11], false),
                    changes(0, &[3], false),
                ],
                vec![(vec![1, 2, 11], Some((0, 10))), (vec![3], None)],
            ),
            // A repair page of full slots is never batched with other entries.
            (
                vec![changes(0, &[1], false), page(), page(), changes(0, &[2], false)],
                vec![(vec![1], None), (vec![7], None), (vec![7], None), (vec![2], None)],
            ),
        ];
        for (entries, expected) in cases {
            let (mut queue, debug) = (PeerQueue::default(), format!("{entries:?}"));
            entries.into_iter().for_each(|entries| queue.push(entries));
            assert_eq!(drain_messages(&mut queue), expected, "{debug}");
            assert_eq!(queue.queued_bytes(), 0, "{debug}");
        }
    }

    #[test]
    fn batches_are_split_at_the_message_size_limit() {
        let items: Items = vec![(1, vec![0; DISTRO_BATCH_BYTES_MAX / 3].into())];
        let items = Bytes::from(item::pack(&items));
        let mut queue = PeerQueue::default();
        for core in (0..5).map(Core) {
            queue.push(QueueEntry::Changes { core, items: items.clone(), digests: None });
        }
        assert_eq!(queue.queued_bytes(), 5 * items.len());
        let counts: Vec<usize> =
            drain_messages(&mut queue).iter().map(|(items, _)| items.len()).collect();
        assert_eq!(counts, [2, 2, 1]);
    }

    #[test]
    fn digests_queued_before_a_repair_page_are_outdated() {
        let mut queue = PeerQueue::default();
        queue.push(changes(0, &[], true));
        let first =
            queue.next_message().and_then(|message| message.compared_slots).expect("digests");
        assert!(!queue.is_stale_comparison(first));
        queue.push(QueueEntry::page(&Vec::new()));
        queue.push(changes(0, &[], true));
        assert!(queue.is_stale_comparison(first));
        assert_eq!(queue.next_message().expect("the page").compared_slots, None);
        let second =
            queue.next_message().and_then(|message| message.compared_slots).expect("digests");
        assert!(!queue.is_stale_comparison(second));
    }
}
