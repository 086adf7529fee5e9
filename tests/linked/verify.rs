//! Tests of `nacre verify` and `nacre inspect`: the real process on the files of a stopped node.

use bytes::Bytes;
use nacre_shards::durable::{Record, Table};
use nacre_storage::raft::MachineError;
use nacre_storage::raft::runtime::CoreRuntime;
use nacre_storage::raft::{DIR, Directory, Group, Machine, Settings, StorageThreads};
use nacre_testkit::tool::run_tool;
use openraft::AsyncRuntime;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

#[derive(Default)]
struct CommandListMachine(Vec<Bytes>);

impl Machine for CommandListMachine {
    type Output = usize;

    fn apply(&mut self, position: u64, command: &Bytes, records: &mut Vec<Record>) -> usize {
        let key = Bytes::copy_from_slice(&position.to_be_bytes());
        records.push(Record { table: Table::Config, key, value: Some(command.clone()) });
        self.0.push(command.clone());
        self.0.len()
    }

    fn expose_applied(&mut self) {}

    fn clear(&mut self) {
        self.0.clear();
    }

    fn load_record(&mut self, record: Record) -> Result<(), MachineError> {
        self.0.push(record.value.ok_or("a removed record")?);
        Ok(())
    }

    fn finish_load(&mut self) {}
}

struct DataDir(PathBuf);

impl DataDir {
    fn new(name: &str) -> DataDir {
        let path = std::env::temp_dir().join(format!("nacre-verify-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&path);
        DataDir(path)
    }

    fn populate(&self) {
        let disk =
            StorageThreads::start(Arc::new(Directory::new(&self.0.join(DIR)).unwrap())).unwrap();
        CoreRuntime::new(1).block_on(async {
            let group = Group::open(disk, Settings::default(), CommandListMachine::default())
                .await
                .unwrap();
            for number in 0..100 {
                group.propose_and_wait(Bytes::from(vec![number; 2_000])).await.unwrap();
            }
            group.stop().await;
        });
    }
}

impl Drop for DataDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[test]
fn intact_directory_verifies_and_is_not_modified() {
    let data = DataDir::new("whole");
    data.populate();
    let read = || ["log.wal", "state.redb"].map(|name| fs::read(data.0.join(DIR).join(name)));
    let before = read().map(Result::unwrap);
    run_tool(&data.0, &["verify"]).assert_exit(0, "100 records");
    let inspected = run_tool(&data.0, &["inspect", "--json"]);
    assert_eq!(inspected.exit, 0, "{}", inspected.text);
    let report = inspected.json();
    assert_eq!(report["log"]["commands"], 100);
    assert_eq!(report["state"]["families"]["config"]["records"], 100);
    assert_eq!(report["state"]["applied"], report["log"]["last"]);
    assert!(run_tool(&data.0, &["inspect"]).text.contains("commands: 100"));
    assert_eq!(read().map(Result::unwrap), before, "the commands modified a file");
}

#[test]
fn corrupt_byte_is_reported_with_its_file() {
    let data = DataDir::new("flipped");
    data.populate();
    for name in ["log.wal", "state.redb"] {
        let path = data.0.join(DIR).join(name);
        let original = fs::read(&path).unwrap();
        // Flip a bit in the 78th command, which both files contain.
        let run = [77_u8; 500];
        let at = original.windows(run.len()).position(|window| window == run).unwrap();
        let mut flipped = original.clone();
        flipped[at + 100] ^= 4;
        fs::write(&path, &flipped).unwrap();
        let verified = run_tool(&data.0, &["verify"]);
        assert!(verified.text.contains("What to do"), "{}", verified.text);
        verified.assert_exit(1, name);
        fs::write(&path, &original).unwrap();
    }
    assert_eq!(run_tool(&data.0, &["verify"]).exit, 0);
}

#[test]
fn garbage_in_state_file_is_reported_without_a_crash() {
    let data = DataDir::new("nonsense");
    data.populate();
    let path = data.0.join(DIR).join("state.redb");
    let original = fs::read(&path).unwrap();
    let noise: Vec<u8> = (0..original.len()).map(|at| (at * 31 % 251) as u8).collect();
    let mut half = original.clone();
    half[4_096..].copy_from_slice(&noise[4_096..]);
    for bytes in [&noise[..], &half, &original[..original.len() / 2], &original[..100], b""] {
        fs::write(&path, bytes).unwrap();
        run_tool(&data.0, &["verify"]).assert_exit(1, "state.redb");
    }
}

#[test]
fn missing_or_locked_directory_exits_with_2() {
    let data = DataDir::new("none");
    assert_eq!(run_tool(&data.0, &["verify"]).exit, 2, "no directory");
    assert!(!data.0.exists(), "the directory was created");
    fs::create_dir_all(&data.0).unwrap();
    assert_eq!(run_tool(&data.0, &["verify"]).exit, 2, "no files");
    data.populate();
    let lock = nacre::startup::data::DataDirectory::open(&data.0).unwrap();
    run_tool(&data.0, &["inspect"]).assert_exit(2, "in use");
    drop(lock);
    assert_eq!(run_tool(&data.0, &["inspect"]).exit, 0);
}
