//! Makes a restore an event. It runs while the node is stopped, so it leaves a note for the start.

use super::state::Timeline;
use nacre_timeline::record::{Kind, Record, Scope};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::{fs, io};

/// The note's name in the data directory.
pub const RESTORE_NOTE_FILE: &str = "restored";

#[derive(Debug, Serialize, Deserialize)]
pub struct RestoreNote {
    /// When the backup was made, as people read it.
    pub backup_time: String,
    pub user: String,
}

impl RestoreNote {
    pub fn write(&self, data: &Path) -> io::Result<()> {
        fs::write(data.join(RESTORE_NOTE_FILE), serde_json::to_vec(self)?)
    }
}

/// Records the restore that has preceded this start, if there was one, and deletes its note.
pub fn record_restore(timeline: &Timeline, data: &Path, now_ms: u64) -> io::Result<()> {
    let path = data.join(RESTORE_NOTE_FILE);
    let json = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        result => result?,
    };
    fs::remove_file(path)?;
    let RestoreNote { backup_time, user } = serde_json::from_slice(&json)?;

    let mut record = Record::new(now_ms, Kind::OperatorAction, Scope::Everyone, [""; 3]);
    record.user = user;
    record.details.operation = "backup.restore".to_owned();
    record.details.object = backup_time;
    record.details.action = Some(Box::default());
    timeline.publish(record);
    Ok(())
}
