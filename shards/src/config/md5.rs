//! The MD5 of config content. Clients compare it with the MD5 of their own copy.

use crate::codec::fields::Encodable;
use crate::codec::{DecodeError, Reader, Writer};
use md5::{Digest, Md5 as Hasher};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Md5(pub [u8; 16]);

pub type Md5Hex = [u8; 32];

#[derive(Debug, Default)]
pub struct Md5Hasher(Hasher);

impl Md5Hasher {
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub fn finish(self) -> Md5 {
        Md5(self.0.finalize().into())
    }
}

impl Encodable for Md5 {
    fn write(&self, writer: &mut Writer) {
        writer.raw(&self.0);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.array().map(Self)
    }
}

impl Md5 {
    /// Hashes the content; takes about 2 µs per KiB.
    pub fn digest(content: &str) -> Self {
        Self(Hasher::digest(content.as_bytes()).into())
    }

    pub fn hex_bytes(self) -> Md5Hex {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        let mut hex = [0; 32];
        for (pair, byte) in hex.as_chunks_mut::<2>().0.iter_mut().zip(self.0) {
            pair[0] = DIGITS[usize::from(byte >> 4)];
            pair[1] = DIGITS[usize::from(byte & 15)];
        }
        hex
    }

    pub fn to_hex(self) -> String {
        hex::encode(self.0)
    }

    /// Whether `text` is this MD5 in lower-case hex. Upper case does not match.
    pub fn eq_hex(self, text: &str) -> bool {
        self.hex_bytes() == text.as_bytes()
    }

    pub fn parse(text: &str) -> Option<Self> {
        let text: &Md5Hex = text.as_bytes().try_into().ok()?;
        let mut bytes = [0; 16];
        for (byte, pair) in bytes.iter_mut().zip(text.as_chunks::<2>().0) {
            *byte = parse_hex_digit(pair[0])? << 4 | parse_hex_digit(pair[1])?;
        }
        Some(Self(bytes))
    }
}

fn parse_hex_digit(byte: u8) -> Option<u8> {
    match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    }
}

pub fn to_hex_or_empty(md5: Option<Md5>) -> String {
    md5.map(Md5::to_hex).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The contents and their MD5s were taken from recorded client traffic.
    #[test]
    fn digests_match_recorded_samples() {
        let table = [
            ("a: v1 é\n", "c32ab5951a0460cb3dd1724bdc4f00f2"),
            ("a: v2\n", "3dbe5484f30f9119f04f7bd20bb62434"),
            ("here", "6c92285fa6d3e827b198d120ea3ac674"),
        ];
        for (content, hex) in table {
            let md5 = Md5::digest(content);
            assert_eq!(md5.hex_bytes(), hex.as_bytes());
            assert!(md5.eq_hex(hex) && !md5.eq_hex("") && !md5.eq_hex(&hex.to_uppercase()));
            assert_eq!(Md5::parse(hex), Some(md5));
        }
        for invalid in ["", "c32ab5951a0460cb3dd1724bdc4f00f", "C32AB5951A0460CB3DD1724BDC4F00F2"] {
            assert_eq!(Md5::parse(invalid), None);
        }
    }
}
