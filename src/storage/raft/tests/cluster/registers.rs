//! The simulated state machine: each key's list of applied writes, whose length is its version.

use crate::raft::Machine;
use crate::raft::MachineError;
use bytes::{Buf, BufMut, Bytes};
use nacre_shards::durable::{Record, Table};
use std::collections::BTreeMap;

pub type RegisterState = BTreeMap<u8, Vec<u64>>;

#[derive(Debug, Clone, Copy)]
pub struct RegisterWrite {
    pub number: u64,
    pub key: u8,
    /// If set, the write is executed only if the key has this version (compare-and-swap).
    pub expected: Option<u64>,
}

impl RegisterWrite {
    pub fn encode(self) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_u64(self.number);
        bytes.put_u8(self.key);
        bytes.put_u64(self.expected.unwrap_or(u64::MAX));
        bytes.into()
    }
}

/// The key's version after a write request, and whether the write was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteOutcome {
    pub version: u64,
    pub is_done: bool,
}

#[derive(Debug, Default)]
pub struct RegisterMachine {
    pub state: RegisterState,
}

impl RegisterMachine {
    pub fn version(&self, key: u8) -> u64 {
        self.state.get(&key).map_or(0, |writes| writes.len() as u64)
    }
}

impl Machine for RegisterMachine {
    type Output = WriteOutcome;

    fn apply(&mut self, _: u64, command: &Bytes, records: &mut Vec<Record>) -> WriteOutcome {
        let mut command = command.clone();
        let (number, key, expected) = (command.get_u64(), command.get_u8(), command.get_u64());
        let version = self.version(key);
        if expected != u64::MAX && expected != version {
            return WriteOutcome { version, is_done: false };
        }
        let writes = self.state.entry(key).or_default();
        writes.push(number);
        let value: Vec<u8> = writes.iter().flat_map(|number| number.to_be_bytes()).collect();
        let key = Bytes::copy_from_slice(&[key]);
        records.push(Record { table: Table::Config, key, value: Some(value.into()) });
        WriteOutcome { version: version + 1, is_done: true }
    }

    fn expose_applied(&mut self) {}

    fn clear(&mut self) {
        self.state.clear();
    }

    fn load_record(&mut self, record: Record) -> Result<(), MachineError> {
        let value = record.value.ok_or("a removed record")?;
        let writes = value.as_chunks().0.iter().copied().map(u64::from_be_bytes).collect();
        self.state.insert(record.key[0], writes);
        Ok(())
    }

    fn finish_load(&mut self) {}
}
