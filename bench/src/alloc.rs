//! An allocator that counts the allocated bytes and the allocations.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

static LIVE_BYTES: AtomicUsize = AtomicUsize::new(0);
static ALLOCATIONS: AtomicUsize = AtomicUsize::new(0);

/// Wraps the system allocator and counts allocations. Install it as the `#[global_allocator]`.
pub struct CountingAllocator;

/// Bytes currently allocated, excluding the allocator's rounding (up to an eighth).
pub fn live_bytes() -> usize {
    LIVE_BYTES.load(Relaxed)
}

pub fn allocations() -> usize {
    ALLOCATIONS.load(Relaxed)
}

// SAFETY: every call is passed to `System` unchanged, which fulfils the contract. Counting modifies
// only two atomics.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        LIVE_BYTES.fetch_add(layout.size(), Relaxed);
        ALLOCATIONS.fetch_add(1, Relaxed);
        // SAFETY: the caller's guarantees are passed on unchanged.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        LIVE_BYTES.fetch_sub(layout.size(), Relaxed);
        // SAFETY: the caller's guarantees are passed on unchanged; the pointer came from `System`.
        unsafe { System.dealloc(pointer, layout) }
    }
}
