//! How far back the history still names every deleted config.
//!
//! A config that exists shows by itself how far its history reaches. A deleted one vanishes with
//! its last row, so each namespace stores the time of the newest deletion that a limit has taken.
//! That *marker* is a history row without a data ID, under the number of the row that it replaces.
//! Earlier releases keep it as a hidden row.

use super::{Operation, Row};
use crate::config::class::AI_RECORD_GROUP;
use crate::config::details::Details;
use crate::config::entry::VariantParams;
use crate::config::md5::Md5;
use crate::durable::{Record, Table, record};
use crate::key::ConfigName;
use std::collections::BTreeMap;

/// Beyond this many markers, further namespaces share that of [`ALL_NAMESPACES`].
const MARKERS_MAX: usize = 1_024;

pub(super) const ALL_NAMESPACES: &str = "";

#[derive(Debug, Clone, Copy)]
pub(super) struct Marker {
    pub number: u64,
    pub at_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Horizon {
    markers: BTreeMap<Box<str>, Marker>,
    /// The time of the newest write that is known to have lost its row, among those before the
    /// oldest row. Deleting the oldest rows leaves no markers, so this is the only sign of it.
    pub truncated_ms: Option<u64>,
}

const fn marker_name(namespace: &str) -> ConfigName<'_> {
    ConfigName { data_id: "", group: AI_RECORD_GROUP, namespace }
}

impl Horizon {
    pub fn is_marker(name: ConfigName<'_>) -> bool {
        name == marker_name(name.namespace)
    }

    pub fn load(&mut self, namespace: &str, marker: Marker) {
        self.markers.insert(namespace.into(), marker);
    }

    /// The time of the newest deletion in the namespace whose row a limit may have taken.
    pub fn lost_deletion_ms(&self, namespace: &str) -> Option<u64> {
        let markers = [namespace, ALL_NAMESPACES].map(|it| self.markers.get(it));
        markers.into_iter().flatten().map(|marker| marker.at_ms).max()
    }

    /// Records that the row of a deletion has just been removed.
    pub fn mark(&mut self, namespace: &str, marker: Marker, records: &mut Vec<Record>) {
        let has_room = self.markers.len() < MARKERS_MAX || self.markers.contains_key(namespace);
        let namespace = if has_room { namespace } else { ALL_NAMESPACES };
        if self.markers.get(namespace).is_some_and(|newest| newest.at_ms >= marker.at_ms) {
            return;
        }

        if let Some(replaced) = self.markers.insert(namespace.into(), marker) {
            delete_records(replaced, records);
        }
        put_records(namespace, marker, records);
    }

    /// Stores that any namespace may have lost deletions until `at_ms`. That replaces
    /// `truncated_ms`, whose signs later evictions erase.
    pub fn mark_all(&mut self, at_ms: u64, records: &mut Vec<Record>) {
        // No write has the number 0.
        self.mark(ALL_NAMESPACES, Marker { number: 0, at_ms }, records);
        self.truncated_ms = None;
    }

    /// Removes the markers that are older than `before_ms`.
    pub fn sweep(&mut self, before_ms: u64, records: &mut Vec<Record>) {
        for (_, expired) in self.markers.extract_if(.., |_, marker| marker.at_ms < before_ms) {
            self.truncated_ms = self.truncated_ms.max(Some(expired.at_ms));
            delete_records(expired, records);
        }
    }
}

fn put_records(namespace: &str, marker: Marker, records: &mut Vec<Record>) {
    let draft = VariantParams {
        content: "",
        md5: Md5::digest(""),
        id: 0,
        created_ms: marker.at_ms,
        modified_ms: marker.at_ms,
        details: Details::default(),
    };
    let row = Row {
        operation: Operation::Delete,
        at_ms: marker.at_ms,
        name: marker_name(namespace),
        source_user: "",
        source_ip: "",
        comment: "",
        gray: None,
        draft,
    };

    let (row, content, _) = record::history_records(marker.number, &row);
    records.push(row);
    records.extend(content);
}

fn delete_records(marker: Marker, records: &mut Vec<Record>) {
    for table in [Table::HistoryRow, Table::History] {
        records.push(record::delete_record(table, record::history_key(marker.number)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marker_keeps_its_released_encoding() {
        let mut records = Vec::new();
        Horizon::default().mark("n", Marker { number: 1, at_ms: 7 }, &mut records);

        let names =
            [b"\x02\x03\x07\0", &[AI_RECORD_GROUP.len() as u8][..], AI_RECORD_GROUP.as_bytes()];
        let version = [&b"\x01n\0\0\0\0\x07\x07"[..], &Md5::digest("").0, &[0; 10], b"\x01\0"];
        assert_eq!(
            records[0].value.as_deref().unwrap(),
            [names.concat(), version.concat()].concat()
        );
        assert_eq!(records[1].value.as_deref().unwrap(), b"\x01");
    }

    #[test]
    fn markers_are_limited_and_expire() {
        let mut horizon = Horizon::default();
        let mut records = Vec::new();
        for number in 0..MARKERS_MAX as u64 {
            horizon.mark(&number.to_string(), Marker { number, at_ms: 5 }, &mut records);
        }
        assert_eq!(horizon.lost_deletion_ms("0"), Some(5));
        assert_eq!(horizon.lost_deletion_ms("other"), None);

        horizon.mark("one-more", Marker { number: 2_000, at_ms: 7 }, &mut records);
        horizon.mark("two-more", Marker { number: 2_001, at_ms: 8 }, &mut records);
        assert_eq!(horizon.markers.len(), MARKERS_MAX + 1);
        assert_eq!(horizon.lost_deletion_ms("other"), Some(8));

        horizon.sweep(9, &mut records);
        let stored: i32 = records.iter().map(|it| if it.value.is_some() { 1 } else { -1 }).sum();
        assert_eq!((stored, horizon.lost_deletion_ms("0")), (0, None));
    }
}
