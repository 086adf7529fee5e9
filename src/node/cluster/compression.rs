//! Compression of pages and batches of replication items (`formats.md`), between nodes and in
//! the `instances` file. The instances of a service repeat most of their bytes.
//!
//! Single changes are not compressed, because that would cost as much as their registration.
//! Changes form a large batch only while their link is behind, or while clients move.

use super::limits::MESSAGE_BYTES_MAX;
use bytes::Bytes;
use flate2::bufread::{DeflateDecoder, DeflateEncoder};
use nacre_transport::DEFLATE_LEVEL;
use std::io::Read;

/// Starts a compressed page, in place of the number of items.
const MARKER: [u8; 4] = [0xff; 4];

/// A smaller message is sent as it is.
const COMPRESSED_BYTES_MIN: usize = 4 << 10;

/// The byte after a comparison's response by which a node announces that it accepts compression.
/// Older nodes ignore it, because it is too short to be a slot.
const ACCEPTS_COMPRESSION: u8 = 1;

pub fn is_compressed(page: &[u8]) -> bool {
    page.starts_with(&MARKER)
}

pub fn compress(page: &[u8]) -> Vec<u8> {
    let mut compressed = MARKER.to_vec();
    let mut encoder = DeflateEncoder::new(page, DEFLATE_LEVEL);
    encoder.read_to_end(&mut compressed).expect("compression in memory does not fail");
    compressed
}

/// Returns a page, decompressed if necessary. `None` if that fails, or gives more than `bytes_max`.
pub fn decompress(page: Bytes, bytes_max: usize) -> Option<Bytes> {
    let Some(deflated) = page.strip_prefix(&MARKER) else { return Some(page) };

    let mut plain = Vec::new();
    DeflateDecoder::new(deflated).take(bytes_max as u64 + 1).read_to_end(&mut plain).ok()?;
    (plain.len() <= bytes_max).then(|| plain.into())
}

/// Prepares a replication message for a peer. Compresses it if it is large and that is allowed.
pub(super) fn encode_message(message: Bytes, peer_accepts: bool) -> Bytes {
    let has_suitable_size = (COMPRESSED_BYTES_MIN..=MESSAGE_BYTES_MAX).contains(&message.len());
    if !(peer_accepts && has_suitable_size) {
        return message;
    }

    let compressed = compress(&message);
    if compressed.len() < message.len() { compressed.into() } else { message }
}

pub(super) fn decode_message(message: Bytes) -> Option<Bytes> {
    decompress(message, MESSAGE_BYTES_MAX)
}

/// Whether a response is the result of a digest comparison: a flag and slots of two bytes each.
fn is_comparison(response: &[u8]) -> bool {
    matches!(response.first(), Some(0 | 1))
}

/// Adds this node's announcement to its response to a replication message.
pub(super) fn announce(response: Bytes) -> Bytes {
    match is_comparison(&response) {
        true => [&response[..], &[ACCEPTS_COMPRESSION]].concat().into(),
        false => response,
    }
}

/// Whether a peer's response has the announcement.
pub(super) fn is_announced(response: &[u8]) -> bool {
    is_comparison(response)
        && response.len().is_multiple_of(2)
        && response.last().is_some_and(|flags| flags & ACCEPTS_COMPRESSION != 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::distro::item;
    use nacre_shards::distro::message::{self, SyncResponse};

    /// The sample in `formats.md`.
    #[test]
    fn compressed_page_has_a_stable_format() {
        let page =
            Bytes::from_static(b"\xff\xff\xff\xff\x63\x64\x60\x60\x60\x67\x60\x04\x92\x15\x00");
        let items = vec![(7, Bytes::from_static(b"x"))];

        assert_eq!(decode_message(page.clone()), Some(item::pack(&items).into()));
        assert_eq!(message::decode(page), None, "an older node applies nothing of it");
    }

    #[test]
    fn decompression_rejects_corrupt_and_oversized_pages() {
        let page = Bytes::from(compress(&[7; 1_000]));
        assert_eq!(decompress(page.clone(), 1_000).unwrap(), [7; 1_000][..]);
        assert_eq!(decompress(page, 999), None);
        assert_eq!(decompress(Bytes::from_static(&[0xff; 9]), 1_000), None);
    }

    #[test]
    fn only_large_messages_are_compressed_and_only_for_peers_that_accept_it() {
        let pack = |bytes| Bytes::from(item::pack(&vec![(0, vec![1; bytes].into())]));
        let (large, small) = (pack(COMPRESSED_BYTES_MIN), pack(COMPRESSED_BYTES_MIN / 2));

        assert!(is_compressed(&encode_message(large.clone(), true)));
        assert_eq!(decode_message(encode_message(large.clone(), true)), Some(large.clone()));
        assert_eq!(encode_message(large.clone(), false), large);
        assert_eq!(encode_message(small.clone(), true), small);
    }

    #[test]
    fn announcement_does_not_change_the_meaning_of_a_response() {
        for slots in [vec![], vec![0x0101, 7]] {
            let response = SyncResponse { has_compared: true, slots };
            let announced = announce(response.encode());

            assert!(is_announced(&announced) && !is_announced(&response.encode()));
            assert_eq!(SyncResponse::decode(announced), response);
        }
        assert!(announce(Bytes::new()).is_empty());
    }
}
