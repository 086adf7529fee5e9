//! A snapshot that arrives from another member, in a temporary file until it is complete: an
//! installation that fails half way would stop openraft.

use super::fault::Fault;
use super::snapshot::{Piece, Pieces};
use crate::at_rest::SmallFileCipher;
use bytes::Bytes;
use nacre_runtime::executor::run_blocking;
use std::fs::{File, OpenOptions, remove_file};
use std::future::Future;
use std::io::{self, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::pin::Pin;

/// The file's name, in the folder of the Raft files.
const NAME: &str = "incoming.snapshot";

/// Receives pieces. The file is removed when this is dropped.
#[derive(Debug)]
pub struct Spool {
    path: PathBuf,
    texts: SmallFileCipher,
    file: Option<File>,
}

impl Spool {
    /// # Errors
    /// The file cannot be created.
    pub fn new(folder: &Path, texts: SmallFileCipher) -> io::Result<Self> {
        let path = folder.join(NAME);
        let file = OpenOptions::new().write(true).create(true).truncate(true).open(&path)?;
        Ok(Self { path, texts, file: Some(file) })
    }

    /// Writes a piece.
    ///
    /// # Errors
    /// The disk is full or broken.
    pub async fn add(&mut self, piece: Bytes) -> io::Result<()> {
        let mut file =
            self.file.take().ok_or_else(|| io::Error::other("a previous write failed"))?;
        let texts = self.texts.clone();
        let written = run_blocking(move || {
            let piece = texts.sealed(NAME, piece.into())?;
            file.write_all(&(piece.len() as u32).to_le_bytes())?;
            file.write_all(&piece)?;
            Ok::<_, io::Error>(file)
        });
        self.file = Some(written.await?);
        Ok(())
    }

    /// The pieces, in the order in which they were added.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(self) -> io::Result<Spooled> {
        let file = BufReader::new(File::open(&self.path)?);
        Ok(Spooled { file: Some(file), spool: self })
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        let _ = remove_file(&self.path);
    }
}

/// Reads the pieces back.
#[derive(Debug)]
pub struct Spooled {
    file: Option<BufReader<File>>,
    spool: Spool,
}

impl Spooled {
    async fn piece(&mut self) -> Piece {
        let Some(mut file) = self.file.take() else { return Ok(None) };
        let texts = self.spool.texts.clone();
        let read = run_blocking(move || {
            let mut length = [0; 4];
            match file.read_exact(&mut length) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
                Err(error) => return Err(error),
            }
            let mut piece = vec![0; u32::from_le_bytes(length) as usize];
            file.read_exact(&mut piece)?;
            Ok(Some((file, texts.opened(NAME, piece)?)))
        });
        let refused =
            |error| Fault::Refused(format!("failed to read a received snapshot: {error}"));
        let Some((file, piece)) = read.await.map_err(refused)? else { return Ok(None) };
        self.file = Some(file);
        Ok(Some(piece.into()))
    }
}

impl Pieces for Spooled {
    fn next(&mut self) -> Pin<Box<dyn Future<Output = Piece> + '_>> {
        Box::pin(self.piece())
    }
}
