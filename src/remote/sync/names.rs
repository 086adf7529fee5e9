//! The mapping between config names and file names.

use crate::config::api::Key;
use crate::error::{Error, format_list};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::collections::{BTreeSet, HashMap};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.').remove(b':');

/// `NAME_MAX` of common file systems.
const NAME_BYTES_MAX: usize = 255;

/// Encodes a group or data ID as a file name. The result has no slash and no leading dot, so it
/// cannot be `..`, `.git` or the state directory.
pub fn encode_file_name(name: &str) -> String {
    let encoded = utf8_percent_encode(name, ESCAPED).to_string();
    match encoded.strip_prefix('.') {
        Some(rest) => format!("%2E{rest}"),
        None => encoded,
    }
}

/// The inverse of [`encode_file_name`]; `None` for a file name that it does not produce.
pub fn decode_file_name(file_name: &str) -> Option<String> {
    let name = percent_decode_str(file_name).decode_utf8().ok()?;
    (encode_file_name(&name) == file_name).then(|| name.into_owned())
}

pub fn path_of(key: &Key) -> String {
    format!("{}/{}", encode_file_name(&key.group), encode_file_name(&key.data_id))
}

/// Checks that each config gets a distinct file name, even on a case-insensitive file system.
pub fn check_file_names<'a>(keys: impl Iterator<Item = &'a Key>) -> Result<(), Error> {
    let (mut seen, mut problems) = (HashMap::new(), BTreeSet::new());
    for key in keys {
        let path = path_of(key);
        if path.split('/').any(|name| name.is_empty() || name.len() > NAME_BYTES_MAX) {
            problems.insert(format!("{key}: a file name must have 1 to {NAME_BYTES_MAX} bytes"));
        }
        for name in [encode_file_name(&key.group), path] {
            let first = seen.entry(name.to_ascii_lowercase()).or_insert_with(|| name.clone());
            if *first != name {
                problems.insert(format!("{first} and {name} differ only in case"));
            }
        }
    }
    if problems.is_empty() {
        return Ok(());
    }
    let heading = "these names cannot be stored as files; rename them, or select another --group";
    Err(Error::Input(format_list(heading, &Vec::from_iter(problems))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_name_is_a_single_non_hidden_path_component() {
        for name in ["a.b:c-d_E", ".", "..", ".git", "../a", "/a", "a\\b", "%2E", "a\0\n", "配置"]
        {
            let file_name = encode_file_name(name);
            assert!(!file_name.starts_with('.') && !file_name.contains(['/', '\\', '\0']));
            assert_eq!(decode_file_name(&file_name).as_deref(), Some(name));
        }
    }

    #[test]
    fn decode_rejects_non_canonical_file_names() {
        for file_name in ["%61", "%2e", "a%2Eb", "a b", "%", "%FF"] {
            assert_eq!(decode_file_name(file_name), None, "{file_name}");
        }
    }
}
