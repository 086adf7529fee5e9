//! The unit of all files: a payload with its length and checksum, encrypted if there is a key.

use std::fmt::Debug;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

/// The first bytes of a block. The digit is the format version.
const PLAIN: [u8; 4] = *b"NTP1";
const SEALED: [u8; 4] = *b"NTS1";

/// Authenticated encryption with the node's data key.
pub trait Cipher: Debug + Send + Sync {
    fn seal(&self, plaintext: &[u8]) -> io::Result<Vec<u8>>;

    /// Returns `None` if the bytes were modified, or encrypted with another key.
    fn open(&self, sealed: &[u8]) -> Option<Vec<u8>>;
}

#[derive(Debug, Clone)]
pub(crate) struct BlockCodec(pub Option<Arc<dyn Cipher>>);

impl BlockCodec {
    pub fn encode(&self, payload: &[u8]) -> io::Result<Vec<u8>> {
        let sealed = self.0.as_ref().map(|cipher| cipher.seal(payload)).transpose()?;
        let (magic, payload) = sealed.as_deref().map_or((PLAIN, payload), |it| (SEALED, it));

        let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
        let checksum = crc32c::crc32c(payload);
        Ok([&magic[..], &length.to_le_bytes(), &checksum.to_le_bytes(), payload].concat())
    }

    /// Appends the payloads of a file's blocks to `out`. Returns `None` at the first invalid one.
    pub fn decode(&self, mut file: &[u8], out: &mut Vec<u8>) -> Option<()> {
        while !file.is_empty() {
            let (magic, rest) = file.split_first_chunk()?;
            let (length, rest) = rest.split_first_chunk()?;
            let (checksum, rest) = rest.split_first_chunk()?;
            let payload;
            (payload, file) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;

            match *magic {
                PLAIN if crc32c::crc32c(payload).to_le_bytes() == *checksum => out.extend(payload),
                SEALED => out.extend(self.0.as_ref()?.open(payload)?),
                _ => return None,
            }
        }
        Some(())
    }

    /// Returns `None` if the file is missing or damaged.
    pub fn read_file(&self, path: &Path) -> Option<Vec<u8>> {
        let mut payload = Vec::new();
        self.decode(&fs::read(path).ok()?, &mut payload)?;
        Some(payload)
    }

    pub fn replace_file(&self, path: &Path, payload: &[u8]) -> io::Result<()> {
        replace(path, &self.encode(payload)?)
    }

    /// Whether the file was written before the node had a key.
    pub fn needs_encryption(&self, path: &Path) -> io::Result<bool> {
        Ok(self.0.is_some() && read_magic(path)? != SEALED)
    }

    pub fn encrypt_file(&self, path: &Path) -> io::Result<()> {
        let mut payload = Vec::new();
        let is_whole = self.decode(&fs::read(path)?, &mut payload).is_some();
        let mut file = self.encode(&payload)?;
        // An incomplete block keeps the damage visible.
        file.extend((!is_whole).then_some(0));
        replace(path, &file)
    }
}

fn read_magic(path: &Path) -> io::Result<[u8; 4]> {
    let mut magic = [0; 4];
    match io::Read::read_exact(&mut File::open(path)?, &mut magic) {
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(magic),
    }
}

/// Creates a file that only the owner can read.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Nothing is synced, because that would delay the commits of the Raft log on the same disk.
fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_file_name("temporary");
    create(&temporary)?.write_all(content)?;
    fs::rename(temporary, path)
}
