use super::losses::{HistoryLimit, LossCounts};
use super::*;
use crate::config::rules::{ConfigSettings, Limits};
use RowKind::{AttributeEdit, Creation, Deletion, Gray, Repeat, Version};
use proptest::collection::vec;
use proptest::prelude::*;

fn key(number: u8) -> ConfigKey {
    let data_id = format!("c{number}");
    ConfigKey::from_valid(ConfigName { data_id: &data_id, group: "g", namespace: "public" })
}

fn limits(history_entries_max: u32, history_bytes_max: u64) -> Limits {
    Limits { history_entries_max, history_bytes_max, ..ConfigSettings::default().limits() }
}

/// The history of releases up to 0.5.0, as a list of (number, time, size, config).
pub(super) struct OldestFirstModel<K>(Vec<(u64, u64, u32, K)>);

impl<K> Default for OldestFirstModel<K> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Clone + PartialEq> OldestFirstModel<K> {
    fn remove_row(&mut self, at: usize) -> u64 {
        self.0.remove(at).0
    }

    /// Returns the numbers of the deleted rows.
    pub fn append(
        &mut self,
        row: (u64, u64, u32, K),
        entries_max: u32,
        bytes_max: u64,
    ) -> Vec<u64> {
        let config = row.3.clone();
        self.0.push(row);

        let mut dropped = Vec::new();
        while self.0.iter().filter(|row| row.3 == config).count() > entries_max.max(1) as usize {
            let first = self.0.iter().position(|row| row.3 == config).unwrap();
            dropped.push(self.remove_row(first));
        }
        while self.0.iter().map(|row| u64::from(row.2)).sum::<u64>() > bytes_max && self.0.len() > 1
        {
            dropped.push(self.remove_row(0));
        }
        dropped
    }

    fn sweep(&mut self, before_ms: u64) -> Vec<u64> {
        let mut dropped = Vec::new();
        while dropped.len() < SWEEP_ROWS_MAX && self.0.first().is_some_and(|row| row.1 < before_ms)
        {
            dropped.push(self.remove_row(0));
        }
        dropped
    }
}

fn has_separate_content_record(number: u64) -> bool {
    number % 3 == 1
}

fn deleted_row_numbers(records: &[Record]) -> Vec<u64> {
    let number = |record: &Record| {
        assert_eq!(record.value, None);
        (record.table, record::read_history_key(&record.key).unwrap())
    };
    let dropped: Vec<(Table, u64)> = records.iter().map(number).collect();
    let rows = dropped.iter().filter(|(table, _)| *table == Table::History);
    let rows: Vec<u64> = rows.map(|(_, number)| *number).collect();
    let content_rows = dropped.iter().filter(|(table, _)| *table == Table::HistoryRow);
    let content_rows: Vec<u64> = content_rows.map(|(_, number)| *number).collect();
    let separate: Vec<u64> =
        rows.iter().copied().filter(|number| has_separate_content_record(*number)).collect();
    assert_eq!(content_rows, separate, "contents are deleted with their rows");
    rows
}

#[derive(Debug, Clone)]
enum Action {
    Append { config: u8, bytes: u32, entries_max: u32, bytes_max: u64 },
    Sweep { back_ms: u64 },
}

fn arb_action() -> impl Strategy<Value = Action> {
    prop_oneof![
        8 => (0u8..4, 1u32..100).prop_map(|(config, bytes)| {
            Action::Append { config, bytes, entries_max: u32::MAX, bytes_max: u64::MAX }
        }),
        2 => (0u8..4, 1u32..100, 0u32..6, 0u64..2_000)
            .prop_map(|(config, bytes, entries_max, bytes_max)| {
                Action::Append { config, bytes, entries_max, bytes_max }
            }),
        1 => (0u64..40).prop_map(|back_ms| Action::Sweep { back_ms }),
    ]
}

