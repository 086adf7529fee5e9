//! Buffers an incoming snapshot in a temporary file until it is complete, because an installation
//! that fails halfway would stop openraft.

use super::fault::Fault;
use super::snapshot::{Piece, Pieces};
use crate::at_rest::SmallFileCipher;
use bytes::Bytes;
use nacre_runtime::executor::run_blocking;
use std::fs::File;
use std::future::Future;
use std::io::{self, BufReader, Read, Seek, Write};
use std::path::Path;
use std::pin::Pin;

/// The associated data for encrypting chunks.
const NAME: &str = "incoming.snapshot";

/// Receives chunks. The file is anonymous, so two transfers never share it and a crash leaves
/// nothing behind.
#[derive(Debug)]
pub struct Spool {
    texts: SmallFileCipher,
    file: Option<File>,
}

impl Spool {
    /// # Errors
    /// The file cannot be created.
    pub fn new(folder: &Path, texts: SmallFileCipher) -> io::Result<Self> {
        Ok(Self { texts, file: Some(tempfile::tempfile_in(folder)?) })
    }

    /// Writes a chunk.
    ///
    /// # Errors
    /// The disk is full or has failed.
    pub async fn add(&mut self, piece: Bytes) -> io::Result<()> {
        let mut file = self.take_file()?;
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

    /// The chunks, in the order in which they were added.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(mut self) -> io::Result<Spooled> {
        let mut file = self.take_file()?;
        file.rewind()?;
        Ok(Spooled { file: Some(BufReader::new(file)), texts: self.texts })
    }

    fn take_file(&mut self) -> io::Result<File> {
        self.file.take().ok_or_else(|| io::Error::other("a previous write failed"))
    }
}

/// Reads the chunks back.
#[derive(Debug)]
pub struct Spooled {
    file: Option<BufReader<File>>,
    texts: SmallFileCipher,
}

impl Spooled {
    async fn piece(&mut self) -> Piece {
        let Some(mut file) = self.file.take() else { return Ok(None) };
        let texts = self.texts.clone();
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::runtime::CoreRuntime;
    use openraft::AsyncRuntime;

    #[test]
    fn a_transfer_survives_the_end_of_the_one_that_it_replaces() {
        CoreRuntime::new(1).block_on(async {
            let new = || Spool::new(&std::env::temp_dir(), SmallFileCipher::default()).unwrap();
            let (mut abandoned, mut spool) = (new(), new());
            spool.add(Bytes::from_static(b"new")).await.unwrap();
            abandoned.add(Bytes::from_static(b"old")).await.unwrap();
            drop(abandoned);
            let mut pieces = spool.read().unwrap();
            assert_eq!(pieces.next().await.unwrap().unwrap(), "new");
            assert_eq!(pieces.next().await.unwrap(), None);
        });
    }
}
