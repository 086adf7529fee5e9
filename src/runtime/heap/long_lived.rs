//! Keeps long-lived data in pages of its own.
//!
//! A page stays resident while it has one live block. If configs shared pages with connections and
//! instances, each publish would keep another page resident after the clients have left.

use libmimalloc_sys::{mi_heap_collect, mi_heap_new, mi_heap_set_default, mi_heap_t};
use std::cell::Cell;
use std::ptr::NonNull;

thread_local! {
    /// Created at its first use. The allocator deletes it when the thread exits.
    static HEAP: Cell<Option<NonNull<mi_heap_t>>> = const { Cell::new(None) };
}

/// Runs `work`, whose allocations do not share pages with the thread's other allocations. Any
/// thread may free them. Calls may be nested.
pub fn long_lived<T>(work: impl FnOnce() -> T) -> T {
    let _selection = Selection::new();
    work()
}

/// Returns the free pages of this thread's long-lived data to the system.
pub(crate) fn release_free_pages() {
    if let Some(heap) = HEAP.get() {
        // SAFETY: the heap belongs to this thread; only pages without live blocks are released.
        unsafe { mi_heap_collect(heap.as_ptr(), true) };
    }
}

/// The thread allocates from [`HEAP`] until this is dropped.
struct Selection {
    previous: *mut mi_heap_t,
}

impl Selection {
    /// Returns `None` if there is no memory for the heap.
    fn new() -> Option<Self> {
        // SAFETY: the call has no arguments, and returns null on failure.
        let heap = HEAP.get().or_else(|| NonNull::new(unsafe { mi_heap_new() }))?;
        HEAP.set(Some(heap));

        // SAFETY: the heap belongs to this thread.
        Some(Self { previous: unsafe { mi_heap_set_default(heap.as_ptr()) } })
    }
}

impl Drop for Selection {
    fn drop(&mut self) {
        // SAFETY: the previous heap belongs to this thread, because a selection is not `Send`.
        unsafe { mi_heap_set_default(self.previous) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libmimalloc_sys::{mi_free, mi_malloc, mi_realloc};
    use std::collections::BTreeSet;
    use std::ffi::c_void;
    use std::{panic, thread};

    /// The size of the allocator's pages for small blocks.
    const PAGE_BYTES: usize = 64 << 10;

    /// Uses the server's allocator, which is not the global one in unit tests.
    fn allocate() -> usize {
        // SAFETY: the call has no pointer arguments.
        unsafe { mi_malloc(48) }.expose_provenance()
    }

    fn page_of(block: usize) -> usize {
        block / PAGE_BYTES
    }

    #[test]
    fn interleaved_blocks_share_no_page() {
        let pairs = Vec::from_iter((0..10_000).map(|_| (long_lived(allocate), allocate())));

        let long_pages = BTreeSet::from_iter(pairs.iter().map(|pair| page_of(pair.0)));
        let other_pages = BTreeSet::from_iter(pairs.iter().map(|pair| page_of(pair.1)));
        assert!(long_pages.is_disjoint(&other_pages));
    }

    #[test]
    fn nested_call_does_not_end_the_outer_one() {
        let (inner, outer) = long_lived(|| (long_lived(allocate), allocate()));

        assert_eq!(page_of(inner), page_of(outer));
        assert_ne!(page_of(outer), page_of(allocate()));
    }

    #[test]
    fn block_grows_outside_of_the_call_that_allocated_it() {
        // SAFETY: each block is live, and is not used again.
        let grow = |block: usize| unsafe { mi_realloc(block as *mut c_void, 4_096) };
        let (inside, outside) = (long_lived(allocate), allocate());

        assert!(!grow(inside).is_null());
        assert!(!long_lived(|| grow(outside)).is_null());
    }

    #[test]
    fn panic_ends_the_selection() {
        let before = allocate();

        assert!(panic::catch_unwind(|| long_lived(|| panic!("in the work"))).is_err());
        assert_eq!(page_of(allocate()), page_of(before));
    }

    #[test]
    fn block_outlives_a_release_and_its_thread() {
        let write = || {
            let block = long_lived(allocate);
            // SAFETY: the block is live, aligned and large enough.
            unsafe { (block as *mut u64).write(7) };
            release_free_pages();
            block
        };
        let block = thread::scope(|scope| scope.spawn(write).join().unwrap());

        // SAFETY: the block is still live, and is freed once.
        unsafe {
            assert_eq!((block as *const u64).read(), 7);
            mi_free(block as *mut c_void);
        }
    }
}
