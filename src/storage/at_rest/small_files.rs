//! Small files that are written as a whole.

use super::DataKey;
use std::io;
use std::sync::Arc;

/// Begins an encrypted file or piece; its last character is the version of the format.
const SEALED: &[u8] = b"nacre sealed 1\n";

/// How small files are written: encrypted, if the data directory has a key.
#[derive(Debug, Clone, Default)]
pub struct SmallFileCipher(Option<Arc<DataKey>>);

impl SmallFileCipher {
    pub fn new(key: Option<Arc<DataKey>>) -> Self {
        Self(key)
    }

    /// The bytes for the disk. `about` is the same for all that may take each other's place.
    ///
    /// # Errors
    /// The operating system gives no random bytes.
    pub fn sealed(&self, about: &str, text: Vec<u8>) -> io::Result<Vec<u8>> {
        match &self.0 {
            Some(key) => Ok([SEALED, &key.seal(about.as_bytes(), &text)?].concat()),
            None => Ok(text),
        }
    }

    /// The text of bytes from the disk. What was written without a key is taken as it is.
    ///
    /// # Errors
    /// It was changed, or encrypted with another key.
    pub fn opened(&self, about: &str, bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        let Some(sealed) = bytes.strip_prefix(SEALED) else { return Ok(bytes) };
        let opened = self.0.as_ref().and_then(|key| key.open(about.as_bytes(), sealed));
        opened.ok_or_else(|| io::Error::other("cannot decrypt with this node's data key"))
    }

    /// Whether these bytes should be written again because they are in plain text.
    pub fn must_seal(&self, bytes: &[u8]) -> bool {
        self.0.is_some() && !bytes.starts_with(SEALED)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_and_encrypted_texts_are_told_apart() {
        let (plain, key) = (SmallFileCipher::default(), Arc::new(DataKey::random().unwrap()));
        let sealing = SmallFileCipher::new(Some(key));
        assert_eq!(plain.sealed("a", b"text".to_vec()).unwrap(), b"text");
        let sealed = sealing.sealed("a", b"text".to_vec()).unwrap();
        assert!(sealing.must_seal(b"text") && !sealing.must_seal(&sealed));
        assert!(!plain.must_seal(b"text"));
        assert_eq!(sealing.opened("a", sealed.clone()).unwrap(), b"text");
        assert_eq!(sealing.opened("a", b"text".to_vec()).unwrap(), b"text");
        assert!(sealing.opened("b", sealed.clone()).is_err());
        assert!(plain.opened("a", sealed).is_err());
    }
}
