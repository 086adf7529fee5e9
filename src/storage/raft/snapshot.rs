//! Snapshots: a sequence of checksummed chunks, read from a checkpoint while later ones are
//! written, or received from another member.

use super::encoding::Totals;
use super::error::StoreError;
use super::store::Store;
use super::store::state_file::RecordCursor;
use bytes::Bytes;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;

/// The next chunk; `None` after the last one.
pub type ChunkResult = Result<Option<Bytes>, StoreError>;

/// A source of chunks: a local checkpoint, or a network connection.
pub trait ChunkSource {
    fn next(&mut self) -> Pin<Box<dyn Future<Output = ChunkResult> + '_>>;
}

/// A snapshot's chunks, and the totals that its sender declared for verifying them.
pub struct SnapshotStream {
    /// Expected totals, checked against the received chunks before the snapshot is installed.
    pub totals: Option<Totals>,
    pub chunks: Box<dyn ChunkSource>,
}

impl fmt::Debug for SnapshotStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotStream").field("totals", &self.totals).finish_non_exhaustive()
    }
}

/// A copy of the whole state at one position of the log, for a backup.
pub struct BackupSnapshot {
    /// The Raft term and index of the last log entry that the copy includes.
    pub term: u64,
    pub index: u64,
    pub totals: Totals,
    pub chunks: Box<dyn ChunkSource>,
}

pub struct CheckpointReader {
    store: Rc<Store>,
    reader: u64,
    cursor: Option<RecordCursor>,
    ended: bool,
}

impl CheckpointReader {
    /// `reader` is the id of an open reader of the state file. It is closed on drop.
    pub fn new(store: Rc<Store>, reader: u64) -> Self {
        Self { store, reader, cursor: None, ended: false }
    }

    async fn next_chunk(&mut self) -> ChunkResult {
        if self.ended {
            return Ok(None);
        }
        let (reader, cursor) = (self.reader, self.cursor.take());
        let (chunk, cursor) =
            self.store.run_state_job(move |file| file.read_chunk(reader, cursor)).await?;
        self.ended = cursor.is_none();
        self.cursor = cursor;
        Ok(Some(chunk))
    }
}

impl ChunkSource for CheckpointReader {
    fn next(&mut self) -> Pin<Box<dyn Future<Output = ChunkResult> + '_>> {
        Box::pin(self.next_chunk())
    }
}

impl Drop for CheckpointReader {
    fn drop(&mut self) {
        let reader = self.reader;
        self.store.spawn_state_job(move |file| file.close_reader(reader));
    }
}
