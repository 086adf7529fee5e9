//! Tests that the log file never loses or reorders acknowledged entries across power cuts.

use super::layout::SLOT_BYTES_MIN;
use super::*;
use crate::raft::files::sim::{SeededRng, SimFiles};
use crate::raft::types::{Batch, Payload, log_id};
use bytes::Bytes;
use openraft::impls::leader_id_std;
use openraft::vote::RaftVote;
use std::sync::Arc;

/// Number of model test runs, with five power cuts each. `NACRE_LOG_LIVES` overrides it.
const RUNS: u64 = 60;

const IDENTITY: Identity = Identity { node: 1, cluster: 2 };

/// A disk with so little free space that slots have the smallest size.
fn small_disk() -> SimFiles {
    let files = SimFiles::default();
    files.with_faults(|faults| faults.free_bytes = Some(1 << 20));
    files
}

fn open_log(files: &SimFiles) -> Result<(LogFile, OpenedLog), StoreError> {
    let shared = StoreContext::new(Arc::new(files.clone()));
    let mut log = LogFile::new(&shared);
    let opened = log.open(IDENTITY, false)?;
    Ok((log, opened))
}

fn log_entry(term: u64, index: u64, bytes: usize) -> StoredEntry {
    let body = vec![index as u8 ^ term as u8; bytes];
    StoredEntry::new(&log_id(term, index), &Payload::Normal(Batch(Bytes::from(body))))
}

fn entries(range: std::ops::Range<u64>, bytes: usize) -> Vec<StoredEntry> {
    range.map(|index| log_entry(1, index, bytes)).collect()
}

fn log_size(files: &SimFiles) -> usize {
    files.file_sizes().iter().find(|(name, _)| name == NAME).unwrap().1
}

#[test]
fn reuses_slots_and_shrinks_after_burst() {
    let files = small_disk();
    let (mut log, _) = open_log(&files).unwrap();
    for round in 0..100 {
        log.append(&entries(round * 10..round * 10 + 10, 3_000)).unwrap();
        if round > 2 {
            log.purge(log_id(1, round * 10 - 20));
        }
    }
    assert!(log_size(&files) <= BLOCK_BYTES + 4 * SLOT_BYTES_MIN, "{}", log_size(&files));
    assert_eq!(log.read_entries(971, 2_000).unwrap(), entries(971..1_000, 3_000));
    log.append(&entries(1_000..1_400, 3_000)).unwrap();
    let burst = log_size(&files);
    log.purge(log_id(1, 1_399));
    // New entries go to the slot after the burst until that slot is full too.
    log.append(&entries(1_400..1_430, 3_000)).unwrap();
    log.purge(log_id(1, 1_429));
    log.append(&entries(1_430..1_460, 3_000)).unwrap();
    log.maintain(true);
    assert!(log_size(&files) < burst, "{}", log_size(&files));
    log.close().unwrap();
    let (_, opened) = open_log(&files).unwrap();
    assert_eq!(opened.entries, entries(1_430..1_460, 3_000));
    assert_eq!(opened.purged, Some(log_id(1, 1_429)));
}

#[test]
fn entry_spans_slots_and_is_dropped_if_torn() {
    let files = small_disk();
    let (mut log, _) = open_log(&files).unwrap();
    let large = log_entry(1, 1, 10 * SLOT_BYTES_MIN);
    log.append(&[log_entry(1, 0, 5), large.clone(), log_entry(1, 2, 5)]).unwrap();
    assert_eq!(log.read_entries(1, 2).unwrap(), std::slice::from_ref(&large));
    let (_, again) = open_log(&files).unwrap();
    assert_eq!(again.entries[1], large);
    // A power cut tears the large entry. It is dropped, and the log still accepts appends.
    let at = log_size(&files) - SLOT_BYTES_MIN;
    let torn = files.deep_clone();
    for byte in at..at + SLOT_BYTES_MIN {
        torn.set_byte(NAME, byte, 0);
    }
    let (mut log, cut) = open_log(&torn).unwrap();
    assert_eq!(cut.entries, [log_entry(1, 0, 5)]);
    log.append(&[log_entry(2, 1, 7)]).unwrap();
    let (_, again) = open_log(&torn).unwrap();
    assert_eq!(again.entries, [log_entry(1, 0, 5), log_entry(2, 1, 7)]);
}

#[test]
fn reports_corruption_and_drops_torn_tail() {
    let files = small_disk();
    let (mut log, _) = open_log(&files).unwrap();
    for index in 0..30 {
        log.append(&[log_entry(1, index, 5_000)]).unwrap();
    }
    // Each commit takes two blocks; the first slot has seven commits.
    let commit_at = |slot: usize, commit: usize| {
        BLOCK_BYTES + slot * SLOT_BYTES_MIN + SLOT_HEAD_BYTES + commit * 2 * BLOCK_BYTES
    };
    for (at, expected) in [
        (commit_at(0, 3) + 100, "commits 3 to 3 at byte 32768 are corrupt"),
        (commit_at(0, 6), "commits 6 to 6 are missing"),
        (commit_at(1, 0) - SLOT_HEAD_BYTES + 9, "invalid slot header"),
        (commit_at(4, 0) + 5_000, "commits 28 to 28"),
        (9, "invalid log file header"),
    ] {
        let corrupted = files.deep_clone();
        corrupted.flip_bits(NAME, at, 4);
        let Err(StoreError::Corrupt(message)) = open_log(&corrupted) else { panic!("{expected}") };
        assert!(message.contains(expected), "{message}");
    }
    let torn = files.deep_clone();
    torn.flip_bits(NAME, commit_at(4, 1) + 5_000, 4);
    assert_eq!(open_log(&torn).unwrap().1.entries, entries(0..29, 5_000));
    // After a clean close, a torn last commit is reported as corruption.
    log.close().unwrap();
    files.flip_bits(NAME, commit_at(4, 1) + 5_000, 4);
    let Err(StoreError::Corrupt(message)) = open_log(&files) else { panic!("dropped") };
    assert!(message.contains("commits 29 to 29"), "{message}");
}

