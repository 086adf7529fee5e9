//! Tests of older file formats, and of disk-only records (those not loaded at startup).

use super::*;
use crate::raft::check::{CheckDepth, check_before_start, check_files};
use crate::raft::counters::{Count, Counters};
use crate::raft::encoding::{encode_log_id, encode_vote};
use crate::raft::files::GuardedFile;
use crate::raft::files::sim::SeededRng;
use crate::raft::store::log_file::{self, legacy};
use crate::raft::store::redb_file::{
    FORMAT_VERSION, Identity, META, NEW_FILE_FORMAT, read_meta, write_meta,
};
use crate::raft::store::{LogFile, StoreContext};
use nacre_shards::durable::Table;
use redb::{Database, ReadableDatabase};

/// A value long enough that disk-only records make up most of the checkpoint.
const LONG_VALUE: &str = match str::from_utf8(&[b'p'; 1_500]) {
    Ok(text) => text,
    Err(_) => "",
};

fn open_database(files: &SimFiles, name: &str) -> Database {
    let inner = files.open(name).unwrap();
    let length: fn(&Counters) -> &Count = |counters| &counters.state_file_bytes;
    let guard = GuardedFile::new(inner, Arc::default(), Arc::default(), length);
    redb::Builder::new().create_with_backend(guard).unwrap()
}

fn read_redb_format_version(files: &SimFiles, name: &str) -> u32 {
    let open = open_database(files, name);
    let meta = open.begin_read().unwrap().open_table(META).unwrap();
    let bytes = read_meta(&meta, "format").unwrap().unwrap();
    u32::from_le_bytes(bytes.as_ref().try_into().unwrap())
}

fn set_redb_format_version(files: &SimFiles, name: &str, format: u32) {
    let open = open_database(files, name);
    let txn = open.begin_write().unwrap();
    write_meta(&mut txn.open_table(META).unwrap(), "format", &format.to_le_bytes()).unwrap();
    txn.commit().unwrap();
}

async fn read_history_row(
    group: &Group<TestMachine>,
    key: &'static str,
) -> Result<Option<Bytes>, StoreError> {
    let keys = vec![Bytes::from_static(key.as_bytes())];
    let read = |_, value: Option<&[u8]>| Ok::<_, StoreError>(value.map(Bytes::copy_from_slice));
    let mut read = with_timeout(group.read_records(Table::HistoryRow, keys, read)).await?;
    Ok(read.pop().flatten())
}

fn files_of_stopped_node() -> SimFiles {
    let files = SimFiles::default();
    block_on(async {
        let group = open(&files).await.unwrap();
        for number in 0..300 {
            let pairs = [(format!("key{number}"), "v"), (format!("past.{number}"), LONG_VALUE)];
            let pairs = pairs.each_ref().map(|(key, value)| (key.as_str(), *value));
            put(&group, &pairs).await.unwrap();
        }
        with_timeout(group.stop()).await;
    });
    files
}

/// The test state machine fails if it is asked to load a disk-only record.
#[test]
fn disk_only_records_are_read_on_demand() {
    let files = files_of_stopped_node();
    for files in [files.clone(), files_after_kill(&files)] {
        block_on(async {
            let group = open(&files).await.unwrap();
            assert_eq!(group.with_machine(|toy| toy.values.len()), 300);
            assert_eq!(
                read_history_row(&group, "past.7").await,
                Ok(Some(Bytes::from_static(LONG_VALUE.as_bytes())))
            );
            assert_eq!(read_history_row(&group, "past.300").await, Ok(None));
            put(&group, &[("past.7", "")]).await.unwrap();
            assert_eq!(
                read_history_row(&group, "past.7").await,
                Ok(None),
                "waiting for the checkpoint"
            );
            group.checkpoint().await.unwrap();
            assert_eq!(read_history_row(&group, "past.7").await, Ok(None));
            with_timeout(group.stop()).await;
        });
        assert_eq!(check_files(&files, CheckDepth::Thorough).unwrap().findings, []);
    }
}

fn convert_to_legacy_log(files: &SimFiles) {
    let shared = StoreContext::new(Arc::new(files.clone()));
    let mut log = LogFile::new(&shared);
    let opened = log.open(Identity { node: 0, cluster: 0 }, true).unwrap();
    files.create(legacy::NAME).unwrap();
    let open = open_database(files, legacy::NAME);
    let txn = open.begin_write().unwrap();
    let mut meta = txn.open_table(META).unwrap();
    write_meta(&mut meta, "format", &NEW_FILE_FORMAT.to_le_bytes()).unwrap();
    let Identity { node, cluster } = opened.identity;
    let identity_bytes = [&node.to_le_bytes()[..], &cluster.to_le_bytes()].concat();
    write_meta(&mut meta, "identity", &identity_bytes).unwrap();
    write_meta(&mut meta, "vote", &encode_vote(&opened.vote.unwrap())).unwrap();
    let mut purged = Vec::new();
    encode_log_id(&mut purged, opened.purged.as_ref());
    write_meta(&mut meta, "purged", &purged).unwrap();
    let mut rows = txn.open_table(legacy::LOG).unwrap();
    for entry in &opened.entries {
        let row = |key, bytes, fill: &mut dyn FnMut(&mut [u8])| {
            fill(rows.insert_reserve(key, bytes)?.as_mut());
            Ok::<_, redb::StorageError>(())
        };
        entry.write_rows(row).unwrap();
    }
    drop((meta, rows));
    txn.commit().unwrap();
    files.delete_file(log_file::NAME);
}

