//! The format of `log.wal`. All numbers are little-endian. Invalid input never panics.
//!
//! The file is one header block, then slots of equal size. A slot is one header block, then
//! commits. A commit begins at a block boundary: its header, its records, and zeros up to the next
//! block. At most one commit is written and not yet synced, and each header fits into one sector.
//! So a power cut can only corrupt the last commit.
//!
//! All checksums are seeded with a secret per-file random number (the salt), so client data can
//! never look like a header.

use crate::raft::DecodeError;
use crate::raft::encoding::{decode_log_id, decode_vote, encode_log_id, encode_vote};
use crate::raft::store::redb_file::Identity;
use crate::raft::types::{LogId, Vote};
use bytes::{Buf, BufMut, Bytes};

/// Alignment of all writes. Equals the system's page size, which avoids a read-modify-write.
pub const BLOCK_BYTES: usize = 4_096;

pub const SLOT_HEAD_BYTES: usize = BLOCK_BYTES;

/// Size of a commit's header, which precedes its records.
pub const COMMIT_HEAD_BYTES: usize = 32;

/// Size of a log record's header: kind, key and length.
pub const RECORD_HEAD_BYTES: usize = 13;

const FILE_MAGIC: &[u8; 8] = b"nacrelog";
const SLOT_MAGIC: u32 = u32::from_le_bytes(*b"slot");
const COMMIT_MAGIC: u32 = u32::from_le_bytes(*b"comm");

/// The version of this format. Other versions are rejected.
pub const FORMAT_VERSION: u32 = 1;

/// Largest size of a slot. Beginning a slot costs an additional sync, which many commits share.
pub const SLOT_BYTES_MAX: usize = 2 << 20;

/// Smallest size of a slot, for small disks. It must hold the longest record.
pub const SLOT_BYTES_MIN: usize = 64 << 10;

/// A log slot takes at most 1/N of the disk space that is free when the log file is created.
const FREE_SPACE_DIVISOR: u64 = 256;

const _: () = assert!(SLOT_BYTES_MIN.is_multiple_of(BLOCK_BYTES));
const _: () = assert!(SLOT_BYTES_MAX.is_multiple_of(BLOCK_BYTES));

pub fn slot_bytes_for_free_space(free_bytes: u64) -> usize {
    let part = usize::try_from(free_bytes / FREE_SPACE_DIVISOR).unwrap_or(SLOT_BYTES_MAX);
    (part / BLOCK_BYTES * BLOCK_BYTES).clamp(SLOT_BYTES_MIN, SLOT_BYTES_MAX)
}

/// The header of the log file, which never changes after the file is created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileHeader {
    pub identity: Identity,
    /// The seed of all checksums in the file.
    pub salt: u64,
    pub slot_bytes: usize,
}

impl FileHeader {
    pub fn encode(&self) -> Vec<u8> {
        let mut block = Vec::with_capacity(BLOCK_BYTES);
        block.put_slice(FILE_MAGIC);
        block.put_u32_le(0);
        block.put_u32_le(FORMAT_VERSION);
        block.put_u64_le(self.identity.node);
        block.put_u128_le(self.identity.cluster);
        block.put_u64_le(self.salt);
        block.put_u32_le(self.slot_bytes as u32);
        let checksum = crc32c::crc32c(&block[12..]);
        block[8..12].copy_from_slice(&checksum.to_le_bytes());
        block.resize(BLOCK_BYTES, 0);
        block
    }

    /// Fails if the block is not a valid file header, or was written by a newer version.
    pub fn decode(block: &[u8; BLOCK_BYTES]) -> Result<Self, DecodeError> {
        let mut rest = &block[..];
        let mut magic = [0; 8];
        rest.copy_to_slice(&mut magic);
        let checksum = rest.get_u32_le();
        // The checksum covers the 40 bytes after it.
        if &magic != FILE_MAGIC || checksum != crc32c::crc32c(&rest[..40]) {
            return Err(DecodeError::Invalid("log file header"));
        }
        match rest.get_u32_le() {
            FORMAT_VERSION => {}
            newer if newer > FORMAT_VERSION => {
                return Err(DecodeError::NewerFormat { found: newer, supported: FORMAT_VERSION });
            }
            older => {
                return Err(DecodeError::OutOfRange {
                    field: "format version",
                    value: older as usize,
                });
            }
        }
        let identity = Identity { node: rest.get_u64_le(), cluster: rest.get_u128_le() };
        let head =
            Self { identity, salt: rest.get_u64_le(), slot_bytes: rest.get_u32_le() as usize };
        let sizes = SLOT_BYTES_MIN..=SLOT_BYTES_MAX;
        if !sizes.contains(&head.slot_bytes) || !head.slot_bytes.is_multiple_of(BLOCK_BYTES) {
            return Err(DecodeError::OutOfRange { field: "slot size", value: head.slot_bytes });
        }
        Ok(head)
    }

