//! Configs in a zip file (`http-api.md` 2.2): entries named `group/dataId`, and their metadata in
//! `.metadata.yml` or the older `.meta.yml`.
//!
//! Uploaded files are untrusted: the number and the total size of entries are limited, and names
//! are never used as paths. Users also unpack, edit and repack these files, and their tools add
//! files. Entries that are not configs are reported and do not prevent the import of the others.
//! Unpacking is slow, so it runs as a job.

mod metadata;
mod path;

use nacre_proto::charset;
use nacre_runtime::heap;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, BufWriter, Cursor, Read, Write};
use std::sync::mpsc;
use zip::result::ZipError;
use zip::write::{SimpleFileOptions, StreamWriter};
use zip::{CompressionMethod, ZipArchive, ZipWriter};

const ENTRIES_MAX: usize = 10_000;

/// Maximum end-of-directory records in an imported file. Each nested archive adds one.
const END_RECORDS_MAX: usize = 16;

const CHUNK_BYTES: usize = 256 * 1024;

/// Maximum chunks (1 GiB) for one config or for the central directory (about 100 bytes per entry).
/// Exceeding it is an error that closes the connection.
const CHUNKS_MAX: usize = 4_096;

/// Maximum unpacked size of all entries. Above the request body limit, since text compresses well.
const CONTENTS_BYTES_MAX: u64 = 64 * 1024 * 1024;

const METADATA: &str = ".metadata.yml";
const OLD_METADATA: &str = ".meta.yml";

