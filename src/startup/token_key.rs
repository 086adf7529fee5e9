//! Copies the cluster's generated token key to a local file, so that tokens survive the loss of the
//! store.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nacre_runtime::file::write_atomic;
use nacre_shards::auth::identities::SigningKey;
use nacre_shards::config::table::Tables;
use nacre_storage::at_rest::SmallFileCipher;
use std::fs;
use std::path::{Path, PathBuf};

/// File name of the replicated key's copy in the data directory.
pub const FILE: &str = "token.key";

/// Reads this node's copy of the replicated key; `None` if it is missing or too short.
pub fn read_saved_key(data: &Path, cipher: &SmallFileCipher) -> Option<Vec<u8>> {
    let text = cipher.open(FILE, fs::read(data.join(FILE)).ok()?).ok()?;
    let text = String::from_utf8(text).ok()?;
    STANDARD.decode(text.trim()).ok().filter(|key| key.len() >= nacre_auth::limits::KEY_BYTES_MIN)
}

pub struct TokenKeyCopy {
    copy_path: PathBuf,
    cipher: SmallFileCipher,
    /// The key that the file has.
    written: Option<SigningKey>,
}

impl TokenKeyCopy {
    pub fn new(data: &Path, cipher: SmallFileCipher) -> Self {
        let written = read_saved_key(data, &cipher).map(|key| SigningKey(key.into()));
        Self { copy_path: data.join(FILE), cipher, written }
    }

    pub fn save_if_changed(&mut self, tables: &Tables) {
        let key = tables.identities().load().signing_key().cloned();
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
