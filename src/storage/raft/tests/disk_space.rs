//! Tests of getting disk space back: deletions below the reserve, and compaction.

use super::*;
use crate::raft::State;
use crate::raft::check::{CheckDepth, check_files};
use crate::raft::files::sim::SeededRng;
use crate::raft::store::redb_file::Identity;
use crate::raft::store::{StateFile, StoreContext};

#[test]
fn only_deletions_are_written_below_the_reserve() {
    let files = SimFiles::default();
    block_on(async {
        let settings = Settings { reserve_bytes: 1_000_000, ..Settings::default() };
        let group = open_group_with(&files, settings).await.unwrap();
        put(&group, &[("a", "1"), ("b", "2")]).await.unwrap();
        files.with_faults(|faults| faults.free_bytes = Some(999_999));
        wait_until(|| matches!(group.status().state, State::ReadOnly(_))).await;

        assert_eq!(put(&group, &[("a", "")]).await, Ok(1));
        assert!(matches!(put(&group, &[("c", "3")]).await, Err(ProposeError::ReadOnly(_))));
    });

    block_on(async {
        let group = open(&files_after_kill(&files)).await.unwrap();
        assert_eq!((get(&group, "a"), get(&group, "b")), (None, Some("2".to_owned())));
        with_timeout(group.stop()).await;
    });
}

/// A stopped node whose remaining records lie between the pages of deleted ones.
fn fragmented_files() -> SimFiles {
    let files = SimFiles::default();
    block_on(async {
        let group = open(&files).await.unwrap();
        let (large, small) = ("x".repeat(100_000), "y".repeat(3_000));
        for number in 0..12 {
            let keys = [format!("past.{number}"), format!("key{number}")];
            put(&group, &[(&keys[0], &large), (&keys[1], &small)]).await.unwrap();
            group.checkpoint().await.unwrap();
        }
        for number in 0..11 {
            put(&group, &[(&format!("past.{number}"), "")]).await.unwrap();
        }
        with_timeout(group.stop()).await;
    });
    files
}

fn open_state_file(files: &SimFiles) -> StateFile {
    let mut file = StateFile::new(&StoreContext::new(Arc::new(files.clone())));
    file.open(Identity { node: 0, cluster: 0 }, false).unwrap();
    file
}

fn intact_digest(files: &SimFiles) -> u64 {
    let report = check_files(files, CheckDepth::Thorough).unwrap();
    assert_eq!(report.findings, []);
    report.digest
}

#[test]
fn compaction_survives_a_power_cut_at_every_call() {
    let files = fragmented_files();
    let digest = intact_digest(&files);
    let state_bytes = |files: &SimFiles| files.open("state.redb").unwrap().len().unwrap();

    for calls in 1.. {
        let copy = files.deep_clone();
        let mut file = open_state_file(&copy);
        copy.with_faults(|faults| faults.calls_left = Some(calls));
        let is_complete = file.compact().is_ok();

        assert_eq!(intact_digest(&copy.after_power_cut(&mut SeededRng(calls))), digest, "{calls}");
        if is_complete {
            assert!(state_bytes(&copy) < state_bytes(&files) / 2);
            return;
        }
    }
}

#[test]
fn compaction_on_a_full_disk_keeps_the_data() {
    let files = fragmented_files();
    let digest = intact_digest(&files);
    let mut file = open_state_file(&files);
    files.with_faults(|faults| faults.writes_left = Some(10));

    // Not even the file's header can be written, so it stays closed until there is space.
    assert!(matches!(file.compact(), Err(StoreError::Full(_))));

    files.with_faults(|faults| faults.writes_left = None);
    file.reopen().unwrap();
    assert_eq!(intact_digest(&files), digest);
}
