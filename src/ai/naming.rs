//! Hexadecimal digests.

use md5::Md5;
use nacre_shards::config::layout::hex_digits;
use sha2::{Digest, Sha256};

pub fn md5_hex(bytes: &[u8]) -> String {
    hex_digits(&Md5::digest(bytes))
}

pub fn sha256_hex(bytes: &[u8]) -> String {
    hex_digits(&Sha256::digest(bytes))
}