#[derive(Debug, Default, Clone)]
struct LogModel {
    entries: Vec<StoredEntry>,
    purged: Option<LogId>,
    vote: Option<Vote>,
}

impl LogModel {
    fn next_index(&self) -> u64 {
        self.entries.last().map_or(self.purged.next_index(), |entry| entry.index + 1)
    }

    fn purge(&mut self, upto: LogId) {
        self.purged = Some(upto);
        self.entries.retain(|entry| entry.index > upto.index());
    }
}

/// Applies one operation to both the log and the model. Fails only because of a power cut.
fn apply_random_operation(
    log: &mut LogFile,
    model: &mut LogModel,
    term: u64,
    seed: &mut SeededRng,
) -> Result<(), StoreError> {
    match seed.next_below(12) {
        0 => {
            let leader = leader_id_std::LeaderId { term, voted_for: seed.next_below(5) };
            model.vote = Some(Vote::from_leader_id(leader, seed.next_below(2) == 0));
            log.save_vote(&model.vote.unwrap())
        }
        1 if !model.entries.is_empty() => {
            let from = model.entries[seed.next_below(model.entries.len() as u64) as usize].index;
            model.entries.retain(|entry| entry.index < from);
            log.truncate(from)
        }
        2 | 3 if !model.entries.is_empty() => {
            let upto = model.entries[seed.next_below(model.entries.len() as u64) as usize].id();
            model.purge(upto);
            log.purge(upto);
            if seed.next_below(2) == 0 {
                log.maintain(true);
            }
            Ok(())
        }
        4 if seed.next_below(8) == 0 => {
            let upto = log_id(term, model.next_index() + seed.next_below(10));
            model.purge(upto);
            log.purge_and_sync(upto)
        }
        5 => {
            log.maintain(true);
            Ok(())
        }
        6 => {
            let (from, to) = (model.purged.next_index(), model.next_index());
            let from = from + seed.next_below(to - from + 1);
            let expected = model.entries.iter().filter(|entry| entry.index >= from);
            assert_eq!(log.read_entries(from, to)?, expected.cloned().collect::<Vec<_>>());
            Ok(())
        }
        _ => {
            let bytes_max = [10, 3_000, 90_000][seed.next_below(3) as usize];
            let new: Vec<_> = (model.next_index()..model.next_index() + 1 + seed.next_below(4))
                .map(|index| log_entry(term, index, seed.next_below(bytes_max) as usize))
                .collect();
            model.entries.extend(new.iter().cloned());
            log.append(&new)
        }
    }
}

/// Checks that the recovered log is in its state before or after the interrupted operation. An
/// append may also be partly applied, and a purge may be lost.
fn check_recovered(opened: &OpenedLog, before: &LogModel, after: &LogModel) -> LogModel {
    assert!([before.vote, after.vote].contains(&opened.vote));
    assert!(opened.purged <= after.purged);
    let recovered =
        LogModel { entries: opened.entries.clone(), purged: opened.purged, vote: opened.vote };
    let seen: Vec<_> =
        recovered.entries.iter().filter(|entry| entry.index >= after.purged.next_index()).collect();
    let matches_model = |model: &LogModel| {
        let mut model = model.clone();
        if let Some(purged) = after.purged {
            model.purge(purged);
        }
        seen.iter().copied().eq(&model.entries)
    };
    let is_between = seen.len() > before.entries.len()
        && seen.iter().copied().eq(&after.entries[..seen.len().min(after.entries.len())]);
    assert!(
        matches_model(before) || matches_model(after) || is_between,
        "{opened:?}\n{before:?}\n{after:?}"
    );
    recovered
}

fn run_until_power_cut_or_close(
    mut log: LogFile,
    before: &mut LogModel,
    after: &mut LogModel,
    term: u64,
    seed: &mut SeededRng,
) {
    loop {
        before.clone_from(after);
        let is_closed = seed.next_below(60) == 0;
        let done = if is_closed {
            log.close()
        } else {
            apply_random_operation(&mut log, after, term, seed)
        };
        if is_closed || done.is_err() {
            return;
        }
    }
}

#[test]
fn acknowledged_operations_survive_power_cuts() {
    let runs = std::env::var("NACRE_LOG_LIVES").map_or(RUNS, |text| text.parse().unwrap());
    for run in 0..runs {
        let mut seed = SeededRng(run);
        let mut files = small_disk();
        let (mut before, mut after) = (LogModel::default(), LogModel::default());
        for term in 1..6 {
            files.with_faults(|faults| faults.calls_left = Some(1 + seed.next_below(120)));
            match open_log(&files) {
                Ok((log, opened)) => {
                    after = check_recovered(&opened, &before, &after);
                    run_until_power_cut_or_close(log, &mut before, &mut after, term, &mut seed);
                }
                Err(error) => assert!(files.is_powered_off(), "life {run}: {error}"),
            }
            files = files.after_power_cut(&mut seed);
        }
        let opened = open_log(&files).unwrap_or_else(|error| panic!("life {run}: {error}")).1;
        check_recovered(&opened, &before, &after);
    }
}
