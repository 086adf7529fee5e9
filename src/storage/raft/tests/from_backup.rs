//! Tests of creating a node from a backup.

use super::toy::{TestMachine, set_command};
use super::{block_on, with_timeout};
use crate::raft::files::sim::SimFiles;
use crate::raft::from_backup::{RestoreMeta, create_store};
use crate::raft::{Group, Settings, StorageThreads};
use bytes::Bytes;
use std::sync::Arc;

async fn make_backup() -> (RestoreMeta, Vec<Bytes>) {
    let disk = StorageThreads::start(Arc::new(SimFiles::default())).unwrap();
    let group = Group::open(disk, Settings::default(), TestMachine::default()).await.unwrap();
    let long = "v".repeat(20_000);
    for number in 0..200 {
        group.propose_and_wait(set_command(&[(&format!("k{number}"), &long)])).await.unwrap();
    }
    let mut copied = group.copy_state().await.unwrap();
    group.propose_and_wait(set_command(&[("later", "x")])).await.unwrap();
    group.checkpoint().await.unwrap();
    let mut chunks = Vec::new();
    while let Some(chunk) = copied.chunks.next().await.unwrap() {
        chunks.push(chunk);
    }
    let meta = RestoreMeta {
        term: copied.term,
        index: copied.index,
        totals: copied.totals.clone(),
        address: "127.0.0.1:1".to_owned(),
    };
    drop(copied);
    group.stop().await;
    (meta, chunks)
}

#[test]
fn restored_group_has_backup_data_and_accepts_writes() {
    block_on(with_timeout(async {
        let (meta, chunks) = make_backup().await;
        assert!(chunks.len() > 2, "the backup has several chunks");
        let files = SimFiles::default();
        let all_chunks = chunks.iter().cloned().map(Ok);
        let identity = create_store(Arc::new(files.clone()), meta.clone(), all_chunks).unwrap();
        for round in 0..2 {
            let disk = StorageThreads::start(Arc::new(files.clone())).unwrap();
            let group =
                Group::open(disk, Settings::default(), TestMachine::default()).await.unwrap();
            let status = group.status();
            assert_eq!((status.node, status.members.len()), (identity.node, 1));
            assert!(status.term > meta.term && status.applied > Some(meta.index));
            group.with_machine(|machine| {
                assert_eq!(machine.values.get(&b"k199"[..]).map(Bytes::len), Some(20_000));
                assert_eq!(machine.values.get(&b"later"[..]), None);
                assert_eq!(machine.values.contains_key(&b"new"[..]), round == 1);
            });
            group.propose_and_wait(set_command(&[("new", "y")])).await.unwrap();
            group.stop().await;
        }
    }));
}

#[test]
fn incomplete_or_corrupt_backup_is_rejected() {
    block_on(with_timeout(async {
        let (meta, chunks) = make_backup().await;
        let mut corrupt = chunks.clone();
        let mut bytes = corrupt[1].to_vec();
        bytes[100] ^= 1;
        corrupt[1] = bytes.into();
        for wrong in [chunks[1..].to_vec(), corrupt] {
            let files = Arc::new(SimFiles::default());
            assert!(create_store(files, meta.clone(), wrong.into_iter().map(Ok)).is_err());
        }
        let truncated = [Err(std::io::ErrorKind::UnexpectedEof.into())].into_iter();
        assert!(create_store(Arc::new(SimFiles::default()), meta, truncated).is_err());
    }));
}
