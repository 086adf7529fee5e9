//! Tests of a single-member group: start, writes, restart.

use super::*;
use crate::raft::limits::{BATCH_COMMANDS_MAX, COMMAND_BYTES_MAX, QUEUE_ITEMS_MAX};
use crate::raft::{RaftRole, State};
use std::cell::RefCell;
use std::rc::Rc;

#[test]
fn acknowledged_writes_survive_restart() {
    let files = SimFiles::default();
    block_on(async {
        let group = open(&files).await.unwrap();
        assert_eq!(put(&group, &[("a", "1"), ("b", "2")]).await, Ok(2));
        assert_eq!(put(&group, &[("a", ""), ("c", "3")]).await, Ok(2));
        let status = group.status();
        assert_eq!((status.state, status.role), (State::Ok, RaftRole::Leader));
        assert_eq!(status.members.len(), 1);
        with_timeout(group.stop()).await;
        assert_eq!(put(&group, &[("d", "4")]).await, Err(ProposeError::Stopped));
    });
    block_on(async {
        let group = open(&files).await.unwrap();
        assert_eq!(get(&group, "a"), None);
        assert_eq!(get(&group, "b").as_deref(), Some("2"));
        assert_eq!(get(&group, "c").as_deref(), Some("3"));
        group.with_machine(|machine| {
            assert_eq!(machine.finish_load_calls, 1);
            assert!(
                machine.positions.is_empty(),
                "the stop wrote a checkpoint: nothing is replayed"
            );
        });
        with_timeout(group.stop()).await;
    });
}

#[test]
fn without_a_checkpoint_the_log_is_replayed() {
    let files = SimFiles::default();
    let first = block_on(async {
        let group = open(&files).await.unwrap();
        put(&group, &[("a", "1")]).await.unwrap();
        group.checkpoint().await.unwrap();
        for round in 0..100 {
            put(&group, &[("a", &round.to_string())]).await.unwrap();
        }
        group.status()
    });
    let files = files_after_kill(&files);
    block_on(async {
        let group = open(&files).await.unwrap();
        assert_eq!(get(&group, "a").as_deref(), Some("99"));
        group.with_machine(|machine| assert_eq!(machine.positions.len(), 100));
        let status = group.status();
        assert_eq!((status.node, status.cluster), (first.node, first.cluster));
        assert!(status.term > first.term);
        with_timeout(group.stop()).await;
    });
}

#[test]
fn queued_commands_are_batched_into_one_entry() {
    block_on(async {
        let group = open(&SimFiles::default()).await.unwrap();
        let before = group.status().counters;
        let results = Rc::new(RefCell::new(Vec::new()));
        let count = 3 * BATCH_COMMANDS_MAX;
        for number in 0..count {
            let results = results.clone();
            let command = set_command(&[(&format!("key{number}"), "x")]);
            group.propose(command, move |result| results.borrow_mut().push((number, result)));
        }
        wait_until(|| results.borrow().len() == count).await;
        for (at, (number, result)) in results.borrow().iter().enumerate() {
            assert_eq!((at, result), (*number, &Ok(at as u64 + 1)), "in order");
        }
        let after = group.status().counters;
        assert_eq!(after.commands - before.commands, count as u64);
        assert!(after.entries - before.entries <= 4, "{after:?}");
        assert!(after.commits - before.commits <= 4, "{after:?}");
        with_timeout(group.stop()).await;
    });
}

#[test]
fn proposals_are_rejected_when_queue_is_full() {
    block_on(async {
        let group = open(&SimFiles::default()).await.unwrap();
        let rejected = Rc::new(RefCell::new(0));
        let done = Rc::new(RefCell::new(0));
        for _ in 0..QUEUE_ITEMS_MAX + 10 {
            let (rejected, done) = (rejected.clone(), done.clone());
            group.propose(set_command(&[("a", "1")]), move |result| match result {
                Ok(_) => *done.borrow_mut() += 1,
                Err(ProposeError::Full) => *rejected.borrow_mut() += 1,
                Err(other) => panic!("{other}"),
            });
        }
        assert_eq!(*rejected.borrow(), 10, "rejected immediately");
        wait_until(|| *done.borrow() == QUEUE_ITEMS_MAX).await;
        let counted = group.status().counters;
        assert_eq!((counted.refused_full, counted.queue_items, counted.queue_bytes), (10, 0, 0));
        with_timeout(group.stop()).await;
    });
}

#[test]
fn commands_are_accepted_up_to_the_size_limit() {
    let files = SimFiles::default();
    let large = "x".repeat(COMMAND_BYTES_MAX - 2);
    block_on(async {
        let group = open(&files).await.unwrap();
        assert_eq!(put(&group, &[("a", &large)]).await, Ok(1));
        let too_large = put(&group, &[("ab", &large)]).await;
        assert_eq!(too_large, Err(ProposeError::TooLarge(COMMAND_BYTES_MAX + 1)));
    });
    let files = files_after_kill(&files);
    block_on(async {
        let group = open(&files).await.unwrap();
        assert_eq!(get(&group, "a"), Some(large));
        with_timeout(group.stop()).await;
    });
}

#[test]
fn log_is_purged_up_to_the_checkpoint() {
    let files = SimFiles::default();
    block_on(async {
        let group = open(&files).await.unwrap();
        let value = "x".repeat(1 << 20);
        // Write 48 MiB of Raft log, of which at most 32 MiB are kept.
        for round in 0..48 {
            put(&group, &[(&format!("key{}", round % 4), &value)]).await.unwrap();
        }
        wait_until(|| group.status().purged > Some(10)).await;
        let status = group.status();
        assert!(status.purged <= status.checkpointed, "{status:?}");
        // The log thread removes purged entries from the file while it is idle.
        CoreRuntime::sleep(Duration::from_millis(300)).await;
        put(&group, &[("last", "1")]).await.unwrap();
    });
    let files = files_after_kill(&files);
    block_on(async {
        let group = open(&files).await.unwrap();
        assert_eq!(get(&group, "last").as_deref(), Some("1"));
        group.with_machine(|machine| assert_eq!(machine.values.len(), 5));
        assert!(group.status().purged > Some(10));
        with_timeout(group.stop()).await;
    });
}

#[test]
fn log_and_state_files_from_different_nodes_are_rejected() {
    let (one, other) = (SimFiles::default(), SimFiles::default());
    for files in [&one, &other] {
        block_on(async { open(files).await.unwrap().stop().await });
    }
    one.copy_file_from(&other, "state.redb");
    let error = block_on(async { open(&one).await.err().unwrap() });
    assert!(
        matches!(&error, StoreError::Corrupt(text) if text.contains("the same data directory"))
    );
}

#[test]
fn opening_raft_storage_fails_if_a_file_is_missing() {
    for name in ["log.wal", "state.redb"] {
        let files = SimFiles::default();
        block_on(async {
            let group = open(&files).await.unwrap();
            put(&group, &[("a", "1")]).await.unwrap();
            group.checkpoint().await.unwrap();
            group.purge_to_checkpoint().await;
            with_timeout(group.stop()).await;
        });
        files.delete_file(name);
        let error = block_on(async { open(&files).await.err().unwrap() });
        assert!(matches!(&error, StoreError::Corrupt(text) if text.contains(name)), "{error}");
    }
}
