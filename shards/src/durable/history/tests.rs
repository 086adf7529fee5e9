use super::*;
use proptest::collection::vec;
use proptest::prelude::*;

fn key(number: u8) -> ConfigKey {
    let data_id = format!("c{number}");
    ConfigKey::from_valid(ConfigName { data_id: &data_id, group: "g", namespace: "public" })
}

#[derive(Default)]
struct Model(Vec<(u64, u64, u32, u8)>);

impl Model {
    fn remove_row(&mut self, at: usize) -> u64 {
        self.0.remove(at).0
    }

    fn enforce_limits(&mut self, config: u8, entries_max: u32, bytes_max: u64) -> Vec<u64> {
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
    Add { config: u8, bytes: u32 },
    EnforceLimits { config: u8, entries_max: u32, bytes_max: u64 },
    Sweep { back_ms: u64 },
}

fn arb_action() -> impl Strategy<Value = Action> {
    prop_oneof![
        8 => (0u8..4, 1u32..100).prop_map(|(config, bytes)| Action::Add { config, bytes }),
        2 => (0u8..4, 0u32..6, 0u64..2_000)
            .prop_map(|(config, entries_max, bytes_max)| {
                Action::EnforceLimits { config, entries_max, bytes_max }
            }),
        1 => (0u64..40).prop_map(|back_ms| Action::Sweep { back_ms }),
    ]
}

proptest! {
    #[test]
    fn history_matches_list_model(actions in vec(arb_action(), 0..200)) {
        let (mut history, mut model) = (History::default(), Model::default());
        for (now, act) in actions.into_iter().enumerate() {
            let now = now as u64;
            let mut records = Vec::new();
            match act {
                Action::Add { config, bytes } => {
                    let weight = RowSize::new(bytes as usize, has_separate_content_record(now));
                    history.add_row(now, now, weight, &key(config));
                    model.0.push((now, now, bytes, config));
                }
                Action::EnforceLimits { config, entries_max, bytes_max } => {
                    if let Some(config) = history.find_chain(&key(config)) {
                        history.enforce_limits(config, entries_max, bytes_max, &mut records);
                    } else {
                        continue;
                    }
                    let expected = model.enforce_limits(config, entries_max, bytes_max);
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

/// One config is rewritten repeatedly while another keeps its old row, which forces compaction.
#[test]
fn history_index_stays_bounded_under_repeated_writes() {
    let mut history = History::default();
    let weight = RowSize::new(10, true);
    history.add_row(0, 0, weight, &key(0));
    for number in 1..200_000 {
        let config = history.add_row(number, number, weight, &key(1));
        history.enforce_limits(config, 5, u64::MAX, &mut Vec::new());
    }
    assert_eq!((history.len(), history.row_count(&key(1))), (6, 5));
    assert_eq!(history.row_numbers(&key(1)), [199_995, 199_996, 199_997, 199_998, 199_999]);
    assert_eq!(history.row_numbers(&key(0)), [0]);
    assert!(history.items.len() <= 2 * HOLES_MIN + 6, "{}", history.items.len());
}
