//! The little-endian encoding of everything on disk. It is independent of openraft's, so upgrading
//! openraft does not change the files. Decoding validates all input and never panics.

use super::DecodeError;
use super::limits::{ADDRESS_BYTES_MAX, BATCH_COMMANDS_MAX};
use super::types::{Batch, LogId, Membership, Payload, StoredMembership, Vote, log_id, term_of};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::{Record, Table};
use openraft::impls::{BasicNode, leader_id_std};
use openraft::vote::RaftVote;
use std::collections::{BTreeMap, BTreeSet};

/// Version of the batch encoding. Other versions are rejected.
const BATCH_VERSION: u8 = 1;

/// The version of a batch that raises the cluster version. The layout is the same, but releases of
/// cluster version 1 halt at an unknown batch version, while they skip unknown commands.
const BARRIER_VERSION: u8 = 2;

/// The size of a packed batch's header, which has the version and the command count.
const BATCH_HEAD_BYTES: usize = 5;

/// The size of the length prefix before each command.
const COMMAND_HEAD_BYTES: usize = 4;

/// Packs at most [`BATCH_COMMANDS_MAX`] commands into the batch of one log entry.
pub fn pack_batch(commands: &[Bytes]) -> Batch {
    debug_assert!(commands.len() <= BATCH_COMMANDS_MAX);
    let bytes: usize = commands.iter().map(|command| COMMAND_HEAD_BYTES + command.len()).sum();
    let mut packed = BytesMut::with_capacity(BATCH_HEAD_BYTES + bytes);
    let is_barrier = commands.iter().any(|command| Command::is_raise_version(command));
    packed.put_u8(if is_barrier { BARRIER_VERSION } else { BATCH_VERSION });
    packed.put_u32_le(commands.len() as u32);
    for command in commands {
        packed.put_u32_le(command.len() as u32);
        packed.put_slice(command);
    }
    Batch(packed.freeze())
}

/// Splits a batch into its commands, without copying them.
pub fn unpack_batch(batch: &Batch) -> Result<Vec<Bytes>, DecodeError> {
    let mut rest = batch.0.clone();
    if rest.len() < BATCH_HEAD_BYTES {
        return Err(DecodeError::Truncated("batch"));
    }
    let version = rest.get_u8();
    if !matches!(version, BATCH_VERSION | BARRIER_VERSION) {
        return Err(DecodeError::BatchVersion { found: version, supported: BARRIER_VERSION });
    }
    let count = rest.get_u32_le() as usize;
    if count > BATCH_COMMANDS_MAX {
        return Err(DecodeError::OutOfRange { field: "command count", value: count });
    }
    let mut commands = Vec::with_capacity(count);
    for _ in 0..count {
        let bytes = decode_length_prefix(&mut rest)?;
        commands.push(rest.split_to(bytes));
    }
    expect_end(&rest)?;
    Ok(commands)
}

/// Reads a length, and checks that this many bytes follow.
fn decode_length_prefix(rest: &mut Bytes) -> Result<usize, DecodeError> {
    let length =
        rest.try_get_u32_le().map_err(|_| DecodeError::Truncated("length prefix"))? as usize;
    if length > rest.len() {
        return Err(DecodeError::Truncated("length-prefixed field"));
    }
    Ok(length)
}

