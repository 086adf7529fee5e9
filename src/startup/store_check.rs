//! Reads and verifies the store before a start changes any file.
//!
//! Every step that creates, converts, repairs or deletes a file comes after [`check_store`]. So a
//! start that fails on a missing or foreign file succeeds once the right one is back.

use crate::settings::Settings;
use crate::startup::data_key;
use nacre_admin::commands::{reset, restore};
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_runtime::process::signals::Signals;
use nacre_storage::at_rest::{DataKeyStore, KeyEnvelope};
use nacre_storage::raft::check::check_before_start;
use nacre_storage::raft::files::FileWatch;
use nacre_storage::raft::files::sealed::files;
use nacre_storage::raft::marker::Marker;
use nacre_storage::raft::{self, Directory, NodeKind};
use std::fmt::Display;
use std::sync::Arc;

/// A store that is intact, or does not exist yet.
#[derive(Debug)]
pub struct CheckedStore {
    /// The key in the store's directory, which decrypts its files.
    pub key_store: Option<DataKeyStore>,
    /// Notices from now on if a file is removed or replaced.
    pub watch: Arc<FileWatch>,
    /// `None` if the node has no data of its own yet.
    pub cluster_version: Option<u16>,
}

/// Reads the key, the log and every page of the checkpoint, and writes nothing.
///
/// # Errors
/// A file is missing, damaged or another store's, or the key service is unavailable.
pub fn check_store(settings: &Settings, signals: &Signals) -> Result<CheckedStore, FatalError> {
    check_no_interrupted_restore(settings)?;

    let dir = settings.data.join(raft::DIR);
    let is_new = raft::is_new_store(&dir);
    if is_new {
        check_may_start_empty(settings)?;
    }

    let envelope = KeyEnvelope::read(&dir).map_err(|error| unusable_store(settings, &error))?;
    let key_store = data_key::decrypt(settings, signals, envelope)?;
    let mut cluster_version = None;
    if !is_new {
        let files = files(Directory::open_read_only(&dir), key_store.as_ref());
        let report = check_before_start(&files, key_store.is_some()).map_err(|error| {
            let dir = dir.display();
            FatalError::new(exit::DATA, format!("failed to read {dir}: {error}; check the disk"))
        })?;
        if let Some(finding) = report.findings.first() {
            return Err(unusable_store(settings, finding));
        }
        let state = report.state.filter(|_| !Marker::Joining.is_set(&dir));
        cluster_version = state.map(|state| state.cluster_version);
    }

    let watch = FileWatch::new(&settings.data, node_kind(settings));
    Ok(CheckedStore { key_store, watch, cluster_version })
}

pub fn node_kind(settings: &Settings) -> NodeKind {
    match &settings.cluster {
        Some(cluster) if cluster.members.len() > 1 => NodeKind::Member,
        _ => NodeKind::Standalone,
    }
}

fn unusable_store(settings: &Settings, reason: &dyn Display) -> FatalError {
    let remedy = node_kind(settings).start_remedy(&settings.data);
    FatalError::new(exit::DATA, format!("{reason}. No stored data was modified. {remedy}"))
}

/// A member without a store copies it from its cluster. A standalone node would serve no configs.
fn check_may_start_empty(settings: &Settings) -> Result<(), FatalError> {
    let data = &settings.data;
    if node_kind(settings) == NodeKind::Member || !Marker::StoreCreated.is_set(data) {
        return Ok(());
    }

    let dir = data.join(raft::DIR);
    let marker = data.join(Marker::StoreCreated.file_name());
    let remedy = NodeKind::Standalone.start_remedy(data);
    let message = format!(
        "{}: the store is missing, although this node has had one. {remedy}, or delete {} to start \
         without data",
        dir.display(),
        marker.display()
    );
    Err(FatalError::new(exit::DATA, message))
}

/// Fails if a restore or a reset was interrupted, so that it can be repeated.
fn check_no_interrupted_restore(settings: &Settings) -> Result<(), FatalError> {
    let data = settings.data.display();
    if reset::is_reset_interrupted(&settings.data) {
        let message = format!("a reset of {data} was interrupted; run `nacre cluster reset` again");
        return Err(FatalError::new(exit::DATA, message));
    }
    if !restore::is_restore_interrupted(&settings.data) {
        return Ok(());
    }
    let message = format!(
        "a restore into {data} was interrupted; run `nacre restore` again, or delete raft.new to \
         start empty"
    );
    Err(FatalError::new(exit::DATA, message))
}
