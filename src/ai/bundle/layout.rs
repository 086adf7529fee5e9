//! The groups and dataIds under which Nacos stores prompts, skills and agent specs.

use crate::naming::{hex, sha256_hex};

const GROUP_BYTES_MAX: usize = 128;
const DATA_ID_BYTES_MAX: usize = 255;

/// The group of a version's files.
pub fn version_group(prefix: &str, name: &str, version: &str) -> String {
    shorten(prefix, format!("{prefix}{}__{}", hex(name), hex(version)), GROUP_BYTES_MAX)
}

/// The group of a resource's index.
pub fn index_group(prefix: &str, name: &str) -> String {
    let name = if is_plain(name) && !name.contains("__") { name.to_owned() } else { hex(name) };
    shorten(prefix, format!("{prefix}{name}"), GROUP_BYTES_MAX)
}

pub fn data_id(path: &str) -> String {
    // The prefix `cipher-` would mark the config as encrypted.
    let is_plain = is_plain(path) && !path.starts_with("cipher-");
    shorten("", if is_plain { path.to_owned() } else { hex(path) }, DATA_ID_BYTES_MAX)
}

/// The key of a file in a card: `scripts/run.sh` has `scripts_run__sh`.
pub fn resource_id(path: &str) -> String {
    let (directory, name) = split_path(path);
    let is_extension =
        |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric());
    let name = match name.rsplit_once('.') {
        Some((stem, extension)) if !stem.is_empty() && is_extension(extension) => {
            format!("{stem}__{extension}")
        }
        _ => name.to_owned(),
    };
    if directory.is_empty() { name } else { format!("{}_{name}", directory.replace('/', ".")) }
}

/// The directory, which Nacos calls the type, and the file name.
pub fn split_path(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

/// Whether the text is valid in a key and cannot be mistaken for an encoded one.
fn is_plain(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let is_digest = lower.strip_prefix("sha256.").is_some_and(|digest| digest.len() == 64);
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.:".contains(&byte))
        && !lower.starts_with("enc.")
        && !is_digest
}

fn shorten(prefix: &str, key: String, bytes_max: usize) -> String {
    if key.len() <= bytes_max {
        key
    } else {
        format!("{prefix}sha256.{}", sha256_hex(key.as_bytes()))
    }
}
