//! A wrapper around each file of the store: measures fsyncs, and rejects writes after a failed one.

use crate::raft::counters::{Count, Counters};
use nacre_runtime::executor::now;
use redb::{BackendError, StorageBackend};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Records a failed fsync. Shared by all files, so that one failure disables all writes.
#[derive(Debug, Default)]
pub struct DiskHealth {
    sync_failed: AtomicBool,
}

impl DiskHealth {
    pub fn has_sync_failed(&self) -> bool {
        self.sync_failed.load(Ordering::Acquire)
    }

    pub fn mark_sync_failed(&self) {
        self.sync_failed.store(true, Ordering::Release);
    }
}

#[derive(Debug)]
pub struct GuardedFile {
    inner: Box<dyn StorageBackend>,
    health: Arc<DiskHealth>,
    counters: Arc<Counters>,
    length_gauge: fn(&Counters) -> &Count,
}

impl GuardedFile {
    pub fn new(
        inner: Box<dyn StorageBackend>,
        health: Arc<DiskHealth>,
        counters: Arc<Counters>,
        length_gauge: fn(&Counters) -> &Count,
    ) -> Self {
        if let Ok(bytes) = inner.len() {
            length_gauge(&counters).set(bytes);
        }
        Self { inner, health, counters, length_gauge }
    }

    fn check_writable(&self) -> io::Result<()> {
        if self.health.has_sync_failed() {
            return Err(io::Error::other(
                "a previous fsync failed; writes are disabled until a restart",
            ));
        }
        Ok(())
    }
}

impl StorageBackend for GuardedFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.inner.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.inner.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.check_writable()?;
        self.inner.set_len(len)?;
        (self.length_gauge)(&self.counters).set(len);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.check_writable()?;
        let start = now();
        let result = self.inner.sync_data();
        self.counters.record_fsync((now() - start).as_micros() as u64);
        if result.is_err() {
            self.health.mark_sync_failed();
        }
        result
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.check_writable()?;
        self.counters.written_bytes.add(data.len() as u64);
        self.inner.write(offset, data)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.inner.close()
    }
}
