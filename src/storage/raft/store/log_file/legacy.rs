//! `log.redb`, the log of earlier versions. It is read once and converted to `log.wal`.

use crate::raft::encoding::{
    EntryAssembler, StoredEntry, decode_log_id, decode_vote, first_row_key,
};
use crate::raft::error::StoreError;
use crate::raft::store::StoreContext;
use crate::raft::store::redb_file::{Identity, META, RedbFile, read_meta};
use crate::raft::types::{LogId, Vote};
use openraft::LogIdOptionExt;
use redb::{ReadableTable, TableDefinition};

/// The table of Raft log entries, keyed by entry index and part number.
pub const LOG: TableDefinition<u64, &[u8]> = TableDefinition::new("log");

pub const NAME: &str = "log.redb";

#[derive(Debug)]
pub struct LegacyLog {
    pub identity: Identity,
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
    pub entries: Vec<StoredEntry>,
}

/// Reads `log.redb`. Gaps between entries are detected later, when the converted log is opened.
pub fn read_legacy_log(shared: &StoreContext) -> Result<LegacyLog, StoreError> {
    let mut file = RedbFile::new(shared, NAME, |counters| &counters.log_file_bytes);
    let identity = file.open(true)?;
    let legacy = file.read("read", |txn| {
        let meta = txn.open_table(META)?;
        let vote = read_meta(&meta, "vote")?;
        let vote = vote.map(|mut bytes| decode_vote(&mut bytes)).transpose()?;
        let purged = match read_meta(&meta, "purged")? {
            Some(mut bytes) => decode_log_id(&mut bytes)?,
            None => None,
        };
        let mut entries = Vec::new();
        let mut assembly = EntryAssembler::default();
        for row in txn.open_table(LOG)?.range(first_row_key(purged.next_index())..)? {
            let (key, bytes) = row?;
            entries.extend(assembly.push_row(key.value(), bytes.value())?);
        }
        assembly.check_complete()?;
        Ok(LegacyLog { identity, vote, purged, entries })
    })?;
    file.close()?;
    Ok(legacy)
}
