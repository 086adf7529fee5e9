//! Tests of the Raft group on a simulated disk, with a small test state machine.

mod cluster;
mod cuts;
mod early;
mod faults;
mod flips;
mod formats;
mod from_backup;
mod life;
mod suite;
mod toy;
mod versions;

use crate::raft::files::sim::SimFiles;
use crate::raft::runtime::CoreRuntime;
use crate::raft::{Disk, Fault, Files, Group, ProposeError, Settings};
use bytes::Bytes;
use openraft::AsyncRuntime;
use std::cell::Cell;
use std::future::Future;
use std::sync::{Arc, Once};
use std::time::Duration;
use toy::{Toy, set};

/// Runs a future on an executor of its own.
fn on_a_core<T>(work: impl Future<Output = T>) -> T {
    CoreRuntime::new(1).block_on(work)
}

/// Runs `work` without printing its panics. Panics of other threads are still printed, because they
/// are failures of other tests.
fn quietly<T>(work: impl FnOnce() -> T) -> T {
    thread_local! {
        static IS_QUIET: Cell<bool> = const { Cell::new(false) };
    }
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if !IS_QUIET.get() {
                before(panic);
            }
        }));
    });
    IS_QUIET.set(true);
    let done = work();
    IS_QUIET.set(false);
    done
}

/// Test timeout, far longer than needed.
const PATIENCE: Duration = Duration::from_secs(60);

async fn within<T>(work: impl Future<Output = T>) -> T {
    CoreRuntime::timeout(PATIENCE, work).await.expect("in time")
}

fn disk(place: &SimFiles) -> Disk {
    Disk::start(Arc::new(place.clone()) as Arc<dyn Files>).unwrap()
}

async fn open(place: &SimFiles) -> Result<Group<Toy>, Fault> {
    open_with(place, Settings { reserve_bytes: 0, ..Settings::default() }).await
}

async fn open_with(place: &SimFiles, settings: Settings) -> Result<Group<Toy>, Fault> {
    within(Group::open(disk(place), settings, Toy::default())).await
}

async fn put(group: &Group<Toy>, pairs: &[(&str, &str)]) -> Result<u64, ProposeError> {
    within(group.put(set(pairs))).await
}

fn get(group: &Group<Toy>, key: &str) -> Option<String> {
    let text = |value: &Bytes| String::from_utf8(value.to_vec()).unwrap();
    group.with(|toy| toy.values.get(key.as_bytes()).map(text))
}

/// The files that the next process finds after a kill: everything written, synced or not. A copy,
/// because the killed node's threads still run in this process.
fn after_a_kill(place: &SimFiles) -> SimFiles {
    place.copy()
}

/// Waits until a condition is true.
async fn until(mut so: impl FnMut() -> bool) {
    within(async {
        while !so() {
            CoreRuntime::sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
}
