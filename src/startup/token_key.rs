//! Token signing key files: watches the properties file for a changed key, and copies the
//! replicated key to a local file.
//!
//! Runs on a password thread, so a slow file system can delay logins but never a core.

use crate::settings::source;
use crate::settings::{self, Settings};
use crate::startup::common_settings;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nacre_auth::keys::TokenKeys;
use nacre_node::telemetry::members::Members;
use nacre_runtime::clock::{Clock, Epoch};
use nacre_runtime::file::write_atomic;
use nacre_shards::auth::identities::SigningKey;
use nacre_shards::config::table::Tables;
use nacre_storage::at_rest::SmallFileCipher;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How often the files are checked, and so how long a replaced key may remain valid.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// File name of the replicated key's copy in the data directory.
pub const FILE: &str = "token.key";

const ALERT: &str = "reload-signing-key";

/// A file's inode, size and modification time, which reveal both replacement and in-place edits.
type FileStamp = (u64, u64, i64, i64);

fn read_file_stamp(path: &Path) -> Option<FileStamp> {
    let metadata = fs::metadata(path).ok()?;
    Some((metadata.ino(), metadata.size(), metadata.mtime(), metadata.mtime_nsec()))
}

/// Reads this node's copy of the replicated key; `None` if it is missing or too short.
pub fn read_saved_key(data: &Path, cipher: &SmallFileCipher) -> Option<Vec<u8>> {
    let text = cipher.open(FILE, fs::read(data.join(FILE)).ok()?).ok()?;
    let text = String::from_utf8(text).ok()?;
    STANDARD.decode(text.trim()).ok().filter(|key| key.len() >= nacre_auth::limits::KEY_BYTES_MIN)
}

pub struct TokenKeyFiles {
    keys: Arc<TokenKeys>,
    tables: Arc<Tables>,
    members: Members,
    /// The properties file, if the key is configured there, and its stamp at the last read.
    properties: Option<(PathBuf, Option<FileStamp>)>,
    /// The file with this node's copy of the replicated signing key; `written` is its current key.
    copy_path: PathBuf,
    cipher: SmallFileCipher,
    written: Option<SigningKey>,
    clock: Clock,
    next_ms: u64,
}

impl TokenKeyFiles {
    pub fn new(
        settings: &Settings,
        keys: &Arc<TokenKeys>,
        tables: &Arc<Tables>,
        epoch: Epoch,
        cipher: SmallFileCipher,
        members: Members,
    ) -> Self {
        let (keys, tables) = (keys.clone(), tables.clone());
        let file = settings.file.clone().filter(|_| settings.auth.key_in_file);
        let properties = file.map(|path| {
            let stamp = read_file_stamp(&path);
            (path, stamp)
        });
        let written = read_saved_key(&settings.data, &cipher).map(|key| SigningKey(key.into()));
        let copy_path = settings.data.join(FILE);
        let clock = Clock::new(epoch);
        Self { keys, tables, members, properties, copy_path, cipher, written, clock, next_ms: 0 }
    }

    pub fn sync_if_due(&mut self) {
        let now_ms = self.clock.start_iteration().now.tick_ms;
        if now_ms < self.next_ms {
            return;
        }
        self.next_ms = now_ms + CHECK_INTERVAL.as_millis() as u64;
        self.reload_configured_key();
        self.save_replicated_key();
    }

    fn reload_configured_key(&mut self) {
        let Some((path, previous)) = &mut self.properties else { return };
        let current = read_file_stamp(path);
        // A missing file may be in the middle of a replacement; the next poll checks again.
        if current.is_none() || current == *previous {
            return;
        }
        *previous = current;
        self.members.set_alert(ALERT, None);
        match settings::read_signing_key(path, source::environment()) {
            Ok(Some(signer)) => {
                let token = |signer: &nacre_auth::token::TokenSigner| signer.issue(&"".into(), 0);
                if self
                    .keys
                    .configured_signer()
                    .is_none_or(|previous| token(&previous) != token(&signer))
                {
                    common_settings::record_signing_key(&self.members, Some(&signer));
                    self.keys.set_configured_signer(signer);
                    tracing::info!(target: "nacre::auth", "reloaded the token signing key");
                }
            }
            Ok(None) if !self.keys.is_configured() => {}
            Ok(None) => self.report_reload_error(
                "the token signing key was removed from the settings; it stays in use until the \
                 next start",
            ),
            Err(reason) => self.report_reload_error(&format!(
                "failed to reload the token signing key; keeping the previous one: {reason}"
            )),
        }
    }

    fn report_reload_error(&self, message: &str) {
        self.keys.count_rejected_key();
        let file = self.properties.as_ref().map(|(path, _)| path.display());
        self.members.set_alert(ALERT, file.map(|file| format!("{file}: {message}")));
        tracing::warn!(target: "nacre::auth", "{message}");
    }

    /// Copies the replicated token signing key to a file, so that tokens survive loss of the store.
    fn save_replicated_key(&mut self) {
        let key = self.tables.identities().load().signing_key().cloned();
        if key.is_none() || key == self.written {
            return;
        }
        let text = STANDARD.encode(&key.as_ref().expect("looked at above").0);
        let sealed = self.cipher.seal(FILE, text.into_bytes());
        match sealed.and_then(|sealed| write_atomic(&self.copy_path, &sealed)) {
            Ok(()) => self.written = key,
            Err(error) => {
                tracing::warn!(
                    target: "nacre::auth",
                    path = %self.copy_path.display(),
                    %error,
                    "failed to save the token signing key"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn key_file_is_private_and_round_trips() {
        let dir = std::env::temp_dir().join(format!("nacre-token-key-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let cipher = SmallFileCipher::default();
        let saved = |dir: &Path| super::read_saved_key(dir, &cipher);
        assert_eq!(saved(&dir), None);
        for key in [[7; 64], [8; 64]] {
            write_atomic(&dir.join(FILE), STANDARD.encode(key).as_bytes()).unwrap();
            assert_eq!(saved(&dir), Some(key.to_vec()));
        }
        let mode = fs::metadata(dir.join(FILE)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        fs::write(dir.join(FILE), "c2hvcnQ=").unwrap();
        assert_eq!(saved(&dir), None, "too short to sign with");
        fs::remove_dir_all(&dir).unwrap();
    }
}
