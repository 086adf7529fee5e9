//! Counts the bytes of all live allocations, and rejects large buffers at the memory limit.
//!
//! Unlike resident memory, the count covers all state and follows allocations and frees instantly.

#![allow(unsafe_code)]

mod allocator;
pub(crate) mod long_lived;

pub use long_lived::long_lived;

use allocator::Allocator;
use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::{AtomicIsize, AtomicU64, Ordering::Relaxed};

/// A core updates the shared count in steps of this many bytes, so that cores do not contend.
const CORE_STEP_BYTES: usize = 64 << 10;

/// Buffers up to this size are not checked, so heartbeats and small requests are always served.
pub const UNCHECKED_BYTES: usize = 64 << 10;

pub const RESPONSE_REJECTED: &str = "not enough memory for the response; retry later";

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RequestMemoryError {
    #[error("not enough memory for the request; retry later")]
    Busy,
    /// The request would exceed the memory budget even on an idle node.
    #[error(
        "the request is too large for the server's memory limit; send a smaller one, or raise \
         nacre.memory.limit"
    )]
    TooLarge,
}

/// The number of copies of a request that exist while it is decoded and turned into a command.
const REQUEST_COPIES: usize = 3;

static ALLOCATED: AtomicIsize = AtomicIsize::new(0);
static RESERVED: AtomicU64 = AtomicU64::new(0);
static LIMIT: AtomicU64 = AtomicU64::new(u64::MAX);
static REJECTIONS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The bytes that this thread has not yet added to [`ALLOCATED`], and its flush threshold.
    static UNREPORTED: Cell<(isize, usize)> = const { Cell::new((0, 0)) };
}

/// The global allocator of the server: mimalloc, with a count of the live bytes.
///
/// Its methods are neither generic nor `#[inline]`. Otherwise they would be compiled in the root
/// crate, which the `release` profile does not optimize.
#[derive(Debug)]
pub struct CountingAllocator;

#[inline]
fn add_allocated(bytes: isize) {
    let (unreported, step) = UNREPORTED.get();
    let unreported = unreported + bytes;
    if unreported.unsigned_abs() < step {
        UNREPORTED.set((unreported, step));
    } else {
        UNREPORTED.set((0, step));
        ALLOCATED.fetch_add(unreported, Relaxed);
    }
}

// SAFETY: every method passes its arguments to `Allocator` and returns its result. Counting
// does not allocate or unwind.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        add_allocated(layout.size() as isize);
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { Allocator.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        add_allocated(layout.size() as isize);
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { Allocator.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        add_allocated(-(layout.size() as isize));
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { Allocator.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        add_allocated(size as isize - layout.size() as isize);
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { Allocator.realloc(block, layout, size) }
    }
}

/// Makes this thread update the shared count in batches. Only for threads that never exit.
pub fn enable_batched_counting() {
    UNREPORTED.set((0, CORE_STEP_BYTES));
}

/// Bytes of all live allocations; 0 unless the global allocator is [`CountingAllocator`].
fn live_bytes() -> u64 {
    ALLOCATED.load(Relaxed).try_into().unwrap_or(0)
}

/// Bytes of all live allocations and reservations.
pub fn allocated() -> u64 {
    live_bytes() + RESERVED.load(Relaxed)
}

pub fn set_heap_limit(bytes: u64) {
    LIMIT.store(bytes, Relaxed);
}

/// Returns true if `bytes` more fit under the memory limit. Otherwise counts a rejection.
pub fn admit(bytes: usize) -> bool {
    count_if_rejected(allocated() + bytes as u64 <= LIMIT.load(Relaxed))
}

pub fn limit() -> u64 {
    LIMIT.load(Relaxed)
}

/// Bytes that count as allocated until dropped, so two threads cannot reserve the same memory.
#[derive(Debug)]
pub struct Reservation(u64);

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.0 > 0 {
            RESERVED.fetch_sub(self.0, Relaxed);
        }
    }
}

/// Reserves memory for a buffer that is about to be built. Counts a rejection if it does not fit.
pub fn reserve(bytes: usize) -> Option<Reservation> {
    if bytes <= UNCHECKED_BYTES {
        return Some(Reservation(0));
    }
    let (bytes, free) = (bytes as u64, limit().saturating_sub(live_bytes()));
    let add = |reserved: u64| reserved.checked_add(bytes).filter(|total| *total <= free);
    let is_reserved = RESERVED.try_update(Relaxed, Relaxed, add).is_ok();
    count_if_rejected(is_reserved).then(|| Reservation(bytes))
}

/// Reserves memory for `copies` copies of a value of `bytes` bytes. Small values always succeed.
pub fn reserve_copies(bytes: usize, copies: usize) -> Option<Reservation> {
    reserve(if bytes > UNCHECKED_BYTES { bytes.saturating_mul(copies) } else { 0 })
}

pub fn reserve_for_parsing(bytes: usize) -> Result<Reservation, RequestMemoryError> {
    let error = || {
        if bytes as u64 > limit() { RequestMemoryError::TooLarge } else { RequestMemoryError::Busy }
    };
    reserve(bytes).ok_or_else(error)
}

/// Returns true if [`admit_request`] would reject a request of this size even on an idle node.
pub fn is_request_too_large(bytes: u64) -> bool {
    bytes.saturating_mul(REQUEST_COPIES as u64) > limit()
}

/// Returns true if a core may keep receiving a request. `buffered` is the size of all its buffered
/// requests, and `request` the size of this one so far.
pub fn admit_request(buffered: usize, request: usize) -> bool {
    buffered <= UNCHECKED_BYTES || admit(request * REQUEST_COPIES)
}

/// Whether a connection may keep `bytes` of unsent data. A rejection closes the connection, so it
/// happens only 1/16 above the memory limit. Reservations are not counted, because the memory of a
/// reservation in use is already counted as allocated.
pub fn admit_backlog(bytes: usize) -> bool {
    let limit = || LIMIT.load(Relaxed).saturating_add(LIMIT.load(Relaxed) / 16);
    bytes <= UNCHECKED_BYTES || count_if_rejected(live_bytes() <= limit())
}

pub fn rejection_count() -> u64 {
    REJECTIONS.load(Relaxed)
}

pub fn count_if_rejected(is_admitted: bool) -> bool {
    if !is_admitted {
        REJECTIONS.fetch_add(1, Relaxed);
    }
    is_admitted
}