fn expect_end(rest: &Bytes) -> Result<(), DecodeError> {
    if rest.is_empty() { Ok(()) } else { Err(DecodeError::TrailingBytes(rest.len())) }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum Kind {
    Blank = 0,
    Batch = 1,
    Membership = 2,
    /// A batch of [`BARRIER_VERSION`], which locks out releases of cluster version 1: they reject
    /// it from a leader, and refuse to start if it is in their log.
    Barrier = 3,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEntry {
    pub index: u64,
    pub term: u64,
    kind: u8,
    body: Bytes,
}

/// The header size of a stored log entry: checksum, term, kind and body length.
const ENTRY_HEAD_BYTES: usize = 17;

/// A log entry is stored as one row per part. This many low bits of the key number the parts.
const PART_BITS: u32 = 10;

/// The size of each part of a log entry but the last, chosen to fill a 32 KiB page. An unsplit
/// entry would take a power-of-two page, whose unused space is still zeroed, hashed and written.
const PART_BYTES: usize = 32_000;

const _: () = assert!(
    PART_BYTES << PART_BITS > super::limits::COMMAND_BYTES_MAX + (1 << 20),
    "the largest entry has parts enough"
);

/// The key of a log entry's first row. All of its rows sort before those of the next entry.
pub fn first_row_key(index: u64) -> u64 {
    index << PART_BITS
}

pub fn entry_index(key: u64) -> u64 {
    key >> PART_BITS
}

impl StoredEntry {
    /// Builds the stored form of an entry. The bytes of a batch are shared, not copied.
    pub fn new(id: &LogId, payload: &Payload) -> Self {
        let (kind, body) = match payload {
            Payload::Blank => (Kind::Blank, Bytes::new()),
            Payload::Normal(batch) if batch.0.first() == Some(&BARRIER_VERSION) => {
                (Kind::Barrier, batch.0.clone())
            }
            Payload::Normal(batch) => (Kind::Batch, batch.0.clone()),
            Payload::Membership(membership) => (Kind::Membership, encode_membership(membership)),
        };
        Self { index: id.index(), term: term_of(id), kind: kind as u8, body }
    }

    pub fn len(&self) -> usize {
        ENTRY_HEAD_BYTES + self.body.len()
    }

    pub fn row_count(&self) -> usize {
        self.len().div_ceil(PART_BYTES)
    }

    /// Always false: an entry has a header.
    pub fn is_empty(&self) -> bool {
        false
    }

    fn encode_header(&self) -> [u8; ENTRY_HEAD_BYTES] {
        let mut head = [0; ENTRY_HEAD_BYTES];
        let mut cursor = &mut head[..];
        cursor.put_u32_le(self.checksum());
        cursor.put_u64_le(self.term);
        cursor.put_u8(self.kind);
        cursor.put_u32_le(self.body.len() as u32);
        head
    }

    /// Writes the entry as table rows. `row` is called with each row's key, its length, and a
    /// function that writes the row's bytes into a buffer.
    pub fn write_rows<E>(
        &self,
        mut row: impl FnMut(u64, usize, &mut dyn FnMut(&mut [u8])) -> Result<(), E>,
    ) -> Result<(), E> {
        let head = self.encode_header();
        let mut key = first_row_key(self.index);
        let first = self.body.len().min(PART_BYTES - ENTRY_HEAD_BYTES);
        let (start, rest) = self.body.split_at(first);
        row(key, ENTRY_HEAD_BYTES + start.len(), &mut |mut buffer| {
            buffer.put_slice(&head);
            buffer.put_slice(start);
        })?;
        for part in rest.chunks(PART_BYTES) {
            key += 1;
            row(key, part.len(), &mut |buffer| buffer.copy_from_slice(part))?;
        }
        Ok(())
    }

    fn decode(index: u64, bytes: Vec<u8>) -> Result<Self, DecodeError> {
        let mut body = Bytes::from(bytes);
        if body.len() < ENTRY_HEAD_BYTES {
            return Err(DecodeError::EntryIncomplete(index));
        }
        let checksum = body.get_u32_le();
        let term = body.get_u64_le();
        let kind = body.get_u8();
        body.advance(4);
        let stored = Self { index, term, kind, body };
        if stored.checksum() == checksum {
            Ok(stored)
        } else {
            Err(DecodeError::EntryChecksum(index))
        }
    }

    /// Appends the wire form of the entry: its index, then the stored form.
    pub fn encode_wire(&self, into: &mut Vec<u8>) {
        into.put_u64_le(self.index);
        into.put_slice(&self.encode_header());
        into.put_slice(&self.body);
    }

    /// Decodes an entry from another member without copying its body, and verifies its checksum.
    pub fn decode_wire(bytes: &mut Bytes) -> Result<Self, DecodeError> {
        let truncated = |_| DecodeError::Truncated("log entry");
        let index = bytes.try_get_u64_le().map_err(truncated)?;
        let checksum = bytes.try_get_u32_le().map_err(truncated)?;
        let term = bytes.try_get_u64_le().map_err(truncated)?;
        let kind = bytes.try_get_u8().map_err(truncated)?;
        let length = decode_length_prefix(bytes)?;
        let stored = Self { index, term, kind, body: bytes.split_to(length) };
        if stored.checksum() == checksum {
            Ok(stored)
        } else {
            Err(DecodeError::EntryChecksum(index))
        }
    }

    /// The checksum over index, term, kind and body. Including the index detects a misplaced entry.
    fn checksum(&self) -> u32 {
        let mut head = [0; 17];
        head[..8].copy_from_slice(&self.index.to_le_bytes());
        head[8..16].copy_from_slice(&self.term.to_le_bytes());
        head[16] = self.kind;
        crc32c::crc32c_append(crc32c::crc32c(&head), &self.body)
    }

    pub fn id(&self) -> LogId {
        log_id(self.term, self.index)
    }

    /// Decodes the entry's payload for openraft. Fails if a newer nacre release wrote it.
    pub fn payload(&self) -> Result<Payload, DecodeError> {
        match self.kind {
            kind if kind == Kind::Blank as u8 => Ok(Payload::Blank),
            kind if kind == Kind::Batch as u8 || kind == Kind::Barrier as u8 => {
                Ok(Payload::Normal(Batch(self.body.clone())))
            }
            kind if kind == Kind::Membership as u8 => {
                Ok(Payload::Membership(decode_membership(&mut self.body.clone())?))
            }
            kind => Err(DecodeError::EntryKind { index: self.index, kind }),
        }
    }
}

#[derive(Debug, Default)]
pub struct EntryAssembler {
    bytes: Vec<u8>,
    /// The expected key of the next row, unless a new entry begins.
    next_key: u64,
}

impl EntryAssembler {
    /// Adds the next stored row of a log entry, and returns the entry once it is complete. Fails on
    /// a missing or surplus row or a wrong checksum; later entries can still be read.
    pub fn push_row(&mut self, key: u64, part: &[u8]) -> Result<Option<StoredEntry>, DecodeError> {
        let index = entry_index(key);
        let begins = self.bytes.is_empty();
        if key != if begins { first_row_key(index) } else { self.next_key } {
            let incomplete = if begins { index } else { entry_index(self.next_key) };
            self.bytes.clear();
            if !begins && key == first_row_key(index) {
                // The error refers to the previous entry; this row begins the next one.
                self.bytes.extend_from_slice(part);
                self.next_key = key + 1;
            }
            return Err(DecodeError::EntryIncomplete(incomplete));
        }
        self.bytes.extend_from_slice(part);
        self.next_key = key + 1;
        let length = self.bytes.get(ENTRY_HEAD_BYTES - 4..ENTRY_HEAD_BYTES);
        let length = length.and_then(|bytes| bytes.try_into().ok()).map(u32::from_le_bytes);
        match length {
            Some(length) if self.bytes.len() < ENTRY_HEAD_BYTES + length as usize => Ok(None),
            Some(length) if self.bytes.len() == ENTRY_HEAD_BYTES + length as usize => {
                StoredEntry::decode(index, std::mem::take(&mut self.bytes)).map(Some)
            }
            _ => {
                self.bytes.clear();
                Err(DecodeError::EntryIncomplete(index))
            }
        }
    }

    pub fn incomplete_entry_index(&self) -> Option<u64> {
        (!self.bytes.is_empty()).then(|| entry_index(self.next_key))
    }

    pub fn check_complete(&self) -> Result<(), DecodeError> {
        match self.incomplete_entry_index() {
            None => Ok(()),
            Some(index) => Err(DecodeError::EntryIncomplete(index)),
        }
    }
}

/// Prefixes a metadata value with a checksum over its key and value.
pub fn add_checksum(key: &str, value: &[u8]) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(4 + value.len());
    sealed.put_u32_le(value_checksum(key, value));
    sealed.put_slice(value);
    sealed
}

pub fn strip_checksum(key: &str, mut sealed: &[u8]) -> Result<Bytes, DecodeError> {
    let checksum =
        sealed.try_get_u32_le().map_err(|_| DecodeError::RecordTruncated(key.to_owned()))?;
    if checksum == value_checksum(key, sealed) {
        Ok(Bytes::copy_from_slice(sealed))
    } else {
        Err(DecodeError::RecordChecksum(key.to_owned()))
    }
}

fn value_checksum(key: &str, value: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(key.as_bytes()), value)
}

