//! Token signing key files: watches the properties file for a changed key, and copies the
//! replicated key to a local file.
//!
//! Runs on the password thread, for which no core waits, so a slow file system can only delay
//! logins.

use crate::settings::source;
use crate::settings::{self, Settings};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nacre_auth::keys::Keys;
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

/// Interval of checking the files, and so the time for which a replaced key may still be valid.
pub const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Name of the copy in the data directory.
pub const FILE: &str = "token.key";

/// Inode, size and modification time. Editors either replace a file or write into it.
type Stamp = (u64, u64, i64, i64);

fn stamp(path: &Path) -> Option<Stamp> {
    let about = fs::metadata(path).ok()?;
    Some((about.ino(), about.size(), about.mtime(), about.mtime_nsec()))
}

/// Reads this node's copy of the replicated key; `None` if there is none or it is too short to
/// sign.
pub fn kept(data: &Path, texts: &SmallFileCipher) -> Option<Vec<u8>> {
    let text = texts.opened(FILE, fs::read(data.join(FILE)).ok()?).ok()?;
    let text = String::from_utf8(text).ok()?;
    STANDARD.decode(text.trim()).ok().filter(|key| key.len() >= nacre_auth::limits::KEY_BYTES_MIN)
}

/// Watches the files of signing keys.
pub struct KeyFiles {
    keys: Arc<Keys>,
    tables: Arc<Tables>,
    /// The properties file if it may contain the key, and its stamp when it was last read.
    properties: Option<(PathBuf, Option<Stamp>)>,
    /// The path of this node's copy, and the key in it.
    own: PathBuf,
    texts: SmallFileCipher,
    written: Option<SigningKey>,
    clock: Clock,
    next_ms: u64,
}

impl KeyFiles {
    pub fn new(
        settings: &Settings,
        keys: &Arc<Keys>,
        tables: &Arc<Tables>,
        epoch: Epoch,
        texts: SmallFileCipher,
    ) -> Self {
        let (keys, tables) = (keys.clone(), tables.clone());
        let file = settings.file.clone().filter(|_| settings.auth.key_in_file);
        let properties = file.map(|path| {
            let stamp = stamp(&path);
            (path, stamp)
        });
        let written = kept(&settings.data, &texts).map(|key| SigningKey(key.into()));
        let own = settings.data.join(FILE);
        let clock = Clock::new(epoch);
        Self { keys, tables, properties, own, texts, written, clock, next_ms: 0 }
    }

    /// Checks the files if [`CHECK_INTERVAL`] has passed.
    pub fn look(&mut self) {
        let now_ms = self.clock.tick().now.tick_ms;
        if now_ms < self.next_ms {
            return;
        }
        self.next_ms = now_ms + LOOK_EVERY.as_millis() as u64;
        self.follow_setting();
        self.keep_replicated();
    }

    fn follow_setting(&mut self) {
        let Some((path, known)) = &mut self.properties else { return };
        let now = stamp(path);
        // If the file is just being replaced, check it again later.
        if now.is_none() || now == *known {
            return;
        }
        *known = now;
        match settings::key_of_file(path, source::environment()) {
            Ok(Some(signer)) => {
                let token = |signer: &nacre_auth::token::Signer| signer.issue(&"".into(), 0);
                if self.keys.named().is_none_or(|known| token(&known) != token(&signer)) {
                    self.keys.name(signer);
                    tracing::info!(target: "nacre::auth", "reloaded the token signing key");
                }
            }
            Ok(None) if !self.keys.is_named() => {}
            Ok(None) => self.refused(
                "the token signing key was removed from the settings; it stays in use until the \
                 next start",
            ),
            Err(why) => self.refused(&format!(
                "failed to reload the token signing key; keeping the previous one: {why}"
            )),
        }
    }

    fn refused(&self, why: &str) {
        self.keys.refuse();
        tracing::warn!(target: "nacre::auth", "{why}");
    }

    /// Copies the replicated key to a file, for the operator's backups. If the replicated state is
    /// lost, tokens stay valid.
    fn keep_replicated(&mut self) {
        let key = self.tables.identities().now().signing_key().cloned();
        if key.is_none() || key == self.written {
            return;
        }
        let text = STANDARD.encode(&key.as_ref().expect("looked at above").0);
        let sealed = self.texts.sealed(FILE, text.into_bytes());
        match sealed.and_then(|sealed| write_atomic(&self.own, &sealed)) {
            Ok(()) => self.written = key,
            Err(error) => {
                tracing::warn!(
                    target: "nacre::auth",
                    path = %self.own.display(),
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
    fn the_own_file_is_the_owners_alone_and_is_read_back() {
        let folder = std::env::temp_dir().join(format!("nacre-token-key-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let texts = SmallFileCipher::default();
        let kept = |folder: &Path| super::kept(folder, &texts);
        assert_eq!(kept(&folder), None);
        for key in [[7; 64], [8; 64]] {
            write_atomic(&folder.join(FILE), STANDARD.encode(key).as_bytes()).unwrap();
            assert_eq!(kept(&folder), Some(key.to_vec()));
        }
        let mode = fs::metadata(folder.join(FILE)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        fs::write(folder.join(FILE), "c2hvcnQ=").unwrap();
        assert_eq!(kept(&folder), None, "too short to sign with");
        fs::remove_dir_all(&folder).unwrap();
    }
}