const INVALID_PATH: &str = "invalid path: expected GROUP/DATA_ID";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Item {
    pub data_id: String,
    pub group: String,
    pub content: String,
    pub config_type: String,
    pub app_name: String,
    pub description: String,
    pub tags: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetadataFormat {
    /// `.meta.yml`, the older format, which holds only application names.
    Old,
    /// `.metadata.yml`, the format of current Nacos releases.
    New,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct UnpackedArchive {
    pub items: Vec<Item>,
    /// Entries that are not configs, and configs that the metadata lists but the archive lacks.
    pub unrecognized: Vec<UnrecognizedEntry>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct UnrecognizedEntry {
    pub name: String,
    pub reason: String,
    pub missing_from: Option<MissingPart>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingPart {
    Metadata,
    File,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The upload is not a zip file, or is too large.
    #[error("{0}")]
    Zip(String),
    #[error("{0}")]
    Metadata(String),
    #[error("not enough memory to unpack the archive; retry later")]
    Memory,
}

#[derive(Debug)]
struct ChunkSender(mpsc::SyncSender<Vec<u8>>);

impl Write for ChunkSender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let queue_full = |_| io::Error::other("the zip writer exceeded its output queue");
        self.0.try_send(bytes.to_vec()).map_err(queue_full)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes an archive chunk by chunk. The items are iterated twice, for the contents and for the
/// metadata, so they are never all in memory. Only the central directory grows with their number.
pub struct ArchiveWriter<I> {
    chunks: mpsc::Receiver<Vec<u8>>,
    /// The zip writer; `None` once the whole archive is written.
    zip: Option<ZipWriter<StreamWriter<BufWriter<ChunkSender>>>>,
    contents: I,
    metadata_items: I,
    format: MetadataFormat,
    in_metadata: bool,
}

impl<I: Iterator<Item = Item> + Clone> ArchiveWriter<I> {
    pub fn new(items: I, form: MetadataFormat) -> Self {
        let (sender, chunks) = mpsc::sync_channel(CHUNKS_MAX);
        let zip = ZipWriter::new_stream(BufWriter::with_capacity(CHUNK_BYTES, ChunkSender(sender)));
        let contents = items.clone();
        Self {
            chunks,
            zip: Some(zip),
            contents,
            metadata_items: items,
            format: form,
            in_metadata: false,
        }
    }

    /// The next chunk, of at most `CHUNK_BYTES`; empty at the end.
    pub fn next_chunk(&mut self) -> io::Result<Vec<u8>> {
        loop {
            if let Ok(chunk) = self.chunks.try_recv() {
                return Ok(chunk);
            }
            if self.zip.is_none() {
                return Ok(Vec::new());
            }
            self.write_next_entry().map_err(io::Error::other)?;
        }
    }

    fn write_next_entry(&mut self) -> Result<(), ZipError> {
        let Some(zip) = &mut self.zip else { return Ok(()) };
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
        if let Some(item) = self.contents.next() {
            zip.start_file(path::encode_path(&item.group, &item.data_id), options)?;
            zip.write_all(item.content.as_bytes())?;
            return Ok(());
        }
        let (name, head) = match self.format {
            MetadataFormat::New => (METADATA, "metadata:\n"),
            MetadataFormat::Old => (OLD_METADATA, ""),
        };
        let next_item = self.metadata_items.next();
        let text = next_item.as_ref().map_or(String::new(), |item| match self.format {
            MetadataFormat::New => metadata::encode_metadata_entry(item),
            MetadataFormat::Old => metadata::encode_app_name(item),
        });
        // `.meta.yml` is omitted if it would be empty.
        let has_output = !head.is_empty() || !text.is_empty();
        if has_output && !self.in_metadata {
            self.in_metadata = true;
            zip.start_file(name, options)?;
            zip.write_all(head.as_bytes())?;
        }
        zip.write_all(text.as_bytes())?;
        if next_item.is_none()
            && let Some(zip) = self.zip.take()
        {
            zip.finish()?.into_inner().flush()?;
        }
        Ok(())
    }
}

#[derive(Debug, PartialEq, Eq)]
struct ZipEntry {
    /// The entry's index in the archive.
    position: usize,
    name: String,
    /// The entry's text, or the reason why it cannot be decoded.
    text: Result<String, String>,
}

/// The files of a zip, by path. Paths use slashes even if the zip has backslashes.
type Entries = BTreeMap<String, ZipEntry>;

/// Reads an archive. Without `allow_old`, only [`MetadataFormat::New`] is accepted.
pub fn unpack(bytes: &[u8], allow_old: bool) -> Result<UnpackedArchive, ArchiveError> {
    unpack_entries(strip_top_dir(read_entries(bytes, CONTENTS_BYTES_MAX)?), allow_old)
}

/// Reads the files of an unpacked archive, each with its path, such as `GROUP/DATA_ID`. Without a
/// metadata file, the types follow the extensions.
pub fn read_files(files: Vec<(String, Vec<u8>)>) -> Result<UnpackedArchive, ArchiveError> {
    let entries = files.into_iter().enumerate().map(|(position, (name, bytes))| {
        (name.clone(), ZipEntry { position, name, text: decode_entry_text(bytes) })
    });
    unpack_entries(entries.collect(), true)
}

/// Whether a person has packed a directory. A server's archive has metadata, or else only files,
/// which it has streamed.
pub fn is_packed_directory(bytes: &[u8]) -> Result<bool, ArchiveError> {
    let mut archive = open_archive(bytes, CONTENTS_BYTES_MAX)?;
    let mut has_directory = false;
    for at in 0..archive.len() {
        let entry = archive.by_index_raw(at).map_err(invalid_zip_error)?;
        if entry
            .name_raw()
            .rsplit(|byte| b"/\\".contains(byte))
            .take(1)
            .any(|it| is_metadata_file(&String::from_utf8_lossy(it)))
        {
            return Ok(false);
        }
        has_directory |= entry.is_dir();
    }

    // The flag in the first entry's header that its size follows its data.
    let is_streamed = bytes.get(6).is_some_and(|flags| flags & 0b1000 != 0);
    Ok(has_directory || !is_streamed)
}

/// Whether a file at the top level describes the others.
pub fn is_metadata_file(name: &str) -> bool {
    [METADATA, OLD_METADATA].contains(&name)
}

fn unpack_entries(mut entries: Entries, allow_old: bool) -> Result<UnpackedArchive, ArchiveError> {
    let mut text_of = |name: &str| {
        let text =
            entries.remove(name)?.text.map(|it| it.trim_start_matches('\u{feff}').to_owned());
        Some(text.map_err(|reason| ArchiveError::Metadata(format!("{name}: {reason}"))))
    };
    if let Some(text) = text_of(METADATA).transpose()? {
        let listed = metadata::parse_metadata(&text)?;
        return Ok(join_with_metadata(entries, listed));
    }
    if !allow_old {
        let reason = format!(
            "the archive has no {METADATA}, which lists each config with its group and type"
        );
        return Err(ArchiveError::Metadata(reason));
    }
    let applications = text_of(OLD_METADATA).transpose()?.unwrap_or_default();
    let applications = metadata::parse_app_names(&applications)?;
    let mut unpacked = UnpackedArchive::default();
    // As in Nacos, the policy ABORT stops at the first conflict in the order of the archive.
    let mut entries = Vec::from_iter(entries);
    entries.sort_by_key(|(_, entry)| entry.position);
    for (path, ZipEntry { name, text, .. }) in entries {
        let named = || split_path(&path).ok_or_else(|| INVALID_PATH.to_owned());
        match text.and_then(|content| Ok((content, named()?))) {
            Err(reason) => {
                unpacked.unrecognized.push(UnrecognizedEntry { name, reason, missing_from: None })
            }
            Ok((content, (group, data_id))) => {
                let (group, data_id) =
                    (path::decode_component(group), path::decode_component(data_id));
                let app_name =
                    applications.get(&*metadata::app_name_key(&group, &data_id)).copied();
                unpacked.items.push(Item {
                    config_type: metadata::type_from_extension(&data_id).to_owned(),
                    data_id,
                    group,
                    content,
                    app_name: app_name.unwrap_or_default().to_owned(),
                    ..Item::default()
                });
            }
        }
    }
    Ok(unpacked)
}

fn join_with_metadata(mut entries: Entries, listed: Vec<Item>) -> UnpackedArchive {
    let mut unpacked = UnpackedArchive::default();
    for mut item in listed {
        let path = format!("{}/{}", item.group, item.data_id);
        let encoded = path::encode_path(&item.group, &item.data_id);
        let path = if entries.contains_key(&encoded) { encoded } else { path };
        let (name, reason, missing) = match entries.remove(&path) {
            Some(entry) if split_path(&path).is_none() => {
                (entry.name, INVALID_PATH.to_owned(), None)
            }
            Some(ZipEntry { name, text: Err(reason), .. }) => (name, reason, None),
            Some(ZipEntry { text: Ok(content), .. }) => {
                item.content = content;
                unpacked.items.push(item);
                continue;
            }
            None => {
                let reason = format!("listed in {METADATA}, but missing from the archive");
                (path, reason, Some(MissingPart::File))
            }
        };
        unpacked.unrecognized.push(UnrecognizedEntry { name, reason, missing_from: missing });
    }
    let unlisted = |ZipEntry { name, .. }| UnrecognizedEntry {
        // As in Nacos, entries nested deeper than configs are reported by name only.
        missing_from: split_path(&name).map(|_| MissingPart::Metadata),
        reason: format!("not listed in {METADATA}"),
        name,
    };
    unpacked.unrecognized.extend(entries.into_values().map(unlisted));
    unpacked
}

/// Splits an entry's path into group and dataId; `None` unless it has exactly one slash.
fn split_path(path: &str) -> Option<(&str, &str)> {
    let (group, data_id) = path.split_once('/')?;
    (!group.is_empty() && !data_id.is_empty() && !data_id.contains('/')).then_some((group, data_id))
}

/// Removes a common top-level directory, which appears when the directory of an unpacked export is
/// repacked. It is recognized by containing only directories and dotfiles.
fn strip_top_dir(entries: Entries) -> Entries {
    /// The directory that macOS adds at the top level.
    const MACOS_DIR: &str = "__MACOSX/";
    let mut inner = entries.keys().filter(|path| !path.starts_with(MACOS_DIR));
    let dir = inner.next().and_then(|path| path.split_once('/'));
    let dir = dir.map(|(dir, _)| format!("{dir}/")).unwrap_or_default();
    let mut has_groups = false;
    let is_deeper = entries.keys().filter(|path| !path.starts_with(MACOS_DIR)).all(|path| {
        let rest = path.strip_prefix(&*dir).unwrap_or_default();
        has_groups |= rest.contains('/');
        rest.contains('/') || rest.starts_with('.')
    });
    if dir.is_empty() || !is_deeper || !has_groups {
        return entries;
    }
    let strip = |path: String| path.strip_prefix(&*dir).map(str::to_owned).unwrap_or(path);
    entries.into_iter().map(|(path, entry)| (strip(path), entry)).collect()
}

fn invalid_zip_error(error: ZipError) -> ArchiveError {
    ArchiveError::Zip(format!("not a zip file: {error}"))
}

/// Opens an archive, if the sizes that it declares are within the limits.
fn open_archive(bytes: &[u8], bytes_max: u64) -> Result<ZipArchive<Cursor<&[u8]>>, ArchiveError> {
    let reject = |reason| Err(ArchiveError::Zip(reason));
    // Limit zip signatures before parsing: `zip` reloads the central directory for each end record.
    let count = |signature: &[u8; 4]| bytes.windows(4).filter(|part| *part == signature).count();
    let too_many = || format!("the archive has more than {ENTRIES_MAX} entries");
    if count(b"PK\x01\x02") > 2 * ENTRIES_MAX {
        return reject(too_many());
    }
    if count(b"PK\x05\x06") > END_RECORDS_MAX {
        return reject(format!("the archive has more than {END_RECORDS_MAX} end records"));
    }
    let archive = ZipArchive::new(Cursor::new(bytes)).map_err(invalid_zip_error)?;
    if archive.len() > ENTRIES_MAX {
        return reject(too_many());
    }
    let (mut compressed, mut unpacked) = (0_u64, 0_u64);
    for at in 0..archive.len() {
        let header = archive.by_index_data(at).map_err(invalid_zip_error)?;
        compressed = compressed.saturating_add(header.compressed_size());
        unpacked = unpacked.saturating_add(header.size());
    }
    if unpacked > bytes_max {
        return reject(format!("the archive unpacks to more than {bytes_max} bytes"));
    }
    // Overlapping entries would inflate the same bytes many times.
    if compressed > bytes.len() as u64 {
        return reject("the archive is truncated or its entries overlap".to_owned());
    }
    Ok(archive)
}

fn read_entries(bytes: &[u8], bytes_max: u64) -> Result<Entries, ArchiveError> {
    let mut archive = open_archive(bytes, bytes_max)?;
    let mut entries = Entries::new();
    for at in 0..archive.len() {
        let header = archive.by_index_data(at).map_err(invalid_zip_error)?;
        let (name, size) = (header.name_raw().to_vec(), header.size());
        let (name, is_text) = match String::from_utf8(name) {
            Ok(name) => (name, true),
            Err(error) => (error.as_bytes().escape_ascii().to_string(), false),
        };
        // Some Windows programs write backslashes; groups and dataIds cannot contain any.
        let path = if is_text { name.replace('\\', "/") } else { name.clone() };
        if path.ends_with('/') {
            continue;
        }
        if !heap::admit(size as usize) {
            return Err(ArchiveError::Memory);
        }
        // The declared size is not trusted: the unpacked bytes are counted.
        let mut content = Vec::new();
        let read = archive.by_index(at).and_then(|entry| {
            content.reserve_exact(size as usize + 1);
            entry.take(size + 1).read_to_end(&mut content).map_err(ZipError::from)
        });
        if content.len() as u64 > size {
            return Err(ArchiveError::Zip(format!("{name} is larger than its declared size")));
        }
        let text = match read {
            Err(error) => Err(format!("failed to decompress the entry: {error}")),
            Ok(_) if !is_text => Err("the entry's name is not UTF-8".to_owned()),
            Ok(_) => decode_entry_text(content),
        };
        let path = path.trim_start_matches("./").to_owned();
        entries.insert(path, ZipEntry { position: at, name, text });
    }
    Ok(entries)
}

/// Decodes the text of a zip entry. A server's content may begin with a byte order mark, so UTF-8
/// is kept byte for byte.
fn decode_entry_text(bytes: Vec<u8>) -> Result<String, String> {
    match charset::decode(&bytes).map_err(|error| error.to_string())? {
        Cow::Borrowed(_) => String::from_utf8(bytes).map_err(|error| error.to_string()),
        Cow::Owned(text) => Ok(text),
    }
}

#[cfg(test)]
mod tests;
