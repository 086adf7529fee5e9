//! System calls without a safe wrapper in another crate.

use rustix::process::{Resource, getrlimit};
use std::io;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};

/// Returns the soft limit of a resource; `u64::MAX` if it is unlimited.
pub(super) fn soft_limit(resource: Resource) -> u64 {
    getrlimit(resource).current.unwrap_or(u64::MAX)
}

/// A non-blocking eventfd, which other cores write to wake this one.
///
/// Fails like `eventfd(2)`, in practice only at the open-files limit.
pub fn event_fd() -> io::Result<OwnedFd> {
    // SAFETY: no pointer is passed; the result is checked before it is used.
    let fd = unsafe { libc::eventfd(0, libc::EFD_NONBLOCK | libc::EFD_CLOEXEC) };
    owned_fd(fd)
}

pub(super) fn owned_fd(fd: RawFd) -> io::Result<OwnedFd> {
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: `fd` is a fresh descriptor that nobody else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

pub(super) fn send_fin(fd: OwnedFd) {
    use std::os::fd::AsRawFd;
    // SAFETY: `fd` is open; shutdown takes no pointer. A failure means the peer is gone already,
    // which the armed receive reports.
    unsafe { libc::shutdown(fd.as_raw_fd(), libc::SHUT_WR) };
}

/// Makes the kernel's next search for a free slot in a ring's socket table start at slot 0. By
/// default the search continues from the last slot that was allocated or freed.
pub(super) fn reset_file_slot_search(ring: RawFd, slots: u32) {
    /// The kernel's `io_uring_file_index_range` from `io_uring.h`, which the io_uring crate lacks.
    #[repr(C)]
    struct FileIndexRange {
        offset: u32,
        length: u32,
        reserved: u64,
    }
    const REGISTER_FILE_ALLOC_RANGE: libc::c_uint = 25;
    let range = FileIndexRange { offset: 0, length: slots, reserved: 0 };
    // SAFETY: the kernel copies the range during the call. A failure is harmless: slots are still
    // allocated, only higher ones.
    unsafe {
        libc::syscall(
            libc::SYS_io_uring_register,
            ring,
            REGISTER_FILE_ALLOC_RANGE,
            &raw const range,
            0,
        )
    };
}