    pub fn slot_offset(&self, slot: u32) -> u64 {
        BLOCK_BYTES as u64 + u64::from(slot) * self.slot_bytes as u64
    }

    /// The number of complete slots in a file of this size, ignoring a partly created one.
    pub fn slot_count(&self, file_bytes: u64) -> u32 {
        let slots = file_bytes.saturating_sub(BLOCK_BYTES as u64) / self.slot_bytes as u64;
        u32::try_from(slots).unwrap_or(u32::MAX)
    }

    fn checksum(&self, bytes: &[u8]) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c(&self.salt.to_le_bytes()), bytes)
    }
}

/// A log slot's header. It repeats the vote and purge point, as earlier slots may be overwritten.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SlotHeader {
    /// Sequence number of the slot, independent of its position in the file.
    pub number: u64,
    pub first_commit: u64,
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
}

impl SlotHeader {
    pub fn encode(&self, file: &FileHeader) -> Vec<u8> {
        let mut block = Vec::with_capacity(BLOCK_BYTES);
        block.put_u32_le(SLOT_MAGIC);
        block.put_u32_le(0);
        block.put_u64_le(self.number);
        block.put_u64_le(self.first_commit);
        encode_log_id(&mut block, self.purged.as_ref());
        block.put_u8(u8::from(self.vote.is_some()));
        if let Some(vote) = &self.vote {
            block.put_slice(&encode_vote(vote));
        }
        let bytes = block.len();
        block.resize(SECTOR_BYTES, 0);
        debug_assert!(bytes < SECTOR_BYTES);
        let checksum = file.checksum(&block[8..]);
        block[4..8].copy_from_slice(&checksum.to_le_bytes());
        block.resize(BLOCK_BYTES, 0);
        block
    }

    /// Decodes the header; `None` if the slot was never used.
    pub fn decode(
        file: &FileHeader,
        sector: &[u8; SECTOR_BYTES],
    ) -> Result<Option<Self>, DecodeError> {
        if sector.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        let mut rest = Bytes::copy_from_slice(sector);
        let is_slot = rest.get_u32_le() == SLOT_MAGIC;
        if !is_slot || rest.get_u32_le() != file.checksum(&rest) {
            return Err(DecodeError::Invalid("slot header"));
        }
        let (number, first_commit) = (rest.get_u64_le(), rest.get_u64_le());
        let purged = decode_log_id(&mut rest)?;
        let vote = match rest.get_u8() {
            0 => None,
            _ => Some(decode_vote(&mut rest.split_to(VOTE_BYTES))?),
        };
        Ok(Some(Self { number, first_commit, vote, purged }))
    }
}

/// The smallest unit that a disk writes whole or not at all.
pub const SECTOR_BYTES: usize = 512;

const VOTE_BYTES: usize = 17;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommitHeader {
    /// Sequence number of the containing slot, to detect stale commits in a reused slot.
    pub slot: u64,
    pub number: u64,
    /// Length of the commit's records, which `checksum` covers.
    pub bytes: u32,
    pub checksum: u32,
}

impl CommitHeader {
    /// Completes the buffer `commit` by writing the commit header to its first bytes.
    pub fn encode(file: &FileHeader, slot: u64, number: u64, commit: &mut [u8]) {
        let (mut head, body) = commit.split_at_mut(COMMIT_HEAD_BYTES);
        let checksum = file.checksum(body);
        let bytes = body.len() as u32;
        let mut rest = &mut head[8..];
        rest.put_u64_le(slot);
        rest.put_u64_le(number);
        rest.put_u32_le(bytes);
        rest.put_u32_le(checksum);
        let header_checksum = file.checksum(&head[8..32]);
        head.put_u32_le(COMMIT_MAGIC);
        head.put_u32_le(header_checksum);
    }

    /// Decodes the header of a commit; `None` if there is no commit here or it is torn.
    pub fn decode(file: &FileHeader, bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes.get(..COMMIT_HEAD_BYTES)?;
        let is_commit = rest.get_u32_le() == COMMIT_MAGIC;
        if !is_commit || rest.get_u32_le() != file.checksum(&rest[..24]) {
            return None;
        }
        Some(Self {
            slot: rest.get_u64_le(),
            number: rest.get_u64_le(),
            bytes: rest.get_u32_le(),
            checksum: rest.get_u32_le(),
        })
    }

