//! Errors from decoding the log, the checkpoint, snapshots and peer messages.

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("{0} is truncated")]
    Truncated(&'static str),
    #[error("{0} unexpected trailing bytes")]
    TrailingBytes(usize),
    #[error("invalid {0}")]
    Invalid(&'static str),
    #[error("invalid {field}: {value}")]
    OutOfRange { field: &'static str, value: usize },
    #[error("unknown {what} type {kind}")]
    UnknownKind { what: &'static str, kind: u8 },
    /// Do not change this message: members of all releases recognize an unsupported request by it.
    #[error("request of unknown kind {0}")]
    UnknownRequest(u8),
    #[error("unknown table {0}, written by a newer nacre")]
    UnknownTable(u8),
    #[error("unsupported batch version {found}; the highest supported version is {supported}")]
    BatchVersion { found: u8, supported: u8 },
    #[error("format version {found} was written by a newer nacre; this one supports {supported}")]
    NewerFormat { found: u32, supported: u32 },
    #[error("invalid membership: {0}")]
    Membership(String),
    #[error("checksum mismatch in a snapshot chunk")]
    ChunkChecksum,
    #[error("checksum mismatch in log entry {0}")]
    EntryChecksum(u64),
    #[error("log entry {0} is incomplete")]
    EntryIncomplete(u64),
    #[error("log entry {index} has unknown type {kind}")]
    EntryKind { index: u64, kind: u8 },
    /// In the `Record*` variants, the string is the record's escaped key.
    #[error("record {0} is truncated")]
    RecordTruncated(String),
    #[error("checksum mismatch in record {0}")]
    RecordChecksum(String),
    #[error("record {0} belongs to an unknown table, written by a newer nacre")]
    RecordTable(String),
    #[error(
        "table {table} does not match the checkpoint's record count or digest: expected \
         {expected} records, found {found}"
    )]
    Totals { table: String, expected: u64, found: u64 },
}
