//! Tests of the Raft group on a simulated disk, with a small test state machine.

mod bit_flips;
mod cluster;
mod disk_space;
mod faults;
mod formats;
mod from_backup;
mod lifecycle;
mod power_cuts;
mod suite;
mod toy;
mod versions;

use crate::raft::files::sim::SimFiles;
use crate::raft::runtime::CoreRuntime;
use crate::raft::{Group, ProposeError, Settings, StorageThreads, StoreError, StoreFiles};
use bytes::Bytes;
use openraft::AsyncRuntime;
use std::cell::Cell;
use std::future::Future;
use std::sync::{Arc, Once};
use std::time::Duration;
use toy::{TestMachine, set_command};

fn block_on<T>(work: impl Future<Output = T>) -> T {
    CoreRuntime::new(1).block_on(work)
}

/// Runs `work` without printing its panics. Other threads' panics are still printed.
fn mute_panics<T>(work: impl FnOnce() -> T) -> T {
    thread_local! {
        static IS_QUIET: Cell<bool> = const { Cell::new(false) };
    }
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if !IS_QUIET.get() {
                previous_hook(panic);
            }
        }));
    });
    IS_QUIET.set(true);
    let done = work();
    IS_QUIET.set(false);
    done
}

const TIMEOUT: Duration = Duration::from_secs(60);

async fn with_timeout<T>(work: impl Future<Output = T>) -> T {
    CoreRuntime::timeout(TIMEOUT, work).await.expect("in time")
}

fn start_storage(files: &SimFiles) -> StorageThreads {
    StorageThreads::start(Arc::new(files.clone()) as Arc<dyn StoreFiles>).unwrap()
}

async fn open(files: &SimFiles) -> Result<Group<TestMachine>, StoreError> {
    open_group_with(files, Settings { reserve_bytes: 0, ..Settings::default() }).await
}

async fn open_group_with(
    files: &SimFiles,
    settings: Settings,
) -> Result<Group<TestMachine>, StoreError> {
    with_timeout(Group::open(start_storage(files), settings, TestMachine::default())).await
}

async fn put(group: &Group<TestMachine>, pairs: &[(&str, &str)]) -> Result<u64, ProposeError> {
    with_timeout(group.propose_and_wait(set_command(pairs))).await
}

fn get(group: &Group<TestMachine>, key: &str) -> Option<String> {
    let text = |value: &Bytes| String::from_utf8(value.to_vec()).unwrap();
    group.with_machine(|toy| toy.values.get(key.as_bytes()).map(text))
}

/// Returns the files as the next process would find them after a kill: all writes, synced or not.
/// They are copied because the killed node's threads still run in this process.
fn files_after_kill(files: &SimFiles) -> SimFiles {
    files.deep_clone()
}

async fn wait_until(mut condition: impl FnMut() -> bool) {
    with_timeout(async {
        while !condition() {
            CoreRuntime::sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
}
