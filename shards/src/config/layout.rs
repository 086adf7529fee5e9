//! The groups and data IDs under which Nacos stores prompts, skills and agent specs.

use sha2::{Digest, Sha256};

pub const PROMPT_INDEX_GROUP: &str = "nacos-ai-prompt";

const GROUP_BYTES_MAX: usize = 128;
pub const DATA_ID_BYTES_MAX: usize = 255;

/// The prefix of an AI resource kind's config groups, if they are named after the resource.
pub fn group_prefix(kind: &str) -> Option<&'static str> {
    match kind {
        "prompt" => Some("prompt__"),
        "skill" => Some("skill_"),
        "agentspec" => Some("agentspec__"),
        _ => None,
    }
}

/// The config group that holds the files of one version of an AI resource.
pub fn version_group(prefix: &str, name: &str, version: &str) -> String {
    hash_if_too_long(
        prefix,
        format!("{prefix}{}__{}", hex_encode_name(name), hex_encode_name(version)),
        GROUP_BYTES_MAX,
    )
}

/// The group and data ID of the index config, which lists a resource's published versions.
pub fn index_key(kind: &str, name: &str) -> (String, String) {
    if kind == "prompt" {
        return (PROMPT_INDEX_GROUP.to_owned(), file_data_id(&format!("{name}.json")));
    }
    let prefix = group_prefix(kind).unwrap_or_default();
    let name = if needs_no_encoding(name) && !name.contains("__") {
        name.to_owned()
    } else {
        hex_encode_name(name)
    };
    (
        hash_if_too_long(prefix, format!("{prefix}{name}"), GROUP_BYTES_MAX),
        format!("{kind}_index.json"),
    )
}

/// The data ID that stores the file at `path` of an AI resource.
pub fn file_data_id(path: &str) -> String {
    // Encode paths that start with `cipher-`, since that prefix marks a config as encrypted.
    let is_plain = needs_no_encoding(path) && !path.starts_with("cipher-");
    hash_if_too_long(
        "",
        if is_plain { path.to_owned() } else { hex_encode_name(path) },
        DATA_ID_BYTES_MAX,
    )
}

/// Returns `KIND.NAME`, the data ID prefix of a resource's record and contents.
pub fn resource_data_id_prefix(kind: &str, name: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    match name.len() <= 128 && name.bytes().all(is_plain) {
        true => format!("{kind}.{name}"),
        false => format!("{kind}.sha256:{}", hex::encode(Sha256::digest(name))),
    }
}

fn hex_encode_name(text: &str) -> String {
    format!("enc.{}", hex::encode(text.as_bytes()))
}

/// Whether the text is valid in a config key as it is, and cannot be mistaken for encoded text.
fn needs_no_encoding(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let is_digest = lower.strip_prefix("sha256.").is_some_and(|digest| digest.len() == 64);
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.:".contains(&byte))
        && !lower.starts_with("enc.")
        && !is_digest
}

fn hash_if_too_long(prefix: &str, key: String, bytes_max: usize) -> String {
    match key.len() <= bytes_max {
        true => key,
        false => format!("{prefix}sha256.{}", hex::encode(Sha256::digest(key))),
    }
}