proptest! {
    #[test]
    fn history_matches_list_model(actions in vec(arb_action(), 0..200)) {
        let (mut history, mut model) = (History::default(), OldestFirstModel::default());
        history.set_order(Order::OldestFirst);
        for (now, act) in actions.into_iter().enumerate() {
            let now = now as u64;
            let mut records = Vec::new();
            match act {
                Action::Append { config, bytes, entries_max, bytes_max } => {
                    let size = RowSize::new(bytes as usize, has_separate_content_record(now));
                    let key = &key(config);
                    let row = NewRow { key, number: now, at_ms: now, size, kind: Repeat };
                    let limits = limits(entries_max, bytes_max);
                    history.append(row, &limits, &mut records);
                    let expected = model.append((now, now, bytes, config), entries_max, bytes_max);
                    prop_assert_eq!(deleted_row_numbers(&records), expected);
                }
                Action::Sweep { back_ms } => {
                    let before_ms = now.saturating_sub(back_ms);
                    history.sweep(before_ms, &mut records);
                    prop_assert_eq!(deleted_row_numbers(&records), model.sweep(before_ms));
                }
            }
            prop_assert_eq!(history.len(), model.0.len());
            prop_assert_eq!(history.oldest_ms(), model.0.first().map(|row| row.1));
            let bytes: u64 = model.0.iter().map(|row| u64::from(row.2)).sum();
            prop_assert_eq!(history.bytes(), bytes);
            for config in 0..4 {
                let numbers: Vec<_> =
                    model.0.iter().filter(|row| row.3 == config).map(|row| row.0).collect();
                prop_assert_eq!(history.row_numbers(&key(config)), numbers);
            }
        }
    }
}

/// Appends rows in the order of the largest. A config is named `NAMESPACE/DATA_ID`.
struct Writer {
    history: History,
    limits: Limits,
    number: u64,
}

fn named(config: &str) -> ConfigKey {
    let (namespace, data_id) = config.split_once('/').unwrap();
    ConfigKey::from_valid(ConfigName { data_id, group: "g", namespace })
}

impl Writer {
    fn new(entries_max: u32, bytes_max: u64) -> Self {
        let limits = limits(entries_max, bytes_max);
        let history = History { order: Order::Largest, ..History::default() };
        Self { history, limits, number: 0 }
    }

    fn with_last_contents(mut self) -> Self {
        self.history.set_order(Order::LastContents);
        self
    }

    fn run_job(&mut self, namespace: &str, runs: usize) {
        for _ in 0..runs {
            let config = format!("{namespace}/job-{}", self.number);
            self.write(&config, 1, &[Creation]);
            self.write(&config, 50, &[Deletion]);
        }
    }

    fn write(&mut self, config: &str, bytes: usize, kinds: &[RowKind]) {
        for kind in kinds.iter().copied() {
            self.number += 1;
            let (number, size) = (self.number, RowSize::new(bytes, true));
            let row = NewRow { key: &named(config), number, at_ms: number, size, kind };
            self.history.append(row, &self.limits, &mut Vec::new());
        }
    }

    fn rows(&self, config: &str) -> Vec<u64> {
        self.history.row_numbers(&named(config))
    }

    fn losses(&self, limit: HistoryLimit) -> (u64, u64) {
        let LossCounts { changes, repeats } = self.history.losses().counts()[limit as usize];
        (changes, repeats)
    }
}

/// One config is rewritten repeatedly while another keeps its old row, which forces compaction.
#[test]
fn history_index_stays_bounded_under_repeated_writes() {
    let mut writer = Writer::new(5, u64::MAX);
    writer.write("a/quiet", 10, &[Version]);
    writer.write("a/busy", 10, &vec![Version; 19_999]);

    assert_eq!(writer.rows("a/busy"), [19_996, 19_997, 19_998, 19_999, 20_000]);
    assert_eq!((writer.rows("a/quiet"), writer.history.len()), (vec![1], 6));
    assert!(writer.history.items.len() <= 2 * HOLES_MIN + 6, "{}", writer.history.items.len());
}