/// Encodes a vote: term, candidate, and whether a quorum granted it.
pub fn encode_vote(vote: &Vote) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(17);
    bytes.put_u64_le(vote.leader_id().term);
    bytes.put_u64_le(vote.leader_id().voted_for);
    bytes.put_u8(u8::from(vote.is_committed()));
    bytes
}

pub fn decode_vote(bytes: &mut Bytes) -> Result<Vote, DecodeError> {
    let truncated = |_| DecodeError::Truncated("vote");
    let term = bytes.try_get_u64_le().map_err(truncated)?;
    let node = bytes.try_get_u64_le().map_err(truncated)?;
    let committed = bytes.try_get_u8().map_err(truncated)? != 0;
    expect_end(bytes)?;
    Ok(Vote::from_leader_id(leader_id_std::LeaderId { term, voted_for: node }, committed))
}

pub fn encode_log_id(into: &mut Vec<u8>, id: Option<&LogId>) {
    into.put_u8(u8::from(id.is_some()));
    if let Some(id) = id {
        into.put_u64_le(term_of(id));
        into.put_u64_le(id.index());
    }
}

pub fn decode_log_id(bytes: &mut Bytes) -> Result<Option<LogId>, DecodeError> {
    let truncated = |_| DecodeError::Truncated("log id");
    if bytes.try_get_u8().map_err(truncated)? == 0 {
        return Ok(None);
    }
    let term = bytes.try_get_u64_le().map_err(truncated)?;
    Ok(Some(log_id(term, bytes.try_get_u64_le().map_err(truncated)?)))
}

