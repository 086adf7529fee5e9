//! The allocator: mimalloc, configured so that an rlimit counts only memory that is in use.
//!
//! `RLIMIT_DATA` and `RLIMIT_AS` count mapped memory, which mimalloc maps in advance and keeps
//! after a free. Under such a limit, premapping is off and each large block has its own mapping.

use libmimalloc_sys::{mi_option_set, mi_option_set_default, mi_option_t};
use mimalloc::MiMalloc;
use rustix::process::{Resource, getrlimit};
use std::alloc::{GlobalAlloc, Layout};
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The numbers of the options, which the binding lacks.
const EAGER_COMMIT: mi_option_t = 3;
const PURGE_DELAY: mi_option_t = 15;
const ARENA_RESERVE: mi_option_t = 23;

/// How long freed pages are kept. With the default of 10 ms, a burst of writes returns and faults
/// in the same pages at each checkpoint.
const PURGE_DELAY_MS: libc::c_long = 250;

/// Allocations of at least this size get their own memory mapping.
const LARGE_BYTES: usize = 128 << 10;

/// The smallest page size of any platform. Every mapping has at least this alignment.
const PAGE_BYTES_MIN: usize = 4_096;

/// True if `RLIMIT_DATA` or `RLIMIT_AS` is set. Written once, before the first allocation.
static HAS_RLIMIT: AtomicBool = AtomicBool::new(false);

#[used]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = configure;

extern "C" fn configure() {
    // SAFETY: the option exists, and no other thread runs yet.
    unsafe { mi_option_set_default(PURGE_DELAY, PURGE_DELAY_MS) };

    if [Resource::Data, Resource::As].into_iter().any(|limit| getrlimit(limit).current.is_some()) {
        HAS_RLIMIT.store(true, Relaxed);
        // SAFETY: both options exist, and no other thread runs yet.
        unsafe {
            mi_option_set(EAGER_COMMIT, 0);
            mi_option_set(ARENA_RESERVE, 0);
        }
    }
}

#[derive(Debug)]
pub(super) struct Allocator;

#[inline]
fn needs_own_mapping(size: usize, align: usize) -> bool {
    size >= LARGE_BYTES && align <= PAGE_BYTES_MIN && HAS_RLIMIT.load(Relaxed)
}

fn mmap_result_to_ptr(mapping: *mut libc::c_void) -> *mut u8 {
    if mapping == libc::MAP_FAILED { null_mut() } else { mapping.cast() }
}

#[cold]
fn map_anonymous(size: usize) -> *mut u8 {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    // SAFETY: a new anonymous mapping at an address of the kernel's choice affects no other memory.
    mmap_result_to_ptr(unsafe { libc::mmap(null_mut(), size, access, flags, -1, 0) })
}

// SAFETY: a block's layout decides whether it is a mapping or belongs to mimalloc, and that
// decision never changes. Mappings are zeroed and aligned to a page.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if needs_own_mapping(layout.size(), layout.align()) {
            return map_anonymous(layout.size());
        }
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if needs_own_mapping(layout.size(), layout.align()) {
            return map_anonymous(layout.size());
        }
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if needs_own_mapping(layout.size(), layout.align()) {
            // SAFETY: the block is a whole mapping of this size, and is no longer used.
            unsafe { libc::munmap(block.cast(), layout.size()) };
        } else {
            // SAFETY: the caller upholds the contract of `GlobalAlloc`.
            unsafe { MiMalloc.dealloc(block, layout) }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let (old, align) = (layout.size(), layout.align());
        match (needs_own_mapping(old, align), needs_own_mapping(size, align)) {
            // SAFETY: the caller upholds the contract of `GlobalAlloc`.
            (false, false) => unsafe { MiMalloc.realloc(block, layout, size) },
            // SAFETY: the block is a whole mapping of the old size.
            (true, true) => mmap_result_to_ptr(unsafe {
                libc::mremap(block.cast(), old, size, libc::MREMAP_MAYMOVE)
            }),
            // SAFETY: the caller guarantees a valid new layout. The blocks do not overlap, and both
            // have at least the copied size.
            _ => unsafe {
                let new = self.alloc(Layout::from_size_align_unchecked(size, align));
                if !new.is_null() {
                    new.copy_from_nonoverlapping(block, old.min(size));
                    self.dealloc(block, layout);
                }
                new
            },
        }
    }
}
