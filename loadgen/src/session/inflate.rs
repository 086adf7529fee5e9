//! Decompresses messages, and a list that many clients receive only once.
//!
//! One generator thread stands for thousands of hosts, and cannot inflate a large list for each.
//! A server that compresses a list once puts each push's request ID into stored deflate blocks
//! before it. The blocks after those are then equal for all clients, and their output is cached.
//! The checksum of every message is still verified. Any other message is inflated in full.

use flate2::Crc;
use nacre_client::envelope::EnvelopeError;
use nacre_client::gzip;
use std::collections::VecDeque;
use std::rc::Rc;

/// Default number of cached messages: enough for the lists that are pushed at the same time.
const CACHED_MAX: usize = 16;

/// The start of a gzip header without optional fields, and its full length (RFC 1952).
const HEADER_START: [u8; 4] = [0x1f, 0x8b, 8, 0];
const HEADER_BYTES: usize = 10;

#[derive(Debug)]
pub(super) struct Inflater {
    pub(super) capacity: usize,
    /// The newest message first.
    recent: VecDeque<CachedMessage>,
}

impl Default for Inflater {
    fn default() -> Self {
        Self { capacity: CACHED_MAX, recent: VecDeque::new() }
    }
}

#[derive(Debug)]
struct CachedMessage {
    blocks: Vec<u8>,
    /// The checksum and length of the output of `blocks`, with which `message` ends.
    checksum: Crc,
    message: Rc<Vec<u8>>,
}

/// The parts of a gzip member.
struct Member<'a> {
    /// The content of the leading stored blocks.
    prefix: Vec<u8>,
    /// All other deflate blocks.
    blocks: &'a [u8],
    trailer: u64,
}

impl<'a> Member<'a> {
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let body = bytes.get(HEADER_BYTES..).filter(|_| bytes.starts_with(&HEADER_START))?;
        let (mut blocks, trailer) = body.split_last_chunk()?;

        let mut prefix = Vec::new();
        while let [0, low, high, not_low, not_high, ref rest @ ..] = *blocks
            && [low, high] == [!not_low, !not_high]
        {
            let (content, rest) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
            prefix.extend_from_slice(content);
            blocks = rest;
        }
        Some(Self { prefix, blocks, trailer: u64::from_le_bytes(*trailer) })
    }

    /// Whether this member is `cached` with its own prefix.
    fn matches(&self, cached: &CachedMessage) -> bool {
        if self.blocks != cached.blocks {
            return false;
        }

        let mut whole = checksum(&self.prefix);
        whole.combine(&cached.checksum);
        self.trailer == u64::from(whole.amount()) << 32 | u64::from(whole.sum())
    }
}

impl Inflater {
    pub(super) fn inflate(&mut self, bytes: &[u8]) -> Result<Rc<Vec<u8>>, EnvelopeError> {
        let Some(member) = Member::parse(bytes) else { return gzip::inflate(bytes).map(Rc::new) };
        if let Some(cached) = self.recent.iter_mut().find(|cached| member.matches(cached)) {
            let prefix_len = cached.message.len() - cached.checksum.amount() as usize;
            Rc::make_mut(&mut cached.message).splice(..prefix_len, member.prefix);
            return Ok(cached.message.clone());
        }

        let message = Rc::new(gzip::inflate(bytes)?);
        self.recent.truncate(self.capacity.saturating_sub(1));
        self.recent.push_front(CachedMessage {
            blocks: member.blocks.to_vec(),
            checksum: checksum(&message[member.prefix.len()..]),
            message: message.clone(),
        });
        Ok(message)
    }
}

fn checksum(bytes: &[u8]) -> Crc {
    let mut checksum = Crc::new();
    checksum.update(bytes);
    checksum
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::bufread::DeflateEncoder;
    use std::io::Read;

    /// A gzip member with `prefix` in a stored block, followed by the compressed `list`.
    pub(in crate::session) fn member(prefix: &[u8], list: &[u8]) -> Vec<u8> {
        let len = prefix.len() as u16;
        let stored = [&[0][..], &len.to_le_bytes(), &(!len).to_le_bytes(), prefix].concat();
        let mut member = [&HEADER_START[..], &[0; 6], &stored].concat();
        DeflateEncoder::new(list, Compression::fast()).read_to_end(&mut member).unwrap();

        let whole = checksum(&[prefix, list].concat());
        member.extend(whole.sum().to_le_bytes());
        member.extend(whole.amount().to_le_bytes());
        member
    }

    #[test]
    fn equal_lists_are_inflated_once_and_keep_their_prefixes() {
        let mut inflater = Inflater::default();
        for (prefix, list) in [("9", "old"), ("10", "old"), ("11", "new"), ("8", "old")] {
            let message = inflater.inflate(&member(prefix.as_bytes(), list.as_bytes())).unwrap();
            assert_eq!(*message, [prefix, list].concat().as_bytes());
        }
        assert_eq!(inflater.recent.len(), 2);
    }

    #[test]
    fn checksum_of_a_cached_list_is_verified() {
        let mut inflater = Inflater::default();
        let mut bytes = member(b"1", b"list");
        inflater.inflate(&bytes).unwrap();

        bytes[HEADER_BYTES + 5] = b'2';
        assert_eq!(inflater.inflate(&bytes), Err(EnvelopeError::InvalidGzip));
    }
}
