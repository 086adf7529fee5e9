//! Bounds the number and the memory of a node's unfinished request bodies, over HTTP/1 and gRPC.
//!
//! Request bodies are buffered before their sender is authenticated, so they must not use up the
//! memory for state or for ordinary requests. Each protocol has its own deadline.

use nacre_runtime::heap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A connection may always buffer this much, so that a heartbeat or registration split across two
/// packets is served regardless of other clients. The connection limits bound the total.
pub const EXEMPT_BYTES: usize = 4 << 10;

/// Maximum number of unfinished bodies per node, not counting those within [`EXEMPT_BYTES`].
const UPLOADS_MAX: u64 = 32_768;

/// An upload may always grow while all other uploads use at most this share of the heap limit. The
/// share doubles for uploads up to [`heap::UNCHECKED_BYTES`], so large ones cannot starve them.
const GUARANTEED_PERCENT: u64 = 6;

/// Share of the heap limit that all uploads together may use while heap usage is below
/// [`OPPORTUNISTIC_HEAP_PERCENT`]. That is below the level at which new state is rejected.
const OPPORTUNISTIC_PERCENT: u64 = 25;
const OPPORTUNISTIC_HEAP_PERCENT: u64 = 60;

static UPLOADS: AtomicU64 = AtomicU64::new(0);
static UPLOAD_BYTES: AtomicU64 = AtomicU64::new(0);
static REJECTIONS: AtomicU64 = AtomicU64::new(0);

#[derive(Debug, Default)]
pub(crate) struct UploadGuard {
    bytes: u64,
}

impl UploadGuard {
    /// Accounts for growth to `bytes`. Returns false and counts a rejection if over the limits.
    pub fn try_grow_to(&mut self, bytes: usize) -> bool {
        let added = (bytes as u64).saturating_sub(self.bytes);
        if added == 0 {
            return true;
        }
        let earlier_uploads = if self.bytes == 0 { UPLOADS.fetch_add(1, Relaxed) } else { 0 };
        let others = UPLOAD_BYTES.fetch_add(added, Relaxed) - self.bytes;
        self.bytes += added;
        let fits =
            fits_budget(earlier_uploads, self.bytes, others, (heap::allocated(), heap::limit()));
        if !fits {
            REJECTIONS.fetch_add(1, Relaxed);
        }
        fits
    }
}

impl Drop for UploadGuard {
    fn drop(&mut self) {
        if self.bytes > 0 {
            UPLOADS.fetch_sub(1, Relaxed);
            UPLOAD_BYTES.fetch_sub(self.bytes, Relaxed);
        }
    }
}

fn fits_budget(
    earlier_uploads: u64,
    own_bytes: u64,
    others: u64,
    (allocated, limit): (u64, u64),
) -> bool {
    let share = |percent| limit / 100 * percent;
    let factor = if own_bytes <= heap::UNCHECKED_BYTES as u64 { 2 } else { 1 };
    let has_headroom = own_bytes + others <= share(OPPORTUNISTIC_PERCENT)
        && allocated <= share(OPPORTUNISTIC_HEAP_PERCENT);
    earlier_uploads < UPLOADS_MAX && (others <= share(GUARANTEED_PERCENT * factor) || has_headroom)
}

/// Returns the part of a core's body budget that a buffer of `bytes` bytes may use. The last fifth
/// is reserved for buffers within [`EXEMPT_BYTES`].
pub(crate) fn usable_budget(budget: usize, bytes: usize) -> usize {
    if bytes <= EXEMPT_BYTES { budget } else { budget - budget / 5 }
}

/// Appends to a body that will have at most `bytes_max` bytes, without allocating beyond that.
pub(crate) fn append_bounded(body: &mut Vec<u8>, part: &[u8], bytes_max: usize) {
    let needed = body.len() + part.len();
    if needed > body.capacity() {
        body.reserve_exact((2 * body.capacity()).min(bytes_max).max(needed) - body.len());
    }
    body.extend_from_slice(part);
}

pub fn rejection_count() -> u64 {
    REJECTIONS.load(Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uploads_are_bounded_in_number_and_memory() {
        const MB: u64 = 1_000_000;
        for (earlier_uploads, own_bytes, others, allocated, expected) in [
            (0, 33 * MB, 0, 90 * MB, true),
            (0, 33 * MB, 6 * MB, 90 * MB, true),
            (0, MB, 7 * MB, 60 * MB, true),
            (0, MB, 7 * MB, 61 * MB, false),
            (0, MB, 25 * MB, 30 * MB, false),
            (0, 50_000, 12 * MB, 90 * MB, true),
            (0, 50_000, 13 * MB, 90 * MB, false),
            (UPLOADS_MAX - 1, 5_000, 0, 0, true),
            (UPLOADS_MAX, 5_000, 0, 0, false),
        ] {
            let actual = fits_budget(earlier_uploads, own_bytes, others, (allocated, 100 * MB));
            assert_eq!(actual, expected, "{earlier_uploads} {own_bytes} {others} {allocated}");
        }
    }

    #[test]
    fn buffer_capacity_does_not_exceed_body_size() {
        let mut body = Vec::new();
        (0..9).for_each(|_| append_bounded(&mut body, &[7; 100], 900));
        assert_eq!((body.len(), body.capacity()), (900, 900));
    }
}
