//! Authenticated encryption of small files that are read and written as a whole.

use super::DataKey;
use std::io;
use std::sync::Arc;

/// The header of an encrypted file or chunk. Its last digit is the format version.
const SEALED_HEADER: &[u8] = b"nacre sealed 1\n";

#[derive(Debug, Clone, Default)]
pub struct SmallFileCipher(Option<Arc<DataKey>>);

impl SmallFileCipher {
    pub fn new(key: Option<Arc<DataKey>>) -> Self {
        Self(key)
    }

    /// Encrypts a file's contents if a key is set. A file that may be renamed over another must use
    /// the same associated data (`aad`).
    pub fn seal(&self, aad: &str, plaintext: Vec<u8>) -> io::Result<Vec<u8>> {
        match &self.0 {
            Some(key) => Ok([SEALED_HEADER, &key.seal(aad.as_bytes(), &plaintext)?].concat()),
            None => Ok(plaintext),
        }
    }

    /// Decrypts bytes read from disk. Data that was written without a key is returned unchanged.
    /// Fails if the data was modified, or encrypted with another key.
    pub fn open(&self, aad: &str, bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        let Some(sealed) = bytes.strip_prefix(SEALED_HEADER) else { return Ok(bytes) };
        let opened = self.0.as_ref().and_then(|key| key.open(aad.as_bytes(), sealed));
        opened.ok_or_else(|| io::Error::other("cannot decrypt with this node's data key"))
    }

    pub fn needs_encryption(&self, bytes: &[u8]) -> bool {
        self.0.is_some() && !bytes.starts_with(SEALED_HEADER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_plaintext_from_ciphertext() {
        let (plain, key) = (SmallFileCipher::default(), Arc::new(DataKey::random().unwrap()));
        let sealing = SmallFileCipher::new(Some(key));
        assert_eq!(plain.seal("a", b"text".to_vec()).unwrap(), b"text");
        let sealed = sealing.seal("a", b"text".to_vec()).unwrap();
        assert!(sealing.needs_encryption(b"text") && !sealing.needs_encryption(&sealed));
        assert!(!plain.needs_encryption(b"text"));
        assert_eq!(sealing.open("a", sealed.clone()).unwrap(), b"text");
        assert_eq!(sealing.open("a", b"text".to_vec()).unwrap(), b"text");
        assert!(sealing.open("b", sealed.clone()).is_err());
        assert!(plain.open("a", sealed).is_err());
    }
}