#[test]
fn entry_limit_deletes_repeats_then_attribute_edits_then_the_oldest() {
    let mut writer = Writer::new(4, u64::MAX);
    writer.write("a/c", 10, &[Version, AttributeEdit, Version]);
    writer.write("a/c", 10, &[Repeat; 100]);
    assert_eq!(writer.rows("a/c"), [1, 2, 3, 103]);
    assert_eq!(writer.losses(HistoryLimit::Entries), (0, 99));

    writer.write("a/c", 10, &[Version, Version]);
    assert_eq!(writer.rows("a/c"), [1, 3, 104, 105]);

    writer.write("a/c", 10, &[Repeat]);
    assert_eq!(writer.rows("a/c"), [3, 104, 105, 106], "a repeat is still recorded");
    assert_eq!(writer.losses(HistoryLimit::Entries), (2, 100));
}

#[test]
fn size_limit_takes_from_the_largest_config_of_the_largest_namespace() {
    let mut writer = Writer::new(1_000, 1_000);
    writer.write("prod/large", 100, &[Version; 4]);
    writer.write("dev/small", 10, &[Version; 5]);
    for config in ["dev/a", "dev/b", "dev/c"] {
        writer.write(config, 50, &[Version; 20]);
    }

    assert_eq!(writer.rows("prod/large").len(), 4, "the largest config, in the smaller namespace");
    assert_eq!(writer.rows("dev/small").len(), 5);
    assert_eq!(["dev/a", "dev/b", "dev/c"].map(|it| writer.rows(it).len()), [3, 4, 4]);
    assert_eq!(writer.history.largest_configs(1), [(named("prod/large"), 400)]);
}

#[test]
fn size_limit_deletes_the_repeats_of_any_config_first() {
    let mut writer = Writer::new(1_000, 1_000);
    writer.write("prod/timer", 100, &[Version, Repeat, Repeat]);
    writer.write("dev/busy", 100, &[Version; 9]);

    assert_eq!(writer.rows("prod/timer"), [1]);
    assert_eq!(writer.losses(HistoryLimit::Bytes), (0, 2));
}

#[test]
fn row_beyond_the_size_limit_costs_no_other_config_its_history() {
    let mut writer = Writer::new(1_000, 1_000);
    writer.write("prod/quiet", 100, &[Version; 3]);
    for number in 0..10 {
        writer.write(&format!("dev/huge-{number}"), 2_000 + number, &[Deletion]);
    }
    assert_eq!((writer.rows("prod/quiet").len(), writer.history.bytes()), (3, 2_309));
    assert_eq!(writer.history.needed_trim(1_000, u64::MAX), None);
}

#[test]
fn memory_limit_takes_from_whoever_has_the_most_rows() {
    let mut writer = Writer::new(u32::MAX, u64::MAX);
    writer.write("prod/large", 100_000, &[Version; 20]);
    writer.write("dev/quiet", 10, &[Version; 5]);
    writer.write("dev/busy", 10, &vec![Version; 3 * SWEEP_ROWS_MAX]);

    let memory_max = writer.history.memory_bytes() / 10;
    while let Some(trim) = writer.history.needed_trim(u64::MAX, memory_max) {
        let before = writer.history.len();
        writer.history.trim(trim, &mut Vec::new());
        assert!((1..=SWEEP_ROWS_MAX).contains(&(before - writer.history.len())));
    }

    assert!((memory_max * 9 / 10..=memory_max).contains(&writer.history.memory_bytes()));
    assert_eq!((writer.rows("prod/large").len(), writer.rows("dev/quiet").len()), (20, 5));
}

#[test]
fn last_contents_go_last_and_the_oldest_of_them_first() {
    let mut writer = Writer::new(1_000, 1_000);
    writer.run_job("a", 30);

    let mut writer = writer.with_last_contents();
    writer.write("a/main", 200, &[Version, Version, AttributeEdit, Gray, Repeat, Gray]);
    writer.write("a/new", 1, &[Creation]);
    writer.run_job("a", 14);
    assert_eq!((writer.rows("a/main"), writer.rows("a/new")), (vec![62], vec![67]));

    writer.run_job("a", 2);
    assert!(writer.rows("a/main").is_empty());
}

