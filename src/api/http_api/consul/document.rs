//! Builds a Consul response's encoded rows incrementally, to be shared by all clients that get it.

use super::pace::wait_for_budget;
use bytes::Bytes;
use nacre_node::memory::unsent::UnsentResponseGuard;
use nacre_shards::message::result::CallError;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use twox_hash::XxHash3_64;

pub const CHUNK_BYTES: usize = 128 << 10;

/// Maximum size of a Consul response: about 200,000 health checks, or a million service names.
const DOCUMENT_BYTES_MAX: usize = 64 << 20;

const ROW_OVERHEAD_BYTES: usize = 96;

/// A response body without its enclosing brackets: comma-separated JSON values or object members.
#[derive(Default)]
pub struct Document {
    pub chunks: Vec<Bytes>,
    pub bytes: usize,
    /// A 48-bit digest of the rows that is the same on every node; 0 if there are no rows.
    pub digest: u64,
    /// The rows that a later document can reuse, as slices of `chunks`, ordered by their source.
    reusable_rows: Vec<(Source, Bytes)>,
    _memory: UnsentResponseGuard,
}

/// A hash of everything from which some rows were made.
pub type Source = u64;

impl Document {
    pub fn rows_from(&self, source: Source) -> impl Iterator<Item = &Bytes> {
        let first = self.reusable_rows.partition_point(|(it, _)| *it < source);
        let rest = self.reusable_rows[first..].iter();
        rest.take_while(move |(it, _)| *it == source).map(|(_, row)| row)
    }
}

/// The rows of a document being built. Sorted, because instance order differs between nodes.
#[derive(Default)]
pub struct Rows {
    rows: BTreeMap<Bytes, Option<Source>>,
    bytes: usize,
    memory: UnsentResponseGuard,
}

impl Rows {
    pub fn add(&mut self, row: &[u8]) {
        self.insert(Bytes::copy_from_slice(row), None);
    }

    pub fn add_reusable(&mut self, row: Bytes, source: Source) {
        self.insert(row, Some(source));
    }

    fn insert(&mut self, row: Bytes, source: Option<Source>) {
        // Equal rows name the same service, so they have the same source.
        if let Entry::Vacant(entry) = self.rows.entry(row) {
            self.bytes += entry.key().len() + 1;
            entry.insert(source);
        }
    }

    pub fn check_size_and_reserve(&mut self) -> Result<(), CallError> {
        if self.bytes > DOCUMENT_BYTES_MAX {
            return Err(CallError::busy("the response would exceed 64 MiB; narrow the query"));
        }
        self.memory.reserve_bytes(self.bytes + self.rows.len() * ROW_OVERHEAD_BYTES)
    }

    pub async fn into_document(mut self) -> Result<Document, CallError> {
        self.check_size_and_reserve()?;
        if self.rows.is_empty() {
            return Ok(Document::default());
        }

        let (mut chunks, mut reusable_rows, mut hash) = (Vec::new(), Vec::new(), 0);
        let mut rows = self.rows.into_iter().peekable();
        while rows.peek().is_some() {
            wait_for_budget(4 * self.bytes.min(CHUNK_BYTES)).await;
            let (mut chunk, mut ranges) = (Vec::new(), Vec::new());
            while let Some((row, source)) = rows.next_if(|_| chunk.len() < CHUNK_BYTES) {
                ranges.extend(source.map(|it| (it, chunk.len()..chunk.len() + row.len())));
                chunk.extend_from_slice(&row);
                chunk.extend(rows.peek().map(|_| b','));
            }

            hash = XxHash3_64::oneshot_with_seed(hash, &chunk);
            let chunk = Bytes::from(chunk.into_boxed_slice());
            reusable_rows.extend(ranges.into_iter().map(|(it, range)| (it, chunk.slice(range))));
            chunks.push(chunk);
        }

        reusable_rows.sort_unstable_by_key(|(source, _)| *source);
        let (bytes, digest) = (self.bytes - 1, hash >> 16);
        Ok(Document { chunks, bytes, digest, reusable_rows, _memory: self.memory })
    }
}
