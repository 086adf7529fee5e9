//! Reads the encodings that only old releases wrote.

use crate::config::rules::Limits;
use crate::durable::history::trim::HistoryTrim;
use crate::key::ConfigName;

/// Standalone nodes up to 0.7.0 added this to the history's size limit, to ask for fair eviction in
/// any cluster version.
const FAIR_FLAG: u64 = 1 << 62;

/// Returns the history's size limit in a stored command, and whether it asks for fair eviction.
pub(in crate::durable) fn decode_size_limit(limits: &Limits) -> (u64, bool) {
    match limits.history_bytes_max {
        bytes if bytes / FAIR_FLAG == 1 => (bytes - FAIR_FLAG, true),
        bytes => (bytes, false),
    }
}

/// The highest size limit that asks for fair eviction.
pub(in crate::durable) const FAIR_SIZE_LIMIT_MAX: u64 = 2 * FAIR_FLAG - 1;

/// Below cluster version 11, a trim of the history was the deletion of a config without a name.
/// Takes the fields of a deletion, and returns `None` if it is a real one.
pub(in crate::durable) fn decode_trim(
    at_ms: u64,
    limits: &Limits,
    name: ConfigName<'_>,
    texts: [&str; 3],
) -> Option<HistoryTrim> {
    let (bytes_max, is_fair) = decode_size_limit(limits);
    let is_trim = is_fair
        && limits.quotas.is_none()
        && name == ConfigName { data_id: "", group: "", namespace: "" }
        && texts == [""; 3];

    let truncated_until_ms =
        u64::from(limits.history_entries_max) << 32 | u64::from(limits.grays_max);
    is_trim.then_some(HistoryTrim { bytes_max, rows_max: at_ms, truncated_until_ms })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable::command::Command;

    #[test]
    fn deletion_keeps_its_flag_for_fair_eviction() {
        let bytes =
            b"\x01\x02\x07\x01\xe8\x07\x80\x80\x80\x80\x84\x80\x80\x80\x40\0\x01a\x01g\x01n\0\0\0";

        let Ok(Command::Remove(remove)) = Command::decode(bytes) else { panic!("not a deletion") };

        assert_eq!(decode_size_limit(&remove.limits), (1 << 30, true));
        assert_eq!(Command::Remove(remove).encode(), &bytes[..]);
    }

    #[test]
    fn deletion_without_a_name_is_a_trim() {
        let bytes = b"\x01\x02\x03\x09\x02\x85\x80\x80\x80\x80\x80\x80\x80\x40\0\0\0\0\0\0\0";
        let trim = HistoryTrim { bytes_max: 5, rows_max: 3, truncated_until_ms: 2 << 32 | 9 };

        assert_eq!(Command::decode(bytes), Ok(Command::TrimHistory(trim)));
    }
}
