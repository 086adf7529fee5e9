//! A file of records, and the index file that is written when it is closed.

use crate::block::{self, BlockCodec};
use crate::index::{INDEX_BYTES, TermIndex};
use crate::record::RecordView;
use crate::stream::Stream;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

/// A larger file was not written by the store, and is not read to its end.
const READ_BYTES_MAX: u64 = 8 << 20;

#[derive(Debug, Clone, Copy)]
pub struct Segment {
    pub stream: Stream,
    pub number: u64,
    pub bytes: u64,
    /// The times of the earliest and the latest record.
    pub first_ms: u64,
    pub last_ms: u64,
}

impl Segment {
    pub fn new(stream: Stream, number: u64) -> Self {
        Self { stream, number, bytes: 0, first_ms: u64::MAX, last_ms: 0 }
    }

    pub fn from_file_name(name: &str) -> Option<Self> {
        let (stream, number) = name.strip_suffix(".events")?.split_once('-')?;
        let stream = Stream::ALL.into_iter().find(|it| it.name() == stream)?;
        Some(Self::new(stream, number.parse().ok().filter(|_| number.len() == 10)?))
    }

    /// The size on disk, with the index and the unused ends of both files' pages.
    pub fn disk_bytes(&self) -> u64 {
        self.bytes + INDEX_BYTES as u64 + (8 << 10)
    }

    fn include(&mut self, time: u64) {
        self.first_ms = self.first_ms.min(time);
        self.last_ms = self.last_ms.max(time);
    }

    fn add_records(&mut self, mut records: &[u8], index: &mut TermIndex) {
        while let Some(record) = RecordView::take(&mut records) {
            self.include(record.time);
            index.add(&record);
        }
    }
}

/// Memory that a scan reuses for each segment.
#[derive(Default)]
pub struct ReadBuffer {
    file: Vec<u8>,
    pub records: Vec<u8>,
}

#[derive(Debug, Clone)]
pub struct Directory {
    pub path: PathBuf,
    pub codec: BlockCodec,
}

impl Directory {
    fn file(&self, segment: &Segment, extension: &str) -> PathBuf {
        self.path.join(format!("{}-{:010}.{extension}", segment.stream.name(), segment.number))
    }

    /// Reads the records up to the first damage. Returns whether they are complete.
    pub fn read(&self, segment: &Segment, buffer: &mut ReadBuffer) -> bool {
        buffer.file.clear();
        buffer.records.clear();

        let bytes = segment.bytes.min(READ_BYTES_MAX);
        buffer.file.reserve(bytes as usize);
        let read = File::open(self.file(segment, "events"))
            .and_then(|file| file.take(bytes).read_to_end(&mut buffer.file));
        self.codec.decode(&buffer.file, &mut buffer.records).is_some()
            && read.is_ok_and(|bytes| bytes as u64 == segment.bytes)
    }

    pub fn read_index(&self, segment: &Segment) -> Option<(Segment, TermIndex)> {
        let payload = self.codec.read_file(&self.file(segment, "index"))?;
        let (numbers, terms) = payload.split_last_chunk::<INDEX_BYTES>()?;
        let numbers: [[u8; 8]; 3] = numbers.as_chunks().0.try_into().ok()?;

        let [bytes, first_ms, last_ms] = numbers.map(u64::from_le_bytes);
        Some((Segment { bytes, first_ms, last_ms, ..*segment }, TermIndex(Box::new(*terms))))
    }

    /// Errors are ignored, because a missing index only makes queries and the next start slower.
    fn write_index(&self, segment: &Segment, index: &TermIndex) {
        let numbers = [segment.bytes, segment.first_ms, segment.last_ms].map(u64::to_le_bytes);
        let payload = [numbers.as_flattened(), &index.0[..]].concat();
        let _ = self.codec.replace_file(&self.file(segment, "index"), &payload);
    }

    /// Completes the description of an earlier run's segment, and rebuilds its index if necessary.
    /// `previous_ms` is the time at which the stream's preceding segment ends.
    pub fn load(&self, mut segment: Segment, previous_ms: u64) -> io::Result<Segment> {
        let path = self.file(&segment, "events");
        if self.codec.needs_encryption(&path)? {
            remove_if_present(self.file(&segment, "index"))?;
            self.codec.encrypt_file(&path)?;
        }
        if let Some((segment, _)) = self.read_index(&segment) {
            return Ok(segment);
        }

        let metadata = fs::metadata(&path)?;
        segment.bytes = metadata.len();
        let mut buffer = ReadBuffer::default();
        let is_whole = self.read(&segment, &mut buffer);

        let mut index = TermIndex::new();
        segment.add_records(&buffer.records, &mut index);
        if !is_whole {
            let modified = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
            segment.include(modified.as_millis() as u64);
            segment.include(previous_ms);
            index.saturate();
        }
        self.write_index(&segment, &index);
        Ok(segment)
    }

    pub fn remove(&self, segment: &Segment) -> io::Result<()> {
        remove_if_present(self.file(segment, "index"))?;
        remove_if_present(self.file(segment, "events"))
    }
}

fn remove_if_present(path: PathBuf) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

pub struct OpenSegment {
    pub segment: Segment,
    file: File,
    index: TermIndex,
}

impl OpenSegment {
    pub fn create(directory: &Directory, segment: Segment) -> io::Result<Self> {
        remove_if_present(directory.file(&segment, "index"))?;
        let file = block::create(&directory.file(&segment, "events"))?;
        Ok(Self { segment, file, index: TermIndex::new() })
    }

    /// Appends encoded records. After an error, the segment must be closed.
    pub fn append(&mut self, directory: &Directory, records: &[u8]) -> io::Result<()> {
        let block = directory.codec.encode(records)?;
        self.file.write_all(&block)?;

        self.segment.bytes += block.len() as u64;
        self.segment.add_records(records, &mut self.index);
        Ok(())
    }

    pub fn close(self, directory: &Directory) -> Segment {
        directory.write_index(&self.segment, &self.index);
        self.segment
    }
}
