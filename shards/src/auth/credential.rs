//! Stored password hashes, and the fingerprints that bind tokens and connections to them.

use sha2::{Digest, Sha256};
use std::ops::Deref;

/// Identifies one stored password hash: the first 8 bytes of its SHA-256, big-endian.
///
/// Every hash has a random salt. So the fingerprint changes whenever a password is set or a user is
/// created again, by any server or by SQL, and it cannot be used to guess the password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fingerprint(pub u64);

impl Fingerprint {
    /// The fingerprint of a user who is not in the table.
    pub const ABSENT: Self = Self(0);

    pub fn new(text: &str) -> Self {
        let digest = Sha256::digest(text);
        Self(u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes")))
    }
}

#[derive(Clone, PartialEq, Eq)]
pub struct PasswordHash {
    text: Box<str>,
    fingerprint: Fingerprint,
}

impl PasswordHash {
    pub fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }
}

impl<T: Into<Box<str>>> From<T> for PasswordHash {
    fn from(text: T) -> Self {
        let text = text.into();
        Self { fingerprint: Fingerprint::new(&text), text }
    }
}

impl Deref for PasswordHash {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}