    pub fn verified_body<'a>(&self, file: &FileHeader, commit: &'a [u8]) -> Option<&'a [u8]> {
        let end = COMMIT_HEAD_BYTES.checked_add(self.bytes as usize)?;
        let body = commit.get(COMMIT_HEAD_BYTES..end)?;
        (file.checksum(body) == self.checksum).then_some(body)
    }

    pub fn padded_len(&self) -> usize {
        (COMMIT_HEAD_BYTES + self.bytes as usize).next_multiple_of(BLOCK_BYTES)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum LogRecordKind {
    /// A part of a log entry ([`crate::raft::encoding::StoredEntry::write_rows`]), with its key.
    Row = 1,
    Vote = 2,
    /// Removes all log entries whose index is at least the record's key.
    Truncate = 3,
    /// Purges all entries up to the log ID in the record.
    Purge = 4,
    /// Marks a clean shutdown: all earlier commits must be complete.
    Closed = 5,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRecord<'a> {
    pub kind: LogRecordKind,
    pub key: u64,
    pub bytes: &'a [u8],
}

/// Appends a record and returns its zeroed payload of length `bytes` for the caller to fill.
pub fn append_record(into: &mut Vec<u8>, kind: LogRecordKind, key: u64, bytes: usize) -> &mut [u8] {
    into.put_u8(kind as u8);
    into.put_u64_le(key);
    into.put_u32_le(bytes as u32);
    let begin = into.len();
    into.resize(begin + bytes, 0);
    &mut into[begin..]
}

/// Decodes the next record of a verified commit. Fails if it is invalid or has a newer format.
pub fn decode_record<'a>(body: &mut &'a [u8]) -> Result<LogRecord<'a>, DecodeError> {
    let truncated = || DecodeError::Truncated("log record");
    if body.len() < RECORD_HEAD_BYTES {
        return Err(truncated());
    }
    let kind = match body.get_u8() {
        1 => LogRecordKind::Row,
        2 => LogRecordKind::Vote,
        3 => LogRecordKind::Truncate,
        4 => LogRecordKind::Purge,
        5 => LogRecordKind::Closed,
        unknown => return Err(DecodeError::UnknownKind { what: "log record", kind: unknown }),
    };
    let key = body.get_u64_le();
    let length = body.get_u32_le() as usize;
    let (bytes, rest) = body.split_at_checked(length).ok_or_else(truncated)?;
    *body = rest;
    Ok(LogRecord { kind, key, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::log_id;

    fn file_header() -> FileHeader {
        let identity = Identity { node: 7, cluster: 8 };
        FileHeader { identity, salt: 9, slot_bytes: SLOT_BYTES_MIN }
    }

    fn sector(block: &[u8]) -> &[u8; SECTOR_BYTES] {
        block.first_chunk().unwrap()
    }

    #[test]
    fn headers_round_trip_and_detect_bit_flips() {
        let block: [u8; BLOCK_BYTES] = file_header().encode().try_into().unwrap();
        assert_eq!(FileHeader::decode(&block), Ok(file_header()));
        for bit in 0..52 * 8 {
            let mut flipped = block;
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(FileHeader::decode(&flipped).is_err(), "bit {bit}");
        }
        for purged in [None, Some(log_id(3, 99))] {
            let slot = SlotHeader { number: 5, first_commit: 17, vote: None, purged };
            let block = slot.encode(&file_header());
            assert_eq!(SlotHeader::decode(&file_header(), sector(&block)), Ok(Some(slot)));
            for bit in 0..SECTOR_BYTES * 8 {
                let mut flipped = block.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert!(SlotHeader::decode(&file_header(), sector(&flipped)).is_err(), "bit {bit}");
            }
        }
        assert_eq!(SlotHeader::decode(&file_header(), &[0; SECTOR_BYTES]), Ok(None));
    }

    #[test]
    fn commit_round_trips_and_detects_bit_flips() {
        let mut commit = vec![0; COMMIT_HEAD_BYTES];
        append_record(&mut commit, LogRecordKind::Row, 42, 3).copy_from_slice(b"abc");
        append_record(&mut commit, LogRecordKind::Closed, 0, 0);
        CommitHeader::encode(&file_header(), 5, 17, &mut commit);
        let head = CommitHeader::decode(&file_header(), &commit).unwrap();
        assert_eq!((head.slot, head.number, head.padded_len()), (5, 17, BLOCK_BYTES));
        let mut body = head.verified_body(&file_header(), &commit).unwrap();
        let row = LogRecord { kind: LogRecordKind::Row, key: 42, bytes: b"abc" };
        assert_eq!(decode_record(&mut body), Ok(row));
        assert_eq!(decode_record(&mut body).unwrap().kind, LogRecordKind::Closed);
        assert!(body.is_empty() && decode_record(&mut body).is_err());
        for bit in 0..commit.len() * 8 {
            let mut flipped = commit.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let read = CommitHeader::decode(&file_header(), &flipped);
            let read = read
                .and_then(|head| head.verified_body(&file_header(), &flipped).map(<[u8]>::to_vec));
            assert_eq!(read, None, "bit {bit}");
        }
        let other = FileHeader { salt: 10, ..file_header() };
        assert_eq!(CommitHeader::decode(&other, &commit), None, "another file has another salt");
    }

    #[test]
    fn slot_size_scales_with_free_space() {
        for (free, bytes) in [(0, 64 << 10), (64 << 20, 256 << 10), (u64::MAX, 2 << 20)] {
            assert_eq!(slot_bytes_for_free_space(free), bytes);
        }
    }
}
