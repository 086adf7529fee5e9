//! Replaces the checkpoint with a snapshot from another member. This happens in one transaction, so
//! that a crash or an invalid chunk leaves the old checkpoint in place.

use super::{
    CheckpointMeta, META, RECORDS, StateFile, check_totals, write_checkpoint_meta, write_record,
};
use crate::raft::encoding::{Totals, decode_chunk};
use crate::raft::error::StoreError;
use crate::raft::store::redb_file::FileError;
use crate::raft::types::{LogId, StoredMembership};
use bytes::Bytes;
use nacre_shards::durable::Record;
use redb::WriteTransaction;
use std::fmt;

pub struct SnapshotInstall {
    txn: WriteTransaction,
    totals: Totals,
    used_bytes: u64,
}

impl fmt::Debug for SnapshotInstall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Install").field("totals", &self.totals).finish_non_exhaustive()
    }
}

impl StateFile {
    pub fn begin_install(&mut self) -> Result<(), StoreError> {
        self.install = None;
        // A member that has lost a file must not acknowledge a snapshot.
        if let Some(loss) = self.file.context().file_loss() {
            return Err(loss);
        }

        let mut txn = self.file.begin_write("install a snapshot")?;
        txn.set_quick_repair(true);
        let emptied = (|| {
            txn.delete_table(RECORDS)?;
            txn.open_table(RECORDS)?;
            Ok(())
        })();
        emptied.map_err(|error| self.file.record_error("install a snapshot", error))?;
        self.install = Some(SnapshotInstall { txn, totals: Totals::default(), used_bytes: 0 });
        Ok(())
    }

    /// Writes one snapshot chunk. A disk error or a checksum mismatch aborts the installation.
    pub fn install_chunk(&mut self, chunk: Bytes) -> Result<(), StoreError> {
        let Some(mut install) = self.install.take() else {
            return Err(StoreError::Rejected("the snapshot installation was aborted".to_owned()));
        };
        let records =
            decode_chunk(chunk).map_err(|error| StoreError::Rejected(error.to_string()))?;
        let written = install.write_records(&records);
        written.map_err(|file_error| self.file.record_error("install a snapshot", file_error))?;
        self.install = Some(install);
        Ok(())
    }

    /// Commits the transaction: the snapshot durably replaces the checkpoint. A disk error, or
    /// totals that differ from the sender's, abort the installation.
    pub fn commit_install(
        &mut self,
        applied: Option<LogId>,
        membership: StoredMembership,
        expected: Option<Totals>,
    ) -> Result<(), StoreError> {
        let Some(SnapshotInstall { txn, totals, used_bytes }) = self.install.take() else {
            return Err(StoreError::Rejected("the snapshot installation was aborted".to_owned()));
        };
        if let Some(expected) = expected {
            check_totals(&expected, &totals)
                .map_err(|error| StoreError::Rejected(error.to_string()))?;
        }
        let ended = (|| {
            write_checkpoint_meta(
                &mut txn.open_table(META)?,
                &CheckpointMeta { applied, membership, totals },
            )?;
            txn.commit()?;
            Ok(())
        })();
        ended.map_err(|file_error: FileError| {
            self.file.record_error("install a snapshot", file_error)
        })?;

        self.file.counters().state_used_bytes.set(used_bytes);
        Ok(())
    }
}

impl SnapshotInstall {
    fn write_records(&mut self, records: &[Record]) -> Result<(), FileError> {
        let mut table = self.txn.open_table(RECORDS)?;
        let mut key = Vec::new();
        for record in records {
            let growth = write_record(&mut table, &mut self.totals, &mut key, record)?;
            self.used_bytes = self.used_bytes.saturating_add_signed(growth);
        }
        Ok(())
    }
}
