//! Reads local input files.

use crate::limits::INPUT_FILE_BYTES_MAX;
use nacre_proto::charset::{self, TextError};
use std::fs::File;
use std::io::Read;
use std::path::Path;

pub fn read_bytes(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(INPUT_FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| format!("{}: {error}", path.display()))?;
    if bytes.len() > INPUT_FILE_BYTES_MAX {
        return Err(format!("{}: the file exceeds {INPUT_FILE_BYTES_MAX} bytes", path.display()));
    }
    Ok(bytes)
}

pub fn read_text(path: &Path) -> Result<String, String> {
    charset::decode(&read_bytes(path)?).map(String::from).map_err(|error| match error {
        TextError::Invalid { line, encoding } => {
            format!("{}:{line}: invalid {encoding}; save the file as UTF-8", path.display())
        }
        TextError::Nul { .. } => format!("{}: {error}", path.display()),
    })
}

pub fn read_secret(path: &Path) -> Result<String, String> {
    let text = read_text(path)?;
    let line = text.trim_end_matches(['\r', '\n']);
    if line.is_empty() || line.contains(['\r', '\n']) {
        return Err(format!("{}: expected a single line", path.display()));
    }
    Ok(line.to_owned())
}
