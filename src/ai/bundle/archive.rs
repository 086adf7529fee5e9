//! Reads and writes the zip archives of skills and agent specs.
//!
//! Uploads are untrusted, and clients extract what they download. An archive is therefore accepted
//! only if every path stays inside its directory and names one regular file.

use crate::Error;
use crate::metrics::count_limit_reached;
use nacre_runtime::heap;
use std::collections::BTreeMap;
use std::io::{Cursor, Read, Write};
use zip::result::ZipError;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

/// Maximum entries in an archive, including directories and the files that macOS adds.
const ENTRIES_MAX: usize = 4_000;

/// Maximum end-of-directory records in an archive. Each uncompressed nested archive adds one.
const END_RECORDS_MAX: usize = 64;

const UNPACKED_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// How many copies of the unpacked data an upload holds in memory: raw, encoded, and as commands.
const UNPACKED_COPIES: usize = 3;

const PATH_BYTES_MAX: usize = 255;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct File {
    pub bytes: Vec<u8>,
    pub executable: bool,
}

/// The files of an archive, keyed by relative path with `/` as the separator.
pub type Files = BTreeMap<String, File>;

#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("the file is not a zip archive, or is truncated: {0}")]
    Format(#[from] ZipError),
    #[error("the archive has more than {ENTRIES_MAX} entries")]
    TooManyEntries,
    #[error("the archive contains more than {END_RECORDS_MAX} other archives")]
    TooManyArchives,
    #[error("the archive unpacks to more than {} MiB", UNPACKED_BYTES_MAX >> 20)]
    TooLarge,
    #[error("the archive is truncated or its entries overlap")]
    Overlap,
    #[error("the archive has duplicate paths")]
    Duplicates,
    #[error("file {path:?} {problem}")]
    Entry { path: String, problem: String },
    #[error("not enough memory to unpack the archive; retry later")]
    OutOfMemory,
}

impl From<ArchiveError> for Error {
    fn from(error: ArchiveError) -> Self {
        let message = error.to_string();
        match error {
            ArchiveError::OutOfMemory => Self::busy(message),
            ArchiveError::TooManyEntries
            | ArchiveError::TooManyArchives
            | ArchiveError::TooLarge => {
                count_limit_reached("archive");
                Self::invalid(message)
            }
            _ => Self::invalid(message),
        }
    }
}

pub fn entry_error(path: &str, problem: impl Into<String>) -> ArchiveError {
    let path = path.chars().take(PATH_BYTES_MAX).collect();
    ArchiveError::Entry { path, problem: problem.into() }
}

/// Converts a path to its canonical form. Some Windows programs write backslashes.
pub fn normalize_path(name: &str) -> Result<String, ArchiveError> {
    let reject = |problem: &str| Err(entry_error(name, problem));
    let path = name.replace('\\', "/");
    let parts: Vec<_> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    let is_drive =
        |part: &&str| matches!(part.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic());
    if path.starts_with('/') || parts.iter().any(is_drive) {
        return reject("has an absolute path");
    }
    if parts.contains(&"..") {
        return reject("has '..' in its path");
    }
    if path.contains(char::is_control) {
        return reject("has a control character in its path");
    }
    if path.len() > PATH_BYTES_MAX {
        return reject(&format!("has a path of more than {PATH_BYTES_MAX} bytes"));
    }
    Ok(parts.join("/"))
}

/// Adds a file. Fails if the path is empty or conflicts with another file or directory.
pub fn insert_file(files: &mut Files, path: String, file: File) -> Result<(), ArchiveError> {
    let prefix = format!("{path}/");
    let next = files.range(prefix.clone()..).next();
    let has_children = next.is_some_and(|(other, _)| other.starts_with(&prefix));
    let is_below_file = path.match_indices('/').any(|(end, _)| files.contains_key(&path[..end]));
    if path.is_empty() {
        return Err(entry_error(&path, "has no name"));
    }
    if files.contains_key(&path) {
        return Err(entry_error(&path, "is a duplicate"));
    }
    if has_children || is_below_file {
        return Err(entry_error(&path, "uses one name for both a file and a directory"));
    }
    files.insert(path, file);
    Ok(())
}

