//! The encoded rows of a response, built in slices and shared by all clients that receive them.

use super::instance::truncate_digest;
use super::pace::pace;
use crate::http_api::unsent::Unsent;
use bytes::Bytes;
use nacre_shards::message::answer::Refused;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// The size at which a chunk of a document ends.
pub const PIECE_BYTES: usize = 128 << 10;

/// The size of a document: some 200,000 checks, or a million names.
const DOCUMENT_BYTES_MAX: usize = 64 << 20;

/// Memory of a row in [`Rows`], besides its text.
const ROW_OVERHEAD_BYTES: usize = 32;

/// JSON values or members, separated by commas.
#[derive(Default)]
pub struct Document {
    pub pieces: Vec<Bytes>,
    pub bytes: usize,
    /// The same on every node; 0 if there are no rows.
    pub digest: u64,
    _memory: Unsent,
}

/// The rows of a document that is being built. They are sorted, because the order of instances
/// differs between nodes.
#[derive(Default)]
pub struct Rows {
    rows: BTreeSet<Box<[u8]>>,
    bytes: usize,
    memory: Unsent,
}

impl Rows {
    pub fn add(&mut self, row: &[u8]) {
        if self.rows.insert(row.into()) {
            self.bytes += row.len() + 1;
        }
    }

    /// Fails if the rows so far exceed the size limit or the memory budget.
    pub fn check_size(&mut self) -> Result<(), Refused> {
        if self.bytes > DOCUMENT_BYTES_MAX {
            return Err(Refused::busy("the response would exceed 64 MiB; narrow the query"));
        }
        self.memory.resize(self.bytes + self.rows.len() * ROW_OVERHEAD_BYTES)
    }

    pub async fn finish(mut self) -> Result<Document, Refused> {
        self.check_size()?;
        if self.rows.is_empty() {
            return Ok(Document::default());
        }
        let (mut pieces, mut hasher) = (Vec::new(), Sha256::new());
        let mut rows = self.rows.into_iter().peekable();
        while rows.peek().is_some() {
            pace(4 * self.bytes.min(PIECE_BYTES)).await;
            let mut piece = Vec::new();
            while let Some(row) = rows.next_if(|_| piece.len() < PIECE_BYTES) {
                piece.extend_from_slice(&row);
                piece.extend(rows.peek().map(|_| b','));
            }
            hasher.update(&piece);
            pieces.push(piece.into_boxed_slice().into());
        }
        let (bytes, digest) = (self.bytes - 1, truncate_digest(&hasher.finalize()));
        Ok(Document { pieces, bytes, digest, _memory: self.memory })
    }
}
