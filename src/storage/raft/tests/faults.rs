//! Tests of disk errors and full disks.

use super::*;
use crate::raft::State;
use crate::raft::files::sim::SeededRng;
use std::cell::Cell;
use std::io::ErrorKind;
use std::rc::Rc;

#[test]
fn failed_fsync_rejects_writes_until_restart() {
    let files = SimFiles::default();
    block_on(async {
        let group = open(&files).await.unwrap();
        put(&group, &[("a", "1")]).await.unwrap();
        files.with_faults(|faults| faults.sync = Some(ErrorKind::Other));
        let result = put(&group, &[("a", "2")]).await;
        assert!(matches!(result, Err(ProposeError::Interrupted(_))), "{result:?}");
        files.with_faults(|faults| faults.sync = None);
        // The disk works again, but writes are still rejected.
        for _ in 0..3 {
            let result = put(&group, &[("a", "3")]).await;
            assert!(matches!(result, Err(ProposeError::Latched(_))), "{result:?}");
            CoreRuntime::sleep(Duration::from_millis(600)).await;
        }
        let status = group.status();
        assert!(matches!(status.state, State::Latched(_)), "{status:?}");
        assert_eq!((status.counters.latched, status.counters.read_only), (1, 0));
        assert_eq!(get(&group, "a").as_deref(), Some("1"), "reads go on");
        with_timeout(group.stop()).await;
    });
    block_on(async {
        let group = open(&files).await.unwrap();
        let value = get(&group, "a").unwrap();
        assert!(value == "1" || value == "2", "acknowledged, or interrupted: {value}");
        put(&group, &[("a", "4")]).await.unwrap();
        with_timeout(group.stop()).await;
    });
}

/// Asserts that acknowledged writes survive this sequence: `fail` makes an fsync fail, the node is
/// killed and restarted on the same files, and then the node loses power.
fn assert_writes_survive_fsync_failure(
    seed: u64,
    fail: impl AsyncFnOnce(&SimFiles, &Group<TestMachine>),
) {
    let files = SimFiles::default();
    let old = "o".repeat(3_000);
    let files = block_on(async {
        let group = open(&files).await.unwrap();
        put(&group, &[("a", "1"), ("old", &old)]).await.unwrap();
        fail(&files, &group).await;
        files_after_kill(&files)
    });
    let files = block_on(async {
        let group = open(&files).await.unwrap();
        // Purge the entries that the checkpoint seems to contain; the next commit persists that.
        group.purge_to_checkpoint().await;
        put(&group, &[("b", "1")]).await.unwrap();
        put(&group, &[("c", "1")]).await.unwrap();
        files.after_power_cut(&mut SeededRng(seed))
    });
    block_on(async {
        let group = open(&files).await.unwrap_or_else(|error| panic!("cut {seed}: {error}"));
        assert_eq!(get(&group, "old"), Some(old), "cut {seed}");
        for key in ["a", "b", "c"] {
            assert_eq!(get(&group, key).as_deref(), Some("1"), "cut {seed}: {key}");
        }
        with_timeout(group.stop()).await;
    });
}

#[test]
fn acknowledged_writes_survive_failed_log_fsync() {
    for seed in 0..20 {
        assert_writes_survive_fsync_failure(seed, async |files, group| {
            files.with_faults(|faults| faults.syncs_left = Some(0));
            let lost = put(group, &[("lost", &"x".repeat(30_000))]).await;
            assert!(matches!(lost, Err(ProposeError::Interrupted(_))), "{lost:?}");
        });
    }
}

#[test]
fn acknowledged_writes_survive_failed_checkpoint_fsync() {
    // redb syncs the data pages first, then the header that refers to them.
    for seed in 0..40 {
        assert_writes_survive_fsync_failure(seed, async |files, group| {
            files.with_faults(|faults| faults.syncs_left = Some(seed % 2));
            let failed = group.checkpoint().await;
            assert!(matches!(failed, Err(StoreError::Latched(_))), "{failed:?}");
        });
    }
}

