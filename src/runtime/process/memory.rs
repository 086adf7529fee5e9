//! The page size, and the release of freed memory to the system.

use crate::heap::long_lived;

/// The kernel's page size: 4 KiB on x86-64, and 4, 16 or 64 KiB on arm64.
pub fn page_bytes() -> u64 {
    // SAFETY: the call has no pointer arguments. It cannot fail for this name.
    unsafe { libc::sysconf(libc::_SC_PAGESIZE) as u64 }
}

/// Returns the free pages of this thread's heap to the system. The allocator does this only during
/// allocations, which an idle core does not make. Takes milliseconds after many clients have left.
pub fn release_free_pages() {
    long_lived::release_free_pages();

    // SAFETY: no argument refers to memory; the call only releases pages without live blocks.
    unsafe { libmimalloc_sys::mi_collect(true) };
}

/// Releases the resident pages of the program file, most of which only startup needed. The kernel
/// maps sixteen pages per fault, so nearly the whole program is resident after startup. Pages that
/// are needed again return from the page cache, in a few hundred faults. A failure is harmless.
pub fn release_program_pages() {
    // SAFETY: `release_object_pages` runs only during this call and only reads its input.
    unsafe { libc::dl_iterate_phdr(Some(release_object_pages), std::ptr::null_mut()) };
}

/// Callback for each loaded object. Stops after the first, which is the program itself.
unsafe extern "C" fn release_object_pages(
    info: *mut libc::dl_phdr_info,
    _bytes: libc::size_t,
    _data: *mut libc::c_void,
) -> libc::c_int {
    const STOP: libc::c_int = 1;
    // SAFETY: the loader passes a description and its table of segments, valid for this call.
    let (base, segments) = unsafe {
        let info = &*info;
        if info.dlpi_phdr.is_null() {
            return STOP;
        }
        let segments = std::slice::from_raw_parts(info.dlpi_phdr, usize::from(info.dlpi_phnum));
        (info.dlpi_addr, segments)
    };
    for segment in segments {
        // Writable segments are skipped: their pages may differ from the file.
        if segment.p_type != libc::PT_LOAD || segment.p_flags & libc::PF_W != 0 {
            continue;
        }
        let start = (base + segment.p_vaddr) & !(page_bytes() - 1);
        let end = base + segment.p_vaddr + segment.p_memsz;
        // SAFETY: a read-only file mapping of the loader's; dropped pages are read from the file.
        unsafe {
            libc::madvise(start as *mut libc::c_void, (end - start) as usize, libc::MADV_DONTNEED)
        };
    }
    STOP
}