#[test]
fn recreated_config_keeps_the_content_before_the_deleted_one() {
    let mut writer = Writer::new(1_000, 1_000).with_last_contents();
    writer.run_job("a", 8);

    writer.write("a/edited", 60, &[Creation, Version, Deletion, Creation, Gray]);
    writer.write("a/replaced", 60, &[Deletion, Creation, Deletion, Creation]);
    writer.run_job("a", 4);

    assert_eq!(writer.rows("a/edited"), [18, 19, 20]);
    assert_eq!(writer.rows("a/replaced"), [22, 23, 24, 25]);
}

#[test]
fn entry_limit_deletes_gray_rows_before_the_last_content() {
    let mut writer = Writer::new(3, u64::MAX).with_last_contents();
    writer.write("a/c", 10, &[Creation, Version, Gray, Gray, Gray, Gray]);

    assert_eq!(writer.rows("a/c"), [2, 5, 6]);
}

#[test]
fn row_beyond_the_size_limit_displaces_no_last_content() {
    let mut writer = Writer::new(1_000, 1_000).with_last_contents();
    writer.write("a/quiet", 100, &[Version; 3]);
    for number in 0..3 {
        writer.write(&format!("a/huge-{number}"), 2_000, &[Deletion]);
    }

    assert_eq!((writer.rows("a/quiet").len(), writer.history.bytes()), (3, 2_300));
    assert_eq!(writer.history.needed_trim(1_000, u64::MAX), None);
}

#[test]
fn memory_limit_deletes_the_oldest_last_content_first() {
    let mut writer = Writer::new(u32::MAX, u64::MAX).with_last_contents();
    writer.run_job("a", 5);
    writer.write("a/recreated", 10, &[Deletion, Creation]);

    let trim = HistoryTrim { bytes_max: u64::MAX, rows_max: 3, truncated_until_ms: 0 };
    writer.history.trim(trim, &mut Vec::new());
    assert_eq!((writer.rows("a/recreated"), writer.rows("a/job-8")), (vec![11, 12], vec![10]));
}

/// Appends rows of 100 bytes, each as config, kind and hour. Returns the numbers of those deleted.
fn deleted_at_size_limit(order: Order, rows_max: u64, rows: &[(u8, RowKind, u64)]) -> Vec<u64> {
    let (mut history, mut records) = (History { order, ..History::default() }, Vec::new());
    for (number, &(config, kind, hour)) in (1..).zip(rows) {
        let (at_ms, size) = (hour * 3_600_000, RowSize::new(100, false));
        let row = NewRow { key: &key(config), number, at_ms, size, kind };
        history.append(row, &limits(1_000, 100 * rows_max), &mut records);
    }

    let deleted = records.iter().filter(|it| it.table == Table::History && it.value.is_none());
    deleted.map(|it| record::read_history_key(&it.key).unwrap()).collect()
}

#[test]
fn a_version_of_the_last_day_outlasts_older_ones() {
    let rows = [(1, Version, 1), (2, Version, 2), (3, Version, 50), (3, Version, 51)];

    assert_eq!(deleted_at_size_limit(Order::RecentVersions, 3, &rows), [1]);
    assert_eq!(deleted_at_size_limit(Order::LastContents, 3, &rows), [3]);
}

#[test]
fn a_busy_config_keeps_only_ten_recent_versions_at_the_cost_of_others() {
    let rows = [vec![(1, Version, 1)], vec![(2, Version, 50); 13]].concat();

    assert_eq!(deleted_at_size_limit(Order::RecentVersions, 11, &rows), [2, 3, 4]);
}

#[test]
fn a_deleted_config_keeps_the_content_before_its_last_edit() {
    let rows = [(1, Version, 1), (2, Version, 1), (2, Deletion, 1), (3, Version, 1)];

    assert_eq!(deleted_at_size_limit(Order::RecentVersions, 3, &rows), [1]);
    assert_eq!(deleted_at_size_limit(Order::LastContents, 3, &rows), [2]);
}
