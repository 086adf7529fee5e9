//! The groups and dataIds under which Nacos stores prompts, skills and agent specs.

pub use nacre_shards::config::layout::{file_data_id, version_group};

use crate::store::Key;
use nacre_shards::config::layout;

pub fn index_key(kind: &str, name: &str) -> Key {
    let (group, data_id) = layout::index_key(kind, name);
    Key { group, data_id }
}

/// The key of a file in a card's `resource` map: `scripts/run.sh` becomes `scripts_run__sh`.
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

/// Splits a path into its directory (Nacos' resource `type`) and file name.
pub fn split_path(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}
