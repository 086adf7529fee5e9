//! Records the responses to client writes, and checks that they are linearizable.

use super::RunSummary;
use super::registers::{RegisterState, RegisterWrite, WriteOutcome};
use std::collections::BTreeMap;
use std::time::Instant;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientOutcome {
    Applied(WriteOutcome),
    /// The write was not applied and never will be.
    Rejected,
    /// The write may have been applied, or may be applied later.
    Unknown,
}

#[derive(Debug)]
struct RecordedWrite {
    write: RegisterWrite,
    started_at: Instant,
    ended_at: Instant,
    observed: ClientOutcome,
}

#[derive(Debug, Default)]
pub struct History {
    entries: Vec<RecordedWrite>,
    last_number: u64,
}

impl History {
    pub fn next_write_id(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub fn record_write(
        &mut self,
        write: RegisterWrite,
        started_at: Instant,
        ended_at: Instant,
        observed: ClientOutcome,
    ) {
        self.entries.push(RecordedWrite { write, started_at, ended_at, observed });
    }

    /// Checks the outcomes that clients saw against the writes that the Raft group applied. Each
    /// applied write creates a version of its key, so the versions fix the order of the writes.
    pub fn verify(&self, state: &RegisterState, summary: &mut RunSummary) -> Result<(), String> {
        let mut versions = BTreeMap::new();
        for (key, writes) in state {
            for (version, number) in (1..).zip(writes) {
                if let Some(earlier) = versions.insert(*number, version) {
                    let versions = format!("versions {earlier} and {version} of key {key}");
                    return Err(format!("write {number} was applied twice: {versions}"));
                }
            }
        }
        for entry in &self.entries {
            let applied = versions.get(&entry.write.number).copied();
            let is_consistent = match entry.observed {
                ClientOutcome::Applied(WriteOutcome { version, is_done: true }) => {
                    let expected = entry.write.expected;
                    applied == Some(version) && expected.is_none_or(|before| before + 1 == version)
                }
                ClientOutcome::Applied(WriteOutcome { version, is_done: false }) => {
                    applied.is_none()
                        && entry.write.expected.is_some_and(|before| before != version)
                }
                ClientOutcome::Rejected => applied.is_none(),
                ClientOutcome::Unknown => true,
            };
            if !is_consistent {
                return Err(format!("{entry:?} has version {applied:?}; its key: {state:?}"));
            }
            *match entry.observed {
                ClientOutcome::Applied(_) => &mut summary.applied,
                ClientOutcome::Rejected => &mut summary.rejected,
                ClientOutcome::Unknown => &mut summary.unknown,
            } += 1;
        }
        self.check_real_time_order(&versions)
    }

    /// Checks that a write that started after another one ended is ordered after it.
    fn check_real_time_order(&self, versions: &BTreeMap<u64, u64>) -> Result<(), String> {
        let version = |entry: &RecordedWrite| match entry.observed {
            ClientOutcome::Applied(outcome) => Some((outcome.version, outcome.is_done)),
            _ => versions.get(&entry.write.number).map(|version| (*version, true)),
        };
        for later in &self.entries {
            let Some((later_version, is_done)) = version(later) else { continue };
            for earlier in &self.entries {
                let is_earlier = earlier.write.key == later.write.key
                    && earlier.observed != ClientOutcome::Unknown
                    && earlier.ended_at < later.started_at;
                let Some((earlier_version, _)) = version(earlier).filter(|_| is_earlier) else {
                    continue;
                };
                if later_version < earlier_version + u64::from(is_done) {
                    return Err(format!("{later:?} does not know {earlier:?}"));
                }
            }
        }
        Ok(())
    }
}
