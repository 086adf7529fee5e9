//! A key-value state machine for tests. Keys with [`DISK_ONLY_PREFIX`] are stored on disk only.

use crate::raft::Machine;
use crate::raft::MachineError;
use bytes::Bytes;
use nacre_shards::durable::{Record, Table};
use std::collections::BTreeMap;

/// Prefix of keys that are not loaded into memory.
pub const DISK_ONLY_PREFIX: &[u8] = b"past.";

#[derive(Debug, Default)]
pub struct TestMachine {
    pub values: BTreeMap<Bytes, Bytes>,
    /// Log positions of all commands that this instance has applied.
    pub positions: Vec<u64>,
    pub publish_calls: usize,
    pub clear_calls: usize,
    pub finish_load_calls: usize,
}

/// Encodes a command as `key=value` lines. An empty value removes the key.
pub fn set_command(pairs: &[(&str, &str)]) -> Bytes {
    let lines: Vec<_> = pairs.iter().map(|(key, value)| format!("{key}={value}")).collect();
    Bytes::from(lines.join("\n"))
}

impl Machine for TestMachine {
    /// The number of keys in the store after a command was applied.
    type Output = u64;

    fn frees_space(command: &[u8]) -> bool {
        command.split(|byte| *byte == b'\n').all(|line| line.ends_with(b"="))
    }

    fn apply(&mut self, position: u64, command: &Bytes, records: &mut Vec<Record>) -> u64 {
        assert!(self.positions.last().is_none_or(|last| *last < position), "in order");
        self.positions.push(position);
        for line in command.split(|byte| *byte == b'\n') {
            let Some(at) = line.iter().position(|byte| *byte == b'=') else { continue };
            let (key, value) = (command.slice_ref(&line[..at]), &line[at + 1..]);
            let value = (!value.is_empty()).then(|| command.slice_ref(value));
            if key.starts_with(DISK_ONLY_PREFIX) {
                records.push(Record { table: Table::HistoryRow, key, value });
                continue;
            }
            match &value {
                Some(value) => self.values.insert(key.clone(), value.clone()),
                None => self.values.remove(&key),
            };
            records.push(Record { table: Table::Config, key, value });
        }
        self.values.len() as u64
    }

    fn expose_applied(&mut self) {
        self.publish_calls += 1;
    }

    fn clear(&mut self) {
        self.clear_calls += 1;
        self.values.clear();
    }

    fn load_record(&mut self, record: Record) -> Result<(), MachineError> {
        if record.table != Table::Config {
            return Err("not a toy's".into());
        }
        let value = record.value.ok_or("removed records are not kept")?;
        self.values.insert(record.key, value);
        Ok(())
    }

    fn finish_load(&mut self) {
        self.finish_load_calls += 1;
    }
}