/// Encodes the members: the voters of each configuration, then the addresses of all members.
pub fn encode_membership(membership: &Membership) -> Bytes {
    let mut bytes = BytesMut::new();
    let configs = membership.get_joint_config();
    bytes.put_u32_le(configs.len() as u32);
    for config in configs {
        bytes.put_u32_le(config.len() as u32);
        for node in config {
            bytes.put_u64_le(*node);
        }
    }
    let nodes: Vec<_> = membership.nodes().collect();
    bytes.put_u32_le(nodes.len() as u32);
    for (id, node) in nodes {
        bytes.put_u64_le(*id);
        bytes.put_u32_le(node.addr.len() as u32);
        bytes.put_slice(node.addr.as_bytes());
    }
    bytes.freeze()
}

pub fn decode_membership(bytes: &mut Bytes) -> Result<Membership, DecodeError> {
    let truncated = |_| DecodeError::Truncated("membership");
    let mut configs = Vec::new();
    for _ in 0..bytes.try_get_u32_le().map_err(truncated)? {
        let mut config = BTreeSet::new();
        for _ in 0..bytes.try_get_u32_le().map_err(truncated)? {
            config.insert(bytes.try_get_u64_le().map_err(truncated)?);
        }
        configs.push(config);
    }
    let mut nodes = BTreeMap::new();
    for _ in 0..bytes.try_get_u32_le().map_err(truncated)? {
        let id = bytes.try_get_u64_le().map_err(truncated)?;
        let length = decode_length_prefix(bytes)?;
        if length > ADDRESS_BYTES_MAX {
            return Err(DecodeError::OutOfRange { field: "address length", value: length });
        }
        let addr = String::from_utf8(bytes.split_to(length).to_vec());
        let addr = addr.map_err(|_| DecodeError::Invalid("UTF-8 in an address"))?;
        nodes.insert(id, BasicNode { addr });
    }
    expect_end(bytes)?;
    if configs.is_empty() && nodes.is_empty() {
        return Ok(Membership::default());
    }
    Membership::new(configs, nodes).map_err(|error| DecodeError::Membership(error.to_string()))
}

pub fn encode_stored_membership(membership: &StoredMembership) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_log_id(&mut bytes, membership.log_id().as_ref());
    bytes.put_slice(&encode_membership(membership.membership()));
    bytes
}

pub fn decode_stored_membership(mut bytes: Bytes) -> Result<StoredMembership, DecodeError> {
    let id = decode_log_id(&mut bytes)?;
    Ok(StoredMembership::new(id, decode_membership(&mut bytes)?))
}

/// The checksum of a record, over its table, key length, key and value.
pub fn record_checksum(table: Table, key: &[u8], value: &[u8]) -> u32 {
    let mut head = [0; 5];
    head[0] = table as u8;
    head[1..].copy_from_slice(&(key.len() as u32).to_le_bytes());
    let crc = crc32c::crc32c_append(crc32c::crc32c(&head), key);
    crc32c::crc32c_append(crc, value)
}

