//! Returns the free pages of `state.redb` to the file system.
//!
//! Measuring the used size reads the whole file. So it is measured at startup, estimated from each
//! checkpoint's changes, and measured again only if the estimate calls for a compaction.

use super::{NAME, RECORDS, StateFile};
use crate::raft::error::StoreError;
use crate::raft::limits::{
    COMPACTION_GAIN_BYTES_MIN, COMPACTION_INTERVAL, ONLINE_COMPACTION_BYTES_MAX,
};
use nacre_runtime::executor::now;
use redb::ReadableTableMetadata;
use std::time::Instant;

const PAGE_BYTES: usize = 4_096;

#[derive(Debug, Default)]
pub struct CompactionState {
    /// The disk reserve; `None` until the checkpoint is loaded.
    reserve_bytes: Option<u64>,
    /// Unused bytes that the last compaction could not free.
    residual_bytes: u64,
    attempted_at: Option<Instant>,
}

/// Estimates the space of a record. Small ones share pages that are partly filled, and a large one
/// has a page whose size is a power of two.
pub fn estimate_record_bytes(key_bytes: usize, value_bytes: usize) -> i64 {
    let bytes = key_bytes + value_bytes;
    let estimate = if bytes < PAGE_BYTES / 2 { bytes * 3 / 2 } else { bytes.next_power_of_two() };
    estimate as i64
}

impl StateFile {
    /// Compacts the file now if that is worthwhile, and from now on whenever it is. Call it when no
    /// other thread reads the file.
    ///
    /// # Errors
    /// The disk has failed. A full disk only leaves the file as large as it was.
    pub fn start_compacting(&mut self, reserve_bytes: u64) -> Result<(), StoreError> {
        self.compaction.reserve_bytes = Some(reserve_bytes);
        if self.is_compaction_worthwhile() { self.compact() } else { Ok(()) }
    }

    pub(super) fn compact_if_due(&mut self) -> Result<(), StoreError> {
        if !self.is_compaction_due() {
            return Ok(());
        }

        self.compaction.attempted_at = Some(now());
        self.measure_used_bytes()?;
        if self.is_compaction_worthwhile() && self.may_compact_online() {
            return self.compact();
        }
        Ok(())
    }

    pub(super) fn measure_used_bytes(&mut self) -> Result<(), StoreError> {
        let stats = self.file.read("measure", |txn| Ok(txn.open_table(RECORDS)?.stats()?))?;
        let used = stats.stored_bytes() + stats.metadata_bytes() + stats.fragmented_bytes();

        self.file.counters().state_used_bytes.set(used);
        self.update_allocated_bytes();
        Ok(())
    }

    pub(super) fn update_allocated_bytes(&mut self) {
        if let Ok(bytes) = self.file.context().files.allocated_bytes(NAME) {
            self.file.counters().state_allocated_bytes.set(bytes);
        }
        self.compaction.residual_bytes = self.compaction.residual_bytes.min(self.unused_bytes());
    }

    fn unused_bytes(&self) -> u64 {
        let counters = self.file.counters();
        counters.state_allocated_bytes.get().saturating_sub(counters.state_used_bytes.get())
    }

    /// Whether the node rejects writes for lack of space, or is about to.
    fn is_at_reserve(&self) -> bool {
        let reserve = self.compaction.reserve_bytes.unwrap_or(0);
        self.file.counters().free_bytes.get() < reserve.saturating_add(reserve / 4)
    }

    fn is_compaction_worthwhile(&self) -> bool {
        let gain = self.unused_bytes().saturating_sub(self.compaction.residual_bytes);
        let used = self.file.counters().state_used_bytes.get();

        gain >= COMPACTION_GAIN_BYTES_MIN && (gain >= used / 4 || self.is_at_reserve())
    }

    fn may_compact_online(&self) -> bool {
        self.file.counters().state_used_bytes.get() <= ONLINE_COMPACTION_BYTES_MAX
            || self.is_at_reserve()
    }

    fn is_compaction_due(&self) -> bool {
        let is_idle = self.install.is_none() && self.readers.is_empty();
        let is_usable = self.compaction.reserve_bytes.is_some()
            && self.file.is_healthy()
            && self.file.context().file_loss().is_none();
        let is_recent =
            self.compaction.attempted_at.is_some_and(|at| now() - at < COMPACTION_INTERVAL);

        is_idle
            && is_usable
            && (!is_recent || self.is_at_reserve())
            && self.may_compact_online()
            && self.is_compaction_worthwhile()
    }

    /// Compacts the file in place. No reader and no installation may be open.
    pub fn compact(&mut self) -> Result<(), StoreError> {
        let started_at = now();
        let before_bytes = self.file.counters().state_allocated_bytes.get();
        let compacted = self.file.compact();

        self.space_checked_at = None;
        self.check_disk();
        self.compaction.residual_bytes = self.unused_bytes();

        match compacted {
            Ok(()) => {
                self.file.counters().compactions.add(1);
                tracing::info!(
                    target: "nacre::raft::group",
                    before_bytes,
                    after_bytes = self.file.counters().state_allocated_bytes.get(),
                    duration_ms = (now() - started_at).as_millis() as u64,
                    "compacted state.redb"
                );
                Ok(())
            }
            // A free page needs disk space if it was never written, or on a copy-on-write disk.
            Err(StoreError::Full(reason)) => {
                tracing::warn!(
                    target: "nacre::raft::group",
                    error = reason,
                    "failed to compact state.redb"
                );
                self.reopen().map(drop)
            }
            Err(error) => Err(error),
        }
    }
}
