//! Hexadecimal digests, and Nacos' encoding of names in groups.

use md5::Md5;
use sha2::{Digest, Sha256};

fn hex_digits(bytes: &[u8]) -> String {
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]).collect()
}

pub fn md5_hex(bytes: &[u8]) -> String {
    hex_digits(&Md5::digest(bytes))
}

pub fn sha256_hex(bytes: &[u8]) -> String {
    hex_digits(&Sha256::digest(bytes))
}

/// The encoding of prompt, skill and agent spec names and versions.
pub fn hex(text: &str) -> String {
    format!("enc.{}", hex_digits(text.as_bytes()))
}
