//! `.nacre/state.json`: the versions that a directory has pulled, applied or diffed.

use super::directory::ConfigDirectory;
use crate::error::Error;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{BufReader, Read};

const DIRECTORY: &str = ".nacre";
const FILE: &str = "state.json";
const FORMAT_VERSION: u32 = 1;
const BYTES_MAX: u64 = 256 * 1024 * 1024;

#[derive(Debug, Serialize, Deserialize)]
pub struct SyncState {
    format: u32,
    /// The sync source name that the last command used. Outside Git, storing it keeps the name
    /// stable if the directory is moved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The digest of the files that the last `config apply` submitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<String>,
    /// The MD5s of each config, keyed by `CLUSTER_ID/NAMESPACE` and then by file path.
    pub targets: BTreeMap<String, BTreeMap<String, Record>>,
}

/// The recorded versions of one config, as MD5s.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The MD5 that the local file and the server's config had when they were last equal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base: Option<String>,
    /// The server's MD5 at the last diff after `base` was set; empty if the config did not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diffed: Option<String>,
    /// True if a pull other than the first wrote or deleted the file. Other checkouts may not have
    /// that version yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pulled: bool,
    /// The MD5 that a submitted change will publish; empty for a deletion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proposed: Option<String>,
}

impl Record {
    /// The server's version that this working copy saw last; `None` if the config did not exist.
    pub fn last_seen_md5(&self) -> Option<&str> {
        self.diffed.as_deref().or(self.base.as_deref()).filter(|md5| !md5.is_empty())
    }
}

impl Default for SyncState {
    fn default() -> Self {
        Self { format: FORMAT_VERSION, source: None, applied: None, targets: BTreeMap::new() }
    }
}

impl SyncState {
    pub fn load(root: &ConfigDirectory) -> Result<Self, Error> {
        let Some(directory) = root.open_subdirectory(DIRECTORY)? else {
            return Ok(Self::default());
        };
        let Some(file) = directory.open_file(FILE)? else { return Ok(Self::default()) };
        Self::parse(BufReader::new(file.take(BYTES_MAX))).map_err(|reason| {
            directory.error(FILE, format_args!("{reason}; delete it, then run config diff"))
        })
    }

    fn parse(source: impl Read) -> Result<Self, String> {
        let state: Self = serde_json::from_reader(source).map_err(|error| error.to_string())?;
        match state.format {
            FORMAT_VERSION => Ok(state),
            other => Err(format!("format {other} is not supported")),
        }
    }

    pub fn save(&self, root: &ConfigDirectory) -> Result<(), Error> {
        let directory = root.create_subdirectory(DIRECTORY)?;
        // The state describes one working copy, so it does not belong in the repository.
        if directory.open_file(".gitignore")?.is_none() {
            directory.write(".gitignore", b"*\n")?;
        }
        let json = serde_json::to_vec_pretty(self).map_err(|error| directory.error(FILE, error))?;
        directory.write(FILE, &json)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_file_of_format_1_round_trips() {
        let fixture = include_str!("state-1.json");
        let state = SyncState::parse(fixture.as_bytes()).unwrap();
        let expected: Vec<_> =
            state.targets.values().flat_map(BTreeMap::values).map(Record::last_seen_md5).collect();
        let [pulled, diffed] =
            ["0cc175b9c0f1b6a831c399e269772661", "92eb5ffee6ae2fec3ad71c777531578f"];
        assert_eq!(expected, [Some(pulled), Some(diffed), None]);
        assert_eq!(serde_json::to_string_pretty(&state).unwrap(), fixture.trim_end());
        assert!(SyncState::parse(&br#"{"format":2,"targets":{}}"#[..]).is_err());
    }
}