/// At startup, the fsync of the previous run's writes fails.
#[test]
fn startup_fsync_error_names_the_file() {
    let files = SimFiles::default();
    block_on(async { open(&files).await.unwrap().stop().await });
    for (syncs, name) in [(0, "log.wal"), (1, "state.redb")] {
        let files = files_after_kill(&files);
        files.with_faults(|faults| faults.syncs_left = Some(syncs));
        let error = block_on(async { open(&files).await.err().unwrap() });
        let text = error.message();
        assert!(text.contains(name) && text.contains("fsync failed"), "{text}");
        block_on(async { open(&files).await.unwrap().stop().await });
    }
}

#[test]
fn write_error_other_than_disk_full_rejects_later_writes() {
    for kind in [ErrorKind::Other, ErrorKind::ReadOnlyFilesystem] {
        block_on(async {
            let files = SimFiles::default();
            let group = open(&files).await.unwrap();
            files.with_faults(|faults| faults.write = Some(kind));
            assert!(put(&group, &[("a", "1")]).await.is_err());
            files.with_faults(|faults| faults.write = None);
            let result = put(&group, &[("a", "2")]).await;
            assert!(matches!(result, Err(ProposeError::Latched(_))), "{result:?}");
            with_timeout(group.stop()).await;
        });
    }
}

#[test]
fn full_disk_is_read_only_until_space_is_freed() {
    let files = SimFiles::default();
    block_on(async {
        let group = open(&files).await.unwrap();
        let value = "x".repeat(100_000);
        files.with_faults(|faults| faults.file_bytes_max = Some(3 << 20));
        let mut acknowledged = 0;
        let stopped_by = loop {
            match put(&group, &[(&format!("key{acknowledged}"), &value)]).await {
                Ok(_) => acknowledged += 1,
                Err(error) => break error,
            }
        };
        assert!(acknowledged > 3, "{stopped_by}");
        wait_until(|| matches!(group.status().state, State::ReadOnly(_))).await;
        let result = put(&group, &[("b", "1")]).await;
        assert!(matches!(result, Err(ProposeError::ReadOnly(_))), "{result:?}");
        assert_eq!(group.status().counters.read_only, 1);
        assert!(get(&group, "key0").is_some(), "reads go on");
        files.with_faults(|faults| faults.file_bytes_max = None);
        wait_until(|| group.status().state == State::Ok).await;
        put(&group, &[("b", "1")]).await.unwrap();
        let counters = group.status().counters;
        assert_eq!(counters.read_only, 0);
        assert!(counters.reopened >= 1);
        for key in 0..acknowledged {
            assert!(get(&group, &format!("key{key}")).is_some());
        }
        group.with_machine(|toy| {
            assert_eq!(toy.finish_load_calls, 1, "the state in memory was never lost")
        });
    });
    let files = files_after_kill(&files);
    block_on(async {
        let group = open(&files).await.unwrap();
        assert_eq!(get(&group, "b").as_deref(), Some("1"));
        assert!(get(&group, "key0").is_some());
        with_timeout(group.stop()).await;
    });
}

/// Fills the disk at each successive write of startup. Opening must either fail with a disk-full
/// error, or leave all data readable and accept writes once space is freed.
#[test]
fn startup_on_full_disk_serves_reads() {
    let files = SimFiles::default();
    block_on(async {
        let group = open(&files).await.unwrap();
        for key in 0..20 {
            put(&group, &[(&format!("key{key}"), &"x".repeat(10_000))]).await.unwrap();
        }
    });
    let mut read_only = 0;
    for writes_left in 0.. {
        let files = files_after_kill(&files);
        files.with_faults(|faults| faults.writes_left = Some(writes_left));
        let was_enough = block_on(async {
            let group = match open(&files).await {
                Ok(group) => group,
                Err(error) => {
                    assert!(matches!(error, StoreError::Full(_)), "{error:?}");
                    return false;
                }
            };
            for key in 0..20 {
                assert!(get(&group, &format!("key{key}")).is_some(), "{writes_left}: reads go on");
            }
            if group.status().state == State::Ok {
                return true;
            }
            let result = put(&group, &[("b", "1")]).await;
            assert!(matches!(result, Err(ProposeError::ReadOnly(_))), "{writes_left}: {result:?}");
            files.with_faults(|faults| faults.writes_left = None);
            if read_only == 0 {
                wait_until(|| group.status().state == State::Ok).await;
                put(&group, &[("b", "1")]).await.unwrap();
            }
            read_only += 1;
            false
        });
        if was_enough {
            break;
        }
    }
    assert!(read_only > 2, "{read_only}");
}

