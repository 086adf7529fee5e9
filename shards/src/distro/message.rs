//! Replication messages between nodes, and their responses.

use super::DigestSpan;
use super::item::{self, Items};
use super::link::SlotRange;
use crate::key::{Core, CoreMap, SLOTS};
use bytes::{Buf, BufMut, Bytes};

const DIGEST_BYTES: usize = size_of::<u64>();

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedDigests {
    pub first: u16,
    digests: Bytes,
}

impl EncodedDigests {
    pub fn new(digests: &DigestSpan) -> Self {
        let bytes: Vec<u8> =
            digests.digests.iter().flat_map(|digest| digest.to_le_bytes()).collect();
        Self { first: digests.first, digests: bytes.into() }
    }

    pub fn byte_len(&self) -> usize {
        self.digests.len()
    }

    pub fn end_slot(&self) -> u16 {
        self.first + (self.digests.len() / DIGEST_BYTES) as u16
    }
}

/// Builds a message from outputs of [`item::pack`] and digests of consecutive slots.
pub fn encode(mut packed: Vec<Bytes>, digests: &[EncodedDigests]) -> Bytes {
    if packed.len() == 1 && digests.is_empty() {
        return packed.remove(0);
    }
    let mut message = item::concat_packed(&packed);
    if let Some(first) = digests.first() {
        message.put_u16_le(first.first);
        digests.iter().for_each(|part| message.extend_from_slice(&part.digests));
    }
    message.into()
}

pub fn decode(mut message: Bytes) -> Option<(Items, Option<DigestSpan>)> {
    let items = item::unpack(&mut message)?;
    let Ok(first) = message.try_get_u16_le() else { return Some((items, None)) };
    let (chunks, _) = message.as_chunks::<DIGEST_BYTES>();
    let digests: Vec<u64> = chunks.iter().copied().map(u64::from_le_bytes).collect();
    if usize::from(first) + digests.len() > SLOTS as usize {
        return None;
    }
    Some((items, Some(DigestSpan { first, digests })))
}

pub fn split_by_core(
    map: CoreMap,
    items: Items,
    digests: Option<&DigestSpan>,
) -> Vec<(Core, Items, Option<DigestSpan>)> {
    let (broadcasts, items): (Items, Items) =
        items.into_iter().partition(|(_, item)| item::is_broadcast(item));
    let mut by_core: Vec<Items> = vec![Vec::new(); usize::from(map.cores)];
    for (slot, item) in items {
        by_core[usize::from(map.core_of_slot(u32::from(slot)).0)].push((slot, item));
    }
    let covers = |core: Core, digests: &DigestSpan| {
        let last = u32::from(digests.first) + digests.digests.len().saturating_sub(1) as u32;
        let owner = |slot: u32| map.core_of_slot(slot.min(SLOTS - 1));
        (owner(u32::from(digests.first))..=owner(last)).contains(&core)
    };
    let part = |(core, items): (Core, Items)| {
        let digests = digests.filter(|digests| covers(core, digests)).cloned();
        let is_relevant = !items.is_empty() || digests.is_some();
        is_relevant.then(|| {
            let mut all = broadcasts.clone();
            all.extend(items);
            (core, all, digests)
        })
    };
    (0..).map(Core).zip(by_core).filter_map(part).collect()
}

/// The response to a replication message: the result of the digest comparison, if there was one.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SyncResponse {
    pub has_compared: bool,
    /// The slots in which the receiver's copy differs from the sender's publications.
    pub slots: Vec<u16>,
}

impl SyncResponse {
    pub fn encode(&self) -> Bytes {
        let mut response = Vec::with_capacity(1 + 2 * self.slots.len());
        response.put_u8(u8::from(self.has_compared));
        self.slots.iter().for_each(|slot| response.put_u16_le(*slot));
        response.into()
    }

    /// Decodes a response. An empty one means that the message was not applied.
    pub fn decode(mut response: Bytes) -> Self {
        let has_compared = response.try_get_u8() == Ok(1);
        Self {
            has_compared,
            slots: std::iter::from_fn(|| response.try_get_u16_le().ok()).collect(),
        }
    }
}

