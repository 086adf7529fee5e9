//! The format of the `instances` file (`formats.md`): a header, then checksummed chunks of
//! replication items. All functions block.

use bytes::Bytes;
use nacre_node::cluster::compression;
use nacre_runtime::file::{FILE_MODE, write_atomic};
use nacre_shards::distro::item::{self, Items};
use nacre_shards::owner::unsaved::{self, PublicationKeys};
use nacre_storage::at_rest::SmallFileCipher;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

pub const NAME: &str = "instances";

/// The file header. Its last digit is the format version.
const HEADER: &[u8] = b"nacre instances 1\n";

/// Size of a chunk's header: the payload's length and checksum.
const FRAME_BYTES: usize = 8;

/// The chunks of a snapshot are compressed from this file size on. A smaller file is not worth it,
/// and can be read by releases up to 0.4.0.
const COMPRESSED_FROM_BYTES: u64 = 1 << 20;

/// Maximum size of a compressed chunk's items. A larger chunk is stored as it is.
const UNCOMPRESSED_BYTES_MAX: usize = 1 << 30;

/// The number of uncompressed publications that [`SavedFile::into_batches`] returns at once.
const BATCH_ITEMS: usize = 2_048;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChunkKind {
    Snapshot,
    /// Never compressed, so all chunks up to the last compressed one belong to the snapshot.
    Changes,
}

/// The size of chunks in the file, and that of their uncompressed items.
#[derive(Debug, Clone, Copy, Default)]
pub struct Written {
    pub file_bytes: u64,
    pub item_bytes: u64,
}

pub fn create(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(FILE_MODE).open(path)?.write_all(HEADER)
}

/// Appends a chunk to an existing file and returns its size. After an error the file may end with
/// a partial chunk, which hides anything appended later.
pub fn append(
    path: &Path,
    cipher: &SmallFileCipher,
    items: &Items,
    kind: ChunkKind,
) -> io::Result<Written> {
    let mut file = OpenOptions::new().append(true).open(path)?;
    let length = file.metadata()?.len();
    if length < HEADER.len() as u64 {
        return Err(io::Error::other("the file was truncated"));
    }

    let packed = item::pack(items);
    let item_bytes = packed.len() as u64;
    let is_compressed = kind == ChunkKind::Snapshot
        && length >= COMPRESSED_FROM_BYTES
        && packed.len() <= UNCOMPRESSED_BYTES_MAX;
    let payload = if is_compressed { compression::compress(&packed) } else { packed };

    let chunk = encode_chunk(&cipher.seal(NAME, payload)?);
    file.write_all(&chunk)?;
    Ok(Written { file_bytes: chunk.len() as u64, item_bytes })
}

/// The contents of a file. A large snapshot stays compressed, and is expanded chunk by chunk.
#[derive(Debug)]
pub struct SavedFile {
    /// The payloads up to the last compressed one.
    snapshot: Vec<Bytes>,
    /// The items of the remaining chunks.
    rest: Items,
}

impl SavedFile {
    /// The latest item of each publication that was not removed, in batches that are not empty.
    ///
    /// Each part of the file is freed once it has been returned. The uncompressed part comes first,
    /// so that it is not in memory together with all instances.
    pub fn into_batches(self) -> impl Iterator<Item = Items> {
        let changed = PublicationKeys::new(&self.rest);
        let unchanged = self.snapshot.into_iter().filter_map(move |payload| {
            let mut packed = compression::decompress(payload, UNCOMPRESSED_BYTES_MAX)?;
            let mut items = item::unpack(&mut packed)?;
            items.retain(|(_, item)| !changed.covers(item));
            Some(items)
        });

        let mut latest = unsaved::compact_items(&self.rest).into_iter();
        let rest = std::iter::repeat_with(move || latest.by_ref().take(BATCH_ITEMS).collect());
        rest.take_while(|it: &Items| !it.is_empty()).chain(unchanged.filter(|it| !it.is_empty()))
    }
}

/// Reads the file, up to the first damaged chunk.
pub fn read(path: &Path, cipher: &SmallFileCipher) -> io::Result<SavedFile> {
    let payloads = read_chunks(path)?;
    let length = fs::metadata(path)?.len() as usize;
    let valid: usize = payloads.iter().map(|payload| FRAME_BYTES + payload.len()).sum();
    if let ignored_bytes @ 1.. = length.saturating_sub(HEADER.len() + valid) {
        tracing::warn!(
            target: "nacre::boot::remembered",
            path = %path.display(),
            ignored_bytes,
            "the instances file is incomplete or damaged; loading the part before that"
        );
    }

    let open = |payload| cipher.open(NAME, payload).map(Bytes::from);
    let mut snapshot = payloads.into_iter().map(open).collect::<Result<Vec<_>, _>>()?;
    let last_compressed = snapshot.iter().rposition(|it| compression::is_compressed(it));
    let rest = snapshot.split_off(last_compressed.map_or(0, |at| at + 1));

    let rest = rest.into_iter().map_while(|mut packed| item::unpack(&mut packed));
    Ok(SavedFile { snapshot, rest: rest.flatten().collect() })
}

pub fn encrypt_plaintext_file(data: &Path, cipher: &SmallFileCipher) -> io::Result<()> {
    let path = data.join(NAME);
    // An unreadable file needs no encryption: it is never loaded, and a snapshot replaces it.
    let Ok(plain) = read_chunks(&path) else { return Ok(()) };
    if !plain.iter().any(|payload| cipher.needs_encryption(payload)) {
        return Ok(());
    }
    let mut file = HEADER.to_vec();
    for payload in plain {
        let is_plain = cipher.needs_encryption(&payload);
        file.extend(encode_chunk(&if is_plain { cipher.seal(NAME, payload)? } else { payload }));
    }
    write_atomic(&path, &file)
}

fn encode_chunk(payload: &[u8]) -> Vec<u8> {
    let (length, checksum) = (payload.len() as u32, crc32c::crc32c(payload));
    [&length.to_le_bytes(), &checksum.to_le_bytes(), payload].concat()
}

/// Returns the chunks' payloads, up to the first chunk that is incomplete or corrupt.
fn read_chunks(path: &Path) -> io::Result<Vec<Vec<u8>>> {
    let file = File::open(path)?;
    let file_bytes = file.metadata()?.len();
    let mut reader = BufReader::new(file).take(file_bytes);

    let mut header = Vec::new();
    reader.by_ref().take(HEADER.len() as u64).read_to_end(&mut header)?;
    if header != HEADER {
        return Err(io::Error::other("unsupported version, or not an instances file"));
    }

    let mut payloads = Vec::new();
    while reader.limit() >= FRAME_BYTES as u64 {
        let length = read_u32(&mut reader)?;
        let checksum = read_u32(&mut reader)?;
        // A power loss can leave zeros, which would pass as empty chunks.
        if length == 0 || u64::from(length) > reader.limit() {
            break;
        }

        let mut payload = vec![0; length as usize];
        reader.read_exact(&mut payload)?;
        if crc32c::crc32c(&payload) != checksum {
            break;
        }
        payloads.push(payload);
    }
    Ok(payloads)
}

fn read_u32(reader: &mut impl Read) -> io::Result<u32> {
    let mut bytes = [0; 4];
    reader.read_exact(&mut bytes)?;
    Ok(u32::from_le_bytes(bytes))
}