/// Whether macOS or Windows created the file to store attributes or previews.
fn is_system_file(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    path.split('/').any(|part| part == "__MACOSX")
        || matches!(name, ".DS_Store" | "Thumbs.db")
        || name.starts_with("._")
}

/// Opens an archive, if the sizes that it declares are within the limits.
fn open_zip(bytes: &[u8]) -> Result<ZipArchive<Cursor<&[u8]>>, ArchiveError> {
    // Count signatures first: `zip` loads the whole central directory again for each end record.
    let count = |signature: &[u8]| memchr::memmem::find_iter(bytes, signature).count();
    if count(b"PK\x01\x02") > 4 * ENTRIES_MAX {
        return Err(ArchiveError::TooManyEntries);
    }
    if count(b"PK\x05\x06") > END_RECORDS_MAX {
        return Err(ArchiveError::TooManyArchives);
    }
    let archive = ZipArchive::new(Cursor::new(bytes))?;
    // The `zip` crate skips leading bytes, so in a truncated archive it could mistake a nested
    // archive (such as a .docx file) for the outer one.
    if archive.offset() > 0 {
        return Err(ArchiveError::Overlap);
    }
    if archive.len() > ENTRIES_MAX {
        return Err(ArchiveError::TooManyEntries);
    }
    if archive.has_duplicate_names() {
        return Err(ArchiveError::Duplicates);
    }
    let (mut compressed, mut unpacked) = (0_u64, 0_u64);
    for index in 0..archive.len() {
        let header = archive.by_index_data(index)?;
        compressed = compressed.saturating_add(header.compressed_size());
        unpacked = unpacked.saturating_add(header.size());
    }
    if unpacked > UNPACKED_BYTES_MAX {
        return Err(ArchiveError::TooLarge);
    }
    if compressed > bytes.len() as u64 {
        return Err(ArchiveError::Overlap);
    }
    if !heap::admit(unpacked as usize * UNPACKED_COPIES) {
        return Err(ArchiveError::OutOfMemory);
    }
    Ok(archive)
}

/// Reads all files of an archive. CPU-heavy: call it through `work::run_job`.
pub fn unpack(bytes: &[u8]) -> Result<Files, ArchiveError> {
    let mut archive = open_zip(bytes)?;
    let mut files = Files::new();
    for index in 0..archive.len() {
        let header = archive.by_index_data(index)?;
        // Require UTF-8 names: zip's UTF-8 flag is unreliable, and other encodings are ambiguous.
        let name = String::from_utf8(header.name_raw().to_vec()).map_err(|error| {
            let problem = "has a name that is not UTF-8; rename it, or zip it with UTF-8 names";
            entry_error(&String::from_utf8_lossy(error.as_bytes()), problem)
        })?;
        let path = normalize_path(&name)?;
        if name.ends_with(['/', '\\']) || is_system_file(&path) {
            continue;
        }
        if header.is_symlink() {
            return Err(entry_error(&name, "is a symbolic link; add the file itself"));
        }
        if header.encrypted() {
            return Err(entry_error(&name, "is encrypted; create the archive without a password"));
        }
        let executable = header.unix_mode().is_some_and(|mode| mode & 0o100 != 0);
        // The declared size is not trusted: the unpacked bytes are counted.
        let size = header.size();
        let mut bytes = Vec::with_capacity(size as usize + 1);
        let read = archive
            .by_index(index)
            .and_then(|entry| entry.take(size + 1).read_to_end(&mut bytes).map_err(ZipError::from));
        if let Err(error) = read {
            return Err(entry_error(&name, format!("cannot be decompressed: {error}")));
        }
        if bytes.len() as u64 != size {
            return Err(entry_error(&name, "does not have its declared size"));
        }
        insert_file(&mut files, path, File { bytes, executable })?;
    }
    Ok(files)
}

/// Writes an archive whose paths start with `prefix`. CPU-heavy: call it through `work::run_job`.
pub fn pack(prefix: &str, files: &Files, method: CompressionMethod) -> Result<Vec<u8>, ZipError> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (path, file) in files {
        let options = SimpleFileOptions::DEFAULT
            .compression_method(method)
            .unix_permissions(if file.executable { 0o755 } else { 0o644 });
        zip.start_file(format!("{prefix}{path}"), options)?;
        zip.write_all(&file.bytes)?;
    }
    Ok(zip.finish()?.into_inner())
}
