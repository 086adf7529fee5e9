//! Remembers a content in four bytes.

use super::md5::Md5;

/// Equal for equal contents. Two different contents have the same one in 1 of 4 billion cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint(pub u32);

impl Fingerprint {
    /// `None` stands for a config that does not exist.
    pub fn new(md5: Option<Md5>) -> Self {
        Self(md5.map_or(0, |Md5([.., a, b, c, d])| u32::from_le_bytes([a, b, c, d]).max(1)))
    }
}
