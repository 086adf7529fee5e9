//! Names configs in the requests about keys, and checks the files of their responses.

use crate::error::Error;
use crate::key_text::file_name;
use nacre_messages::keys::{KeyFile, KeySource};

pub fn source(namespace: &str, group: &str, data_id: &str) -> KeySource {
    KeySource {
        namespace_id: namespace.to_owned(),
        group_name: group.to_owned(),
        data_id: data_id.to_owned(),
        ..KeySource::default()
    }
}

/// Names a config in the version that was read, so that a request fails if it has changed.
pub fn same_version(file: &KeyFile) -> KeySource {
    let name = source(&file.namespace_id, &file.group_name, &file.data_id);
    KeySource { md5: Some(file.md5.clone()), ..name }
}

pub fn require_existing(file: &KeyFile) -> Result<(), Error> {
    match file.exists {
        true => Ok(()),
        false => Err(Error::NotFound(format!("config {} does not exist", file_name(file)))),
    }
}

pub fn require_keys(file: &KeyFile) -> Result<(), Error> {
    let Some(problem) = &file.problem else { return Ok(()) };
    Err(Error::Input(format!("{} is handled as text: {}", file_name(file), problem.text)))
}
