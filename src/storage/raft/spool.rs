//! Buffers an incoming snapshot in a temporary file until it is complete, because an installation
//! that fails halfway would stop openraft.

use super::error::StoreError;
use super::snapshot::{ChunkResult, ChunkSource};
use crate::at_rest::SmallFileCipher;
use bytes::Bytes;
use nacre_runtime::executor::run_blocking;
use std::fs::File;
use std::future::Future;
use std::io::{self, BufReader, Read, Seek, Write};
use std::path::Path;
use std::pin::Pin;

/// The associated data (AAD) with which snapshot chunks are encrypted.
const CIPHER_LABEL: &str = "incoming.snapshot";

/// Temporary file for the chunks of an incoming snapshot. The file is anonymous, so two transfers
/// never share it and a crash leaves nothing behind.
#[derive(Debug)]
pub struct SnapshotSpool {
    cipher: SmallFileCipher,
    file: Option<File>,
}

impl SnapshotSpool {
    pub fn new(dir: &Path, cipher: SmallFileCipher) -> io::Result<Self> {
        Ok(Self { cipher, file: Some(tempfile::tempfile_in(dir)?) })
    }

    pub async fn append_chunk(&mut self, chunk: Bytes) -> io::Result<()> {
        let mut file = self.take_file()?;
        let cipher = self.cipher.clone();
        let written = run_blocking(move || {
            let chunk = cipher.seal(CIPHER_LABEL, chunk.into())?;
            file.write_all(&(chunk.len() as u32).to_le_bytes())?;
            file.write_all(&chunk)?;
            Ok::<_, io::Error>(file)
        });
        self.file = Some(written.await?);
        Ok(())
    }

    pub fn into_reader(mut self) -> io::Result<SpoolReader> {
        let mut file = self.take_file()?;
        file.rewind()?;
        Ok(SpoolReader { file: Some(BufReader::new(file)), cipher: self.cipher })
    }

    fn take_file(&mut self) -> io::Result<File> {
        self.file.take().ok_or_else(|| io::Error::other("a previous write failed"))
    }
}

#[derive(Debug)]
pub struct SpoolReader {
    file: Option<BufReader<File>>,
    cipher: SmallFileCipher,
}

impl SpoolReader {
    async fn next_chunk(&mut self) -> ChunkResult {
        let Some(mut file) = self.file.take() else { return Ok(None) };
        let cipher = self.cipher.clone();
        let read = run_blocking(move || {
            let mut length = [0; 4];
            match file.read_exact(&mut length) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
                Err(error) => return Err(error),
            }
            let mut chunk = vec![0; u32::from_le_bytes(length) as usize];
            file.read_exact(&mut chunk)?;
            Ok(Some((file, cipher.open(CIPHER_LABEL, chunk)?)))
        });
        let rejected =
            |error| StoreError::Rejected(format!("failed to read a received snapshot: {error}"));
        let Some((file, chunk)) = read.await.map_err(rejected)? else { return Ok(None) };
        self.file = Some(file);
        Ok(Some(chunk.into()))
    }
}

impl ChunkSource for SpoolReader {
    fn next(&mut self) -> Pin<Box<dyn Future<Output = ChunkResult> + '_>> {
        Box::pin(self.next_chunk())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::runtime::CoreRuntime;
    use openraft::AsyncRuntime;

    #[test]
    fn dropping_an_abandoned_snapshot_spool_does_not_affect_the_new_one() {
        CoreRuntime::new(1).block_on(async {
            let new =
                || SnapshotSpool::new(&std::env::temp_dir(), SmallFileCipher::default()).unwrap();
            let (mut abandoned, mut spool) = (new(), new());
            spool.append_chunk(Bytes::from_static(b"new")).await.unwrap();
            abandoned.append_chunk(Bytes::from_static(b"old")).await.unwrap();
            drop(abandoned);
            let mut chunks = spool.into_reader().unwrap();
            assert_eq!(chunks.next().await.unwrap().unwrap(), "new");
            assert_eq!(chunks.next().await.unwrap(), None);
        });
    }
}
