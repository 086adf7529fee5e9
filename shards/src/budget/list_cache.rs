//! The node's allowance for the uncompressed JSON of instance lists, which views keep while it is
//! read and can build again at any time.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The memory limit divided by this is the allowance.
const MEMORY_DIVISOR: u64 = 16;

#[derive(Debug)]
pub struct ListCache {
    bytes_max: u64,
    bytes: AtomicU64,
    rejections: AtomicU64,
}

/// A cache equals only itself.
impl PartialEq for ListCache {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl ListCache {
    pub fn new(memory_limit: u64) -> Self {
        let bytes_max = memory_limit / MEMORY_DIVISOR;
        Self { bytes_max, bytes: AtomicU64::new(0), rejections: AtomicU64::new(0) }
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// The number of lists that were built and not kept, because the allowance was used up.
    pub fn rejection_count(&self) -> u64 {
        self.rejections.load(Relaxed)
    }

    /// Accounts for a list unless the allowance is used up. The last list may exceed it.
    pub(crate) fn try_add(&self, bytes: usize) -> bool {
        let add = |used: u64| (used < self.bytes_max).then_some(used + bytes as u64);
        let is_added = self.bytes.try_update(Relaxed, Relaxed, add).is_ok();
        if !is_added {
            self.rejections.fetch_add(1, Relaxed);
        }
        is_added
    }

    pub(crate) fn remove(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes as u64, Relaxed);
    }
}
