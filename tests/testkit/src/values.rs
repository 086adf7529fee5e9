//! Values that tests compute to compare them with the server's.

use md5::{Digest, Md5};
use std::time::{SystemTime, UNIX_EPOCH};

/// The MD5 of a config's content, in lower-case hexadecimal.
pub fn md5_hex(content: &str) -> String {
    hex::encode(Md5::digest(content))
}

/// Encodes a value of a query or a form, as Java's `URLEncoder` does.
pub fn url_encode(text: &str) -> String {
    let mut encoded = String::new();
    nacre_proto::long_poll::write_url_encoded(&mut encoded, text);
    encoded
}

/// The time in milliseconds since the Unix epoch.
pub fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970").as_millis() as u64
}