/// The response to a [`Control::Poll`](super::control::Control::Poll).
#[derive(Debug, PartialEq, Eq)]
pub struct PolledPage {
    pub slots: SlotRange,
    /// All instances that the responding node's own clients have published in these slots.
    pub items: Items,
}

impl PolledPage {
    /// The first byte of an encoded `PolledPage`. Other responses start with 0, 1 or 2.
    const TAG: u8 = 3;

    pub fn encode(&self) -> Bytes {
        [vec![Self::TAG], self.slots.encode(), item::pack(&self.items)].concat().into()
    }

    /// Decodes a peer's response as a page of replicated slots; `None` for any other response.
    pub fn decode(response: &Bytes) -> Option<Self> {
        let (&Self::TAG, rest) = response.split_first()? else { return None };
        let slots = SlotRange::decode(rest)?;
        let items = item::unpack(&mut response.slice(1 + size_of::<SlotRange>()..))?;
        Some(Self { slots, items })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polled_page_encoding_is_stable_and_distinct_from_other_responses() {
        let items = vec![(2_048, Bytes::from_static(b"x"))];
        let page = PolledPage { slots: SlotRange { first: 2_048, end: 4_096 }, items };
        let bytes = page.encode();
        assert_eq!(bytes[..], *b"\x03\0\x08\0\x10\x01\0\0\0\0\x08\x01\0\0\0x");
        assert_eq!(PolledPage::decode(&bytes), Some(page));
        assert!((0..bytes.len()).all(|end| PolledPage::decode(&bytes.slice(..end)).is_none()));
        let differences = SyncResponse { has_compared: true, slots: vec![0, 1, 0, 0] };
        assert_eq!(PolledPage::decode(&differences.encode()), None);
    }

    #[test]
    fn messages_round_trip_and_truncation_is_rejected() {
        let items: Items = vec![(1, Bytes::from_static(b"one")), (4_095, Bytes::new())];
        let digests = DigestSpan { first: 2_048, digests: vec![1, 2, 3] };
        let pack = |items: &Items| Bytes::from(item::pack(items));
        let encoded = encode(vec![pack(&items)], &[EncodedDigests::new(&digests)]);
        assert_eq!(decode(encoded), Some((items.clone(), Some(digests.clone()))));
        let halves = [vec![1, 2], vec![3]].map(|digests| DigestSpan { first: 2_048, digests });
        let [first, mut second] = halves.map(|half| EncodedDigests::new(&half));
        second.first = first.end_slot();
        let packs = items.iter().map(|item| pack(&vec![item.clone()])).collect();
        assert_eq!(decode(encode(packs, &[first, second])), Some((items.clone(), Some(digests))));
        let alone = encode(vec![pack(&items)], &[]);
        assert_eq!(decode(alone.clone()), Some((items, None)));
        for length in 0..alone.len() {
            assert_eq!(decode(alone.slice(..length)), None, "{length} bytes");
        }
        let beyond = DigestSpan { first: 4_095, digests: vec![1, 2] };
        assert_eq!(decode(encode(vec![pack(&Vec::new())], &[EncodedDigests::new(&beyond)])), None);
        for slots in [vec![], vec![7, 4_095]] {
            let response = SyncResponse { has_compared: true, slots };
            assert_eq!(SyncResponse::decode(response.encode()), response);
        }
        assert_eq!(SyncResponse::decode(Bytes::new()), SyncResponse::default());
    }

    #[test]
    fn split_by_core_routes_items_and_digests_to_their_owner_cores() {
        let revision = Bytes::from(item::encode_revision(1));
        let items: Items = vec![(0, Bytes::new()), (0, revision), (4_095, Bytes::new())];
        let digests = DigestSpan { first: 0, digests: vec![0; 1_500] };
        let cores = |parts: Vec<(Core, Items, Option<DigestSpan>)>| -> Vec<_> {
            parts.iter().map(|(core, items, part)| (core.0, items.len(), part.is_some())).collect()
        };
        let parts = split_by_core(CoreMap { cores: 4 }, items, Some(&digests));
        assert_eq!(cores(parts), [(0, 2, true), (1, 1, true), (3, 2, false)]);
    }
}
