//! An in-memory stand-in for the state file, for tests.

use super::state::ReplicatedState;
use super::{Record, Table};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

pub type Disk = BTreeMap<(Table, Bytes), Bytes>;

pub fn store(disk: &mut Disk, records: Vec<Record>) {
    for Record { table, key, value } in records {
        match value {
            Some(value) => disk.insert((table, key), value),
            None => disk.remove(&(table, key)),
        };
    }
}

pub fn load_into(state: &mut ReplicatedState, disk: &Disk) {
    for ((table, key), value) in disk.clone() {
        state.load(Record { table, key, value: Some(value) }).unwrap();
    }
}

/// The state after a restart.
pub fn reload(disk: &Disk) -> ReplicatedState {
    let mut state = ReplicatedState::new(Arc::default());
    load_into(&mut state, disk);
    state.finish_loading();
    state
}