pub fn table_of(byte: u8) -> Option<Table> {
    Table::ALL.into_iter().find(|table| *table as u8 == byte)
}

/// The number of records in each table, and an order-independent checksum over them. When a
/// checkpoint is read, its stored totals are compared with the totals of its records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Totals(pub BTreeMap<u8, TableTotal>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TableTotal {
    pub count: u64,
    pub digest: u64,
}

impl Totals {
    pub fn add_record(&mut self, table: u8, checksum: u32, value_bytes: usize) {
        let total = self.0.entry(table).or_default();
        total.count += 1;
        total.digest = total.digest.wrapping_add(record_digest(checksum, value_bytes));
    }

    pub fn remove(&mut self, table: u8, checksum: u32, value_bytes: usize) {
        let total = self.0.entry(table).or_default();
        total.count = total.count.wrapping_sub(1);
        total.digest = total.digest.wrapping_sub(record_digest(checksum, value_bytes));
        if *total == TableTotal::default() {
            self.0.remove(&table);
        }
    }

    pub fn without_disk_only_tables(&self) -> Self {
        let mut loaded = self.clone();
        loaded.0.remove(&(Table::DISK_ONLY as u8));
        loaded
    }

    pub fn record_count(&self) -> u64 {
        self.0.values().fold(0, |sum, total| sum.saturating_add(total.count))
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.0.len() * 17);
        for (table, total) in &self.0 {
            bytes.put_u8(*table);
            bytes.put_u64_le(total.count);
            bytes.put_u64_le(total.digest);
        }
        bytes
    }

    pub fn decode(mut bytes: Bytes) -> Result<Self, DecodeError> {
        let truncated = |_| DecodeError::Truncated("table summary");
        let mut totals = BTreeMap::new();
        while !bytes.is_empty() {
            let table = bytes.try_get_u8().map_err(truncated)?;
            let count = bytes.try_get_u64_le().map_err(truncated)?;
            let digest = bytes.try_get_u64_le().map_err(truncated)?;
            totals.insert(table, TableTotal { count, digest });
        }
        Ok(Self(totals))
    }
}

/// Mixes a checksum and a length with the SplitMix64 finalizer, so that sums rarely collide.
fn record_digest(checksum: u32, value_bytes: usize) -> u64 {
    let mut mixed = (u64::from(checksum) << 32) ^ value_bytes as u64;
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Encodes one snapshot chunk: a checksum, then records with their lengths.
pub fn encode_chunk<'a>(records: impl Iterator<Item = (u8, &'a [u8], &'a [u8])>) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_u32_le(0);
    for (table, key, value) in records {
        bytes.put_u8(table);
        bytes.put_u32_le(key.len() as u32);
        bytes.put_u32_le(value.len() as u32);
        bytes.put_slice(key);
        bytes.put_slice(value);
    }
    let checksum = crc32c::crc32c(&bytes[4..]);
    bytes[..4].copy_from_slice(&checksum.to_le_bytes());
    bytes.freeze()
}

/// Verifies a snapshot chunk and decodes its records, without copying them.
pub fn decode_chunk(mut bytes: Bytes) -> Result<Vec<Record>, DecodeError> {
    let truncated = |_| DecodeError::Truncated("snapshot chunk");
    let checksum = bytes.try_get_u32_le().map_err(truncated)?;
    if checksum != crc32c::crc32c(&bytes) {
        return Err(DecodeError::ChunkChecksum);
    }
    let mut records = Vec::new();
    while !bytes.is_empty() {
        let table_id = bytes.try_get_u8().map_err(truncated)?;
        let table = table_of(table_id).ok_or(DecodeError::UnknownTable(table_id))?;
        let key = bytes.try_get_u32_le().map_err(truncated)? as usize;
        let value = bytes.try_get_u32_le().map_err(truncated)? as usize;
        if key.saturating_add(value) > bytes.len() {
            return Err(DecodeError::Truncated("snapshot record"));
        }
        let key = bytes.split_to(key);
        records.push(Record { table, key, value: Some(bytes.split_to(value)) });
    }
    Ok(records)
}

#[cfg(test)]
mod tests;
