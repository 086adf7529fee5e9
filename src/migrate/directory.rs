//! Reads a directory of config files. A subdirectory is a group, as in an unpacked archive.

use crate::configs::Name;
use crate::file::ConfigFile;
use nacre_admin::archive::{self, ArchiveError};
use nacre_remote::{is_backup_copy, type_by_extension};
use nacre_shards::key::DEFAULT_GROUP;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

const FILES_MAX: usize = 100_000;
const BYTES_MAX: u64 = 256 * 1024 * 1024;

/// What projects ship beside their configs.
const OTHER_EXTENSIONS: [&str; 9] = ["bat", "cmd", "gz", "jpg", "md", "png", "sh", "sql", "zip"];
const OTHER_STEMS: [&str; 4] = ["Dockerfile", "LICENSE", "Makefile", "README"];

/// What file managers leave behind.
const LEFTOVERS: [&str; 3] = ["__MACOSX", "Thumbs.db", "desktop.ini"];

#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error("{}: {}", .0.display(), .1)]
    Io(PathBuf, io::Error),
    #[error(
        "{}: expected config files, or directories of them that are named after their groups, and \
         no symbolic links; the address of a server begins with http://",
        .0.display()
    )]
    Layout(PathBuf),
    #[error("{}: another file has the same group and data ID", .0.display())]
    Duplicate(PathBuf),
    #[error(
        "{}: --group applies to the files at the top level, and there are none; a subdirectory \
         names its own group, so import each subdirectory with --group",
        .0.display()
    )]
    UnusedGroup(PathBuf),
    #[error("the directory exceeds {FILES_MAX} files or {BYTES_MAX} bytes")]
    TooLarge,
    #[error(transparent)]
    Metadata(#[from] ArchiveError),
}

#[derive(Default)]
struct Reader {
    /// By their paths in an archive.
    files: BTreeMap<String, Vec<u8>>,
    skipped: Vec<String>,
    has_top_file: bool,
    entries: usize,
    bytes: u64,
}

/// Reads the files into one namespace. Those at the top level are in `group`. Hidden files are
/// ignored, and one that is not text is a failure.
pub fn read(
    path: &Path,
    namespace: &str,
    group: Option<&str>,
) -> Result<ConfigFile, DirectoryError> {
    let mut reader = Reader::default();
    reader.add_directory(path, group.unwrap_or(DEFAULT_GROUP), true)?;
    if group.is_some() && !reader.has_top_file {
        return Err(DirectoryError::UnusedGroup(path.to_owned()));
    }
    let has_types = reader.files.keys().any(|name| archive::is_metadata_file(name));

    let unpacked = archive::read_files(Vec::from_iter(reader.files))?;
    let mut file = ConfigFile::from_unpacked(unpacked, namespace);
    file.failures.extend(std::mem::replace(&mut file.skipped, reader.skipped));
    Ok(finish(file, has_types))
}

/// Applies the rules of a directory to the files of one that a person has packed.
pub fn from_packed(mut file: ConfigFile) -> ConfigFile {
    let names = BTreeSet::from_iter(file.configs.keys().cloned());
    let is_leftover = |name: &Name| {
        let has_sibling =
            |data_id: &str| names.contains(&Name { data_id: data_id.to_owned(), ..name.clone() });
        [&name.group, &name.data_id]
            .iter()
            .any(|it| it.starts_with('.') || LEFTOVERS.contains(&it.as_str()))
            || is_backup_copy(&name.data_id, has_sibling)
    };

    for (name, _) in file.configs.extract_if(.., |name, _| is_leftover(name)) {
        file.skipped.push(format!("file {}/{}: it is not a config", name.group, name.data_id));
    }
    finish(file, false)
}

fn finish(mut file: ConfigFile, has_types: bool) -> ConfigFile {
    for (name, _) in file.configs.extract_if(.., |_, it| it.content.trim().is_empty()) {
        let is_config = type_by_extension(&name.data_id) != "text";
        let lines = if is_config { &mut file.failures } else { &mut file.skipped };
        lines.push(format!("config {name}: the content is empty"));
    }
    // An existing config keeps its type, and a new one gets that of its extension.
    file.configs.values_mut().filter(|_| !has_types).for_each(|it| it.kind.clear());
    file.skipped.sort();
    file
}

impl Reader {
    fn add_directory(
        &mut self,
        directory: &Path,
        group: &str,
        is_top: bool,
    ) -> Result<(), DirectoryError> {
        let failed = |error| DirectoryError::Io(directory.to_owned(), error);
        for entry in fs::read_dir(directory).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_metadata = is_top && archive::is_metadata_file(&name);
            if name.starts_with('.') && !is_metadata {
                continue;
            }
            let is_copy = is_backup_copy(&name, |sibling| directory.join(sibling).is_file());
            if is_copy || LEFTOVERS.contains(&&*name) {
                self.skipped.push(format!("file {name}: it is not a config"));
                continue;
            }

            // This does not follow a link, which could lead to any file of the user.
            let metadata = entry.metadata().map_err(failed)?;
            let path = entry.path();
            self.entries += 1;
            if metadata.is_dir() && is_top {
                self.add_directory(&path, &name, false)?;
            } else if !metadata.is_file() {
                return Err(DirectoryError::Layout(path));
            } else if is_other_file(&path) && is_top {
                self.skipped.push(format!("file {name}: it is not a config"));
            } else {
                self.has_top_file |= is_top && !is_metadata;
                let name = if is_metadata { name } else { format!("{group}/{name}") };
                self.add_file(name, path, metadata.len())?;
            }
        }
        Ok(())
    }

    fn add_file(&mut self, name: String, path: PathBuf, size: u64) -> Result<(), DirectoryError> {
        self.bytes = self.bytes.saturating_add(size);
        if self.entries > FILES_MAX || self.bytes > BYTES_MAX {
            return Err(DirectoryError::TooLarge);
        }

        let bytes = fs::read(&path).map_err(|error| DirectoryError::Io(path.clone(), error))?;
        match self.files.insert(name, bytes) {
            Some(_) => Err(DirectoryError::Duplicate(path)),
            None => Ok(()),
        }
    }
}

fn is_other_file(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    let stem = path.file_stem().unwrap_or_default();
    OTHER_EXTENSIONS.iter().any(|it| extension.eq_ignore_ascii_case(it))
        || OTHER_STEMS.iter().any(|it| stem.eq_ignore_ascii_case(it))
            && type_by_extension(&path.to_string_lossy()) == "text"
}
