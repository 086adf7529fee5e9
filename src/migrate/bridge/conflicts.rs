//! The list of conflicts, and the requests of `nacre bridge-resolve`.
//!
//! A request is an empty file `resolve/ID.old` or `resolve/ID.new`. The id is a hash of the item
//! and of both its versions, so a request never applies to content that was not listed.

use super::journal::Digest;
use super::options::{REPLICAS, SIDE_NAMES, SyncMode, index};
use crate::item::Item;
use crate::state::{StateDirectory, StateError};
use nacre_reconcile::{Observation, Replica};
use nacre_shards::config::md5::Md5;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::HashMap;
use std::path::PathBuf;
use std::{fmt, fs, io};

const LIST_FILE: &str = "conflicts.json";
const REQUESTS_DIR: &str = "resolve";

/// Length of a conflict ID, in hexadecimal digits.
pub const ID_DIGITS: usize = 12;

/// The conflict reason for an item that server `at` deleted before a common state was recorded.
pub fn early_deletion_reason(at: usize) -> String {
    format!("deleted on the {} server before a baseline existed", SIDE_NAMES[at])
}

/// Returns the conflict reason for an item whose state on server `at` is older than the baseline.
pub fn rollback_conflict_reason(at: usize) -> String {
    format!("the {} server was restored, lost data or was edited in SQL", SIDE_NAMES[at])
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    pub id: String,
    pub item: String,
    pub reason: String,
    /// The digest of the content on each server; `None` if the item is absent there.
    pub old: Option<Digest>,
    pub new: Option<Digest>,
    /// How the two versions differ. It can contain secrets, so logs and the status file omit it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub diff: String,
}

impl Conflict {
    /// The conflict's line followed by its diff, for a terminal. Ends with a line break.
    pub fn with_diff(&self) -> String {
        format!("{self}\n{}", crate::diff::indent(&self.diff, 2))
    }

    pub(super) fn without_diff(&self) -> Self {
        Self { diff: String::new(), ..self.clone() }
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [old, new] = [self.old, self.new].map(|it| it.map_or("absent".into(), String::from));
        write!(
            f,
            "conflict {} {}: {} (old: {old:.8}, new: {new:.8})",
            self.id, self.item, self.reason
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConflictList {
    pub mode: SyncMode,
    pub conflicts: Vec<Conflict>,
}

impl ConflictList {
    /// Loads the list. Returns `None` if no bridge has used the directory.
    pub fn load(directory: &StateDirectory) -> Result<Option<Self>, StateError> {
        directory.load(LIST_FILE)
    }

    pub fn save(&self, directory: &StateDirectory) -> Result<(), StateError> {
        // The bridge creates this directory itself, so that it can remove any user's request files.
        StateDirectory(directory.0.join(REQUESTS_DIR)).create()?;
        directory.save(LIST_FILE, self)
    }
}

pub fn conflict_id(item: &Item, observed: &Observation<Digest>) -> String {
    let all = json!([item, observed.cluster, observed.local, observed.remote]);
    Md5::digest(&all.to_string()).to_hex()[..ID_DIGITS].to_owned()
}

pub fn resolve_command_hint(directory: &StateDirectory) -> String {
    format!("nacre bridge-resolve --state '{}' --keep old|new ID...", directory.0.display())
}

/// The path of the marker file that picks a conflict's winner. The bridge deletes it when done.
pub fn resolution_request_path(directory: &StateDirectory, id: &str, keep: Replica) -> PathBuf {
    directory.0.join(REQUESTS_DIR).join(format!("{id}.{}", SIDE_NAMES[index(keep)]))
}

/// Asks the bridge to resolve a conflict, replacing any earlier request for that conflict.
pub fn request_resolution(
    directory: &StateDirectory,
    id: &str,
    keep: Replica,
) -> Result<(), StateError> {
    remove_resolution_request(directory, id, keep.other())?;
    let path = resolution_request_path(directory, id, keep);
    fs::write(&path, "").map_err(|error| StateError::new(&path, error))
}

pub fn remove_resolution_request(
    directory: &StateDirectory,
    id: &str,
    keep: Replica,
) -> Result<(), StateError> {
    let path = resolution_request_path(directory, id, keep);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(StateError::new(&path, error)),
        _ => Ok(()),
    }
}

/// Reads the pending requests: for each conflict ID, the server whose version to keep.
pub fn read_resolutions(
    directory: &StateDirectory,
) -> Result<HashMap<String, Replica>, StateError> {
    let path = directory.0.join(REQUESTS_DIR);
    let entries = match fs::read_dir(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(HashMap::new()),
        entries => entries.map_err(|error| StateError::new(&path, error))?,
    };
    let parse = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().ok()?;
        let (id, side) = name.split_once('.')?;
        Some((id.to_owned(), REPLICAS[SIDE_NAMES.iter().position(|it| *it == side)?]))
    };
    Ok(entries.flatten().filter_map(parse).collect())
}