#[test]
fn legacy_log_conversion_survives_power_loss() {
    let files = files_of_stopped_node();
    block_on(async {
        let group = open(&files).await.unwrap();
        group.checkpoint().await.unwrap();
        group.purge_to_checkpoint().await;
        put(&group, &[("behind", &"v".repeat(100_000))]).await.unwrap();
        with_timeout(group.stop()).await;
    });
    let before = check_files(&files, CheckDepth::Thorough).unwrap();
    convert_to_legacy_log(&files);
    let error = check_files(&files, CheckDepth::Thorough).unwrap_err().to_string();
    assert!(error.contains("start nacre once"), "{error}");

    let findings = |files: &SimFiles| {
        let files: Arc<dyn StoreFiles> = Arc::new(files.clone());
        check_before_start(&files, false).unwrap().findings
    };
    assert_eq!(findings(&files), []);
    let mixed = files.deep_clone();
    mixed.copy_file_from(&files_of_stopped_node(), "state.redb");
    assert!(findings(&mixed)[0].what.contains("different nodes"));
    assert!(mixed.exists(legacy::NAME).unwrap() && !mixed.exists(log_file::NAME).unwrap());

    // Cut the power during the conversion: one of the two files must stay complete. Only the long
    // run does so at every call.
    let step = if std::env::var_os("NACRE_POWER_CUTS").is_some() { 1 } else { 7 };
    for calls in (1..).step_by(step) {
        let copy = files.deep_clone();
        copy.with_faults(|faults| faults.calls_left = Some(calls));
        let stopped = block_on(async {
            let group = open(&copy).await;
            let is_powered_off = copy.is_powered_off();
            if let Ok(group) = group {
                with_timeout(group.stop()).await;
            }
            is_powered_off
        });
        let copy = copy.after_power_cut(&mut SeededRng(calls));
        block_on(async {
            let group = open(&copy).await.unwrap();
            assert_eq!(get(&group, "behind").map(|value| value.len()), Some(100_000));
            assert_eq!(group.with_machine(|toy| toy.values.len()), 301);
            with_timeout(group.stop()).await;
        });
        let after = check_files(&copy, CheckDepth::Thorough).unwrap();
        assert_eq!(after.findings, []);
        assert_eq!(after.log.unwrap().identity, before.log.as_ref().unwrap().identity);
        assert!(!copy.exists(legacy::NAME).unwrap());
        if !stopped {
            break;
        }
    }
}

#[test]
fn older_format_is_read_and_upgraded_on_first_write() {
    let files = files_of_stopped_node();
    set_redb_format_version(&files, "state.redb", NEW_FILE_FORMAT - 1);
    assert_eq!(check_files(&files, CheckDepth::Thorough).unwrap().findings, []);
    block_on(async {
        let group = open(&files).await.unwrap();
        assert_eq!(get(&group, "key299").as_deref(), Some("v"));
        put(&group, &[("a", "1")]).await.unwrap();
        with_timeout(group.stop()).await;
    });
    assert_eq!(read_redb_format_version(&files, "state.redb"), NEW_FILE_FORMAT);
    block_on(async {
        let group = open(&files).await.unwrap();
        assert_eq!(group.with_machine(|toy| toy.values.len()), 301);
        with_timeout(group.stop()).await;
    });
}

fn read_log_format_version(files: &SimFiles) -> u32 {
    let mut format = [0; 4];
    files.open(log_file::NAME).unwrap().read(12, &mut format).unwrap();
    u32::from_le_bytes(format)
}

#[test]
fn unknown_format_version_is_rejected() {
    let set_log_format = |files: &SimFiles, format: u32| {
        let log = files.open(log_file::NAME).unwrap();
        let mut head = [0; 52];
        log.read(0, &mut head).unwrap();
        head[12..16].copy_from_slice(&format.to_le_bytes());
        let checksum = crc32c::crc32c(&head[12..]);
        head[8..12].copy_from_slice(&checksum.to_le_bytes());
        log.write(0, &head).unwrap();
    };
    for (name, newer) in [("log.wal", 2), ("state.redb", FORMAT_VERSION + 1)] {
        for (format, expected) in [(0, "invalid format version"), (newer, "a newer nacre")] {
            let files = files_of_stopped_node();
            match name {
                "log.wal" => set_log_format(&files, format),
                name => set_redb_format_version(&files, name, format),
            }
            let Err(StoreError::Corrupt(reason)) = block_on(open(&files)) else { panic!("{name}") };
            assert!(reason.contains(name) && reason.contains(expected), "{reason}");
            let stored = match name {
                "log.wal" => read_log_format_version(&files),
                name => read_redb_format_version(&files, name),
            };
            assert_eq!(stored, format, "{name}");
        }
    }
}