#[test]
fn checkpoint_is_retried_after_full_disk() {
    let files = SimFiles::default();
    block_on(async {
        let group = open(&files).await.unwrap();
        for key in 0..20 {
            put(&group, &[(&format!("key{key}"), &"x".repeat(50_000))]).await.unwrap();
        }
        let (_, state_bytes) =
            files.file_sizes().into_iter().find(|(name, _)| name == "state.redb").unwrap();
        files.with_faults(|faults| faults.file_bytes_max = Some(state_bytes as u64));
        assert!(matches!(group.checkpoint().await, Err(StoreError::Full(_))));
        wait_until(|| matches!(group.status().state, State::ReadOnly(_))).await;
        files.with_faults(|faults| faults.file_bytes_max = None);
        wait_until(|| group.status().state == State::Ok).await;
        group.checkpoint().await.unwrap();
        assert_eq!(group.status().checkpointed, group.status().applied);
    });
    let files = files_after_kill(&files);
    block_on(async {
        let group = open(&files).await.unwrap();
        group.with_machine(|toy| {
            assert_eq!((toy.values.len(), toy.positions.len()), (20, 0));
        });
        with_timeout(group.stop()).await;
    });
}

#[test]
fn low_free_space_rejects_writes_before_they_reach_the_log() {
    block_on(async {
        let files = SimFiles::default();
        let settings = Settings { reserve_bytes: 1_000_000, ..Settings::default() };
        let group = open_group_with(&files, settings).await.unwrap();
        put(&group, &[("a", "1")]).await.unwrap();
        files.with_faults(|faults| faults.free_bytes = Some(999_999));
        wait_until(|| matches!(group.status().state, State::ReadOnly(_))).await;
        let last = group.status().last_log;
        let result = put(&group, &[("a", "2")]).await;
        assert!(matches!(result, Err(ProposeError::ReadOnly(_))), "{result:?}");
        assert_eq!(group.status().last_log, last);
        // Slightly more free space is not enough: hysteresis prevents the state from flapping.
        files.with_faults(|faults| faults.free_bytes = Some(1_100_000));
        CoreRuntime::sleep(Duration::from_millis(2_500)).await;
        assert!(matches!(group.status().state, State::ReadOnly(_)));
        files.with_faults(|faults| faults.free_bytes = Some(1_250_000));
        wait_until(|| group.status().state == State::Ok).await;
        put(&group, &[("a", "3")]).await.unwrap();
        assert_eq!(group.status().counters.reopened, 0);
        with_timeout(group.stop()).await;
    });
}

#[test]
fn slow_disk_rejects_proposals_beyond_queue_limit() {
    block_on(async {
        let files = SimFiles::default();
        let group = open(&files).await.unwrap();
        files.with_faults(|faults| faults.sync_ms = 200);
        let value = "x".repeat(1 << 20);
        let rejected = Rc::new(Cell::new(0));
        for _ in 0..100 {
            let rejected = rejected.clone();
            group.propose(set_command(&[("a", &value)]), move |result| {
                rejected.set(rejected.get() + u32::from(result == Err(ProposeError::Full)));
            });
        }
        // No future has been awaited yet, so these proposals were rejected synchronously.
        let rejected = rejected.get();
        assert!(rejected >= 30, "{rejected}");
        assert!(group.status().counters.queue_bytes <= 64 << 20);
        files.with_faults(|faults| faults.sync_ms = 0);
        with_timeout(group.stop()).await;
    });
}
