//! An io_uring ring of provided buffers; the kernel picks one for each receive.

use io_uring::Submitter;
use io_uring::types::BufRingEntry;
use std::alloc::{Layout, alloc_zeroed, dealloc, handle_alloc_error};
use std::io;
use std::sync::atomic::{AtomicU16, Ordering};

/// Buffers per ring. An event-loop iteration uses a few hundred at most; more hurt cache locality.
pub(super) const COUNT: u16 = 1_024;

/// Bytes per buffer: enough for several responses, or for one push of ten instances.
const BUFFER_BYTES: usize = 4_096;

/// The id of the buffer group. Each io_uring has only this one.
pub(super) const GROUP_ID: u16 = 0;

/// The largest page size of any platform; the ring must be page-aligned.
const PAGE_BYTES: usize = 65_536;

/// The buffers and the ring of free buffer ids. Must outlive the io_uring it is registered with.
pub(super) struct BufferRing {
    entries: *mut BufRingEntry,
    memory: *mut u8,
    tail: u16,
}

impl BufferRing {
    pub(super) fn new() -> Self {
        // SAFETY: both layouts have a non-zero size; failure is handled.
        let (entries, memory) =
            unsafe { (alloc_zeroed(ring_layout()), alloc_zeroed(buffers_layout())) };
        if entries.is_null() || memory.is_null() {
            handle_alloc_error(buffers_layout());
        }
        Self { entries: entries.cast(), memory, tail: 0 }
    }

    pub(super) fn register(&mut self, submitter: &Submitter<'_>) -> io::Result<()> {
        // SAFETY: the ring memory is page-aligned, of the stated length, and lives in `self`,
        // which `Ring` drops after its io_uring.
        unsafe {
            submitter.register_buf_ring_with_flags(self.entries as u64, COUNT, GROUP_ID, 0)?;
        }
        for id in 0..COUNT {
            self.recycle(id);
        }
        self.publish_recycled();
        Ok(())
    }

    pub(super) fn filled(&self, id: u16, len: usize) -> &[u8] {
        assert!(id < COUNT && len <= BUFFER_BYTES, "the kernel names only buffers it was given");
        // SAFETY: in bounds by the assertion; the kernel has handed this buffer back and does not
        // write to it until `recycle`, which needs `&mut self`.
        unsafe { std::slice::from_raw_parts(self.memory.add(usize::from(id) * BUFFER_BYTES), len) }
    }

    /// Returns a buffer to the ring; the kernel sees it after [`Self::publish_recycled`].
    pub(super) fn recycle(&mut self, id: u16) {
        debug_assert!(id < COUNT);
        let at = usize::from(self.tail % COUNT);
        // SAFETY: `at` is inside the ring; the kernel reads an entry only below the tail.
        unsafe {
            let entry = &mut *self.entries.add(at);
            entry.set_addr(self.memory.add(usize::from(id) * BUFFER_BYTES) as u64);
            entry.set_len(BUFFER_BYTES as u32);
            entry.set_bid(id);
        }
        self.tail = self.tail.wrapping_add(1);
    }

    pub(super) fn publish_recycled(&self) {
        // SAFETY: the tail is a field of the first entry, aligned and alive; only the kernel
        // reads it, and this thread alone writes.
        let tail = unsafe { &*BufRingEntry::tail(self.entries).cast::<AtomicU16>() };
        tail.store(self.tail, Ordering::Release);
    }
}

impl Drop for BufferRing {
    fn drop(&mut self) {
        // SAFETY: allocated in `new` with these layouts; the io_uring is gone by now.
        unsafe {
            dealloc(self.entries.cast(), ring_layout());
            dealloc(self.memory, buffers_layout());
        }
    }
}

fn ring_layout() -> Layout {
    let bytes = usize::from(COUNT) * size_of::<BufRingEntry>();
    Layout::from_size_align(bytes, PAGE_BYTES).expect("a small power-of-two alignment")
}

fn buffers_layout() -> Layout {
    Layout::from_size_align(usize::from(COUNT) * BUFFER_BYTES, PAGE_BYTES)
        .expect("a small alignment")
}
