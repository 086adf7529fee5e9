//! The file with which a running bridge tells `nacre migrate check` whether it is copying.

use super::options::SIDE_NAMES;
use super::replace_file;
use super::status::BridgeStatus;
use crate::state::{StateDirectory, StateError};
use nacre_runtime::clock::wall_ms;
use serde::{Deserialize, Serialize};
use serde_json::json;

const FILE: &str = "health.json";

/// Age from which the file no longer shows that the bridge is working.
const AGE_MS_MAX: u64 = 10_000;

const PROBLEMS_MAX: usize = 100;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BridgeHealth {
    /// When the bridge last finished a comparison of the instances, in Unix milliseconds.
    compared_ms: u64,
    /// Why the bridge does not copy everything.
    pub problems: Vec<String>,
}

impl BridgeHealth {
    /// Records the status after a comparison. The file is not synced, because it expires anyway.
    pub(super) fn save(
        status: &BridgeStatus<'_>,
        state: &StateDirectory,
    ) -> Result<(), StateError> {
        let down = SIDE_NAMES.iter().zip(status.round.is_up).filter(|(_, is_up)| !is_up);
        let down = down.map(|(name, _)| format!("the {name} server is unreachable"));
        let stalled = status.stored.stalled_by.iter().map(|cause| format!("configs wait: {cause}"));
        let problems = down.chain(stalled).chain(status.failures().cloned()).take(PROBLEMS_MAX);

        let health = Self { compared_ms: wall_ms(), problems: problems.collect() };
        replace_file(&state.0.join(FILE), &json!(health).to_string())
    }

    /// Returns `None` unless a bridge has recently finished a comparison.
    pub(crate) fn load_current(state: &StateDirectory) -> Result<Option<Self>, StateError> {
        let health = state.load::<Self>(FILE)?;
        Ok(health.filter(|health| wall_ms().abs_diff(health.compared_ms) <= AGE_MS_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outdated_file_is_read_but_does_not_count() {
        let directory = tempfile::tempdir().unwrap();
        let state = StateDirectory(directory.path().to_owned());
        let stored =
            br#"{"compared_ms":1700000000000,"problems":["the new server is unreachable"]}"#;
        state.replace(FILE, stored).unwrap();
        assert!(BridgeHealth::load_current(&state).unwrap().is_none());

        state.save(FILE, &BridgeHealth { compared_ms: wall_ms(), problems: Vec::new() }).unwrap();
        assert!(BridgeHealth::load_current(&state).unwrap().is_some());
    }
}
