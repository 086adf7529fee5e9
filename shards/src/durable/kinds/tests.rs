//! Checks each resource kind's declarations against its examples. `tests/linked/crash/kinds.rs`
//! runs the same examples through the Raft group.

use super::*;
use crate::durable::Record;
use crate::durable::state::{ReplicatedState, StateScope};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

fn dump(state: &ReplicatedState, kind: &KindDescriptor) -> String {
    state.dump().into_iter().find(|(name, _)| *name == kind.name).unwrap().1
}

fn apply_examples(state: &mut ReplicatedState, kind: &KindDescriptor) -> Vec<Record> {
    let mut records = Vec::new();
    for command in (kind.examples)() {
        let reply = state.apply(1, &command, &mut records);
        assert!(
            matches!(reply, CommandReply::Done { .. } | CommandReply::Lock(_)),
            "{}: {reply:?}",
            kind.name
        );
    }
    let latest: BTreeMap<_, _> =
        records.into_iter().map(|record| ((record.table, record.key.clone()), record)).collect();
    latest.into_values().filter(|record| record.value.is_some()).collect()
}

#[test]
fn each_table_and_each_opcode_belongs_to_one_kind() {
    let mut tables: Vec<_> = ALL.iter().flat_map(|kind| kind.tables).copied().collect();
    tables.sort_unstable();
    assert_eq!(tables, Table::ALL);
    let unknown = Command::decode(&[1, 0]).unwrap_err();
    for opcode in 0..=u8::MAX {
        let is_known = Command::decode(&[1, opcode]).err() != Some(unknown);
        let owners = ALL.iter().filter(|kind| kind.opcodes.contains(&opcode)).count();
        assert_eq!(owners, usize::from(is_known), "opcode {opcode}");
    }
}

#[test]
fn examples_cover_every_declared_opcode_and_table() {
    for kind in ALL {
        let (name, examples) = (kind.name, (kind.examples)());
        let commands: Vec<_> = examples.iter().map(|it| Command::decode(it).unwrap()).collect();
        let opcodes: BTreeSet<_> = commands.iter().map(Command::opcode).collect();
        assert_eq!(opcodes, kind.opcodes.iter().copied().collect(), "{name}");
        let versions = version::OLDEST..=version::SUPPORTED;
        assert!(commands.iter().all(|it| versions.contains(&it.required_version())), "{name}");
        assert_eq!(commands.iter().any(Command::is_in_database), kind.in_database, "{name}");
        let records = apply_examples(&mut ReplicatedState::new(Arc::default()), kind);
        let records = records.iter().filter(|record| record.key != "revision");
        let tables: BTreeSet<_> = records.map(|record| record.table).collect();
        assert_eq!(tables, kind.tables.iter().copied().collect(), "{name}");
    }
}

/// A node of the previous release would halt on any opcode not listed here.
#[test]
fn only_released_opcodes_are_allowed_at_the_oldest_cluster_version() {
    let examples = ALL.iter().flat_map(|kind| (kind.examples)());
    let allowed = examples.filter_map(|bytes| {
        let command = Command::decode(&bytes).unwrap();
        (command.required_version() == version::OLDEST).then(|| command.opcode())
    });
    let released = (1..=11).chain([16, 17, 32, 33, 34, 48, 64, 65, 66, 67, 80, 81, 82]);
    assert_eq!(allowed.collect::<BTreeSet<_>>(), released.collect());
}

#[test]
fn every_resource_kind_can_be_cleared_and_reloaded_in_any_record_order() {
    for kind in ALL {
        let mut state = ReplicatedState::new(Arc::default());
        let empty = dump(&state, kind);
        let mut records = apply_examples(&mut state, kind);
        state.swap_tables();
        let expected = dump(&state, kind);
        assert_ne!(expected, empty, "{}", kind.name);
        for _ in 0..2 {
            state.clear();
            state.finish_loading();
            assert_eq!(dump(&state, kind), empty, "{}", kind.name);
            records.reverse();
            records.iter().for_each(|record| state.load(record.clone()).unwrap());
            state.finish_loading();
            assert_eq!(dump(&state, kind), expected, "{}", kind.name);
        }
    }
}

#[test]
fn each_kind_publishes_tables_only_from_its_own_store() {
    for kind in ALL {
        let mut state = ReplicatedState::with_scope(
            Arc::default(),
            if kind.in_database { StateScope::Log } else { StateScope::Database },
        );
        // `reader` shares the tables but has no state of its own, so it dumps only published data.
        let reader = ReplicatedState::new(state.tables().clone());
        let empty = dump(&reader, kind);
        apply_examples(&mut state, kind);
        assert_eq!(*state.swap_tables(), []);
        assert_eq!(dump(&reader, kind), empty, "{}", kind.name);
    }
}
