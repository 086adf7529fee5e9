//! Keeps file descriptors in reserve for peers, storage and the admin socket.
//!
//! The kernel always allocates the lowest free descriptor number. Clients never keep one of the
//! highest numbers, so those remain for the node itself, and nothing has to be counted.

use rustix::io::{Errno, fcntl_dupfd_cloexec};
use rustix::process::{Resource, getrlimit};
use std::os::fd::{AsFd, AsRawFd};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

static REJECTIONS: AtomicU64 = AtomicU64::new(0);

/// The current open-files limit. An operator may raise it while the node runs.
pub fn soft_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Returns the number of descriptors that client connections may not use.
pub fn reserved_count(limit: u64) -> u64 {
    (limit / 16).clamp(128, 4_096).min(limit / 4)
}

/// Whether a client's file descriptor is below the reserved range. If not, counts a rejection.
pub fn admit_client(socket: impl AsFd) -> bool {
    let limit = soft_limit();
    record_admission(fd_number(socket) < limit - reserved_count(limit))
}

/// Whether a health check or a forwarded query may open a socket; otherwise counts a rejection.
/// Clients can trigger these sockets, so the sockets may use only half of the reserved descriptors.
pub fn admit_outbound() -> bool {
    let limit = soft_limit();
    record_admission(match fcntl_dupfd_cloexec(std::io::stderr(), 0) {
        Ok(lowest_free) => fd_number(lowest_free) < limit - reserved_count(limit) / 2,
        Err(error) => error != Errno::MFILE,
    })
}

/// Counts a failed `accept` as a rejected connection if no file descriptor was left.
pub fn record_accept_error(errno: Option<i32>) {
    record_admission(!matches!(errno, Some(libc::EMFILE | libc::ENFILE)));
}

pub fn rejection_count() -> u64 {
    REJECTIONS.load(Relaxed)
}

fn fd_number(descriptor: impl AsFd) -> u64 {
    descriptor.as_fd().as_raw_fd() as u64
}

fn record_admission(is_admitted: bool) -> bool {
    if !is_admitted {
        REJECTIONS.fetch_add(1, Relaxed);
    }
    is_admitted
}

#[cfg(test)]
mod tests {
    #[test]
    fn descriptor_reserve_scales_with_the_limit_within_bounds() {
        let limits = [256, 1_024, 20_000, 1 << 20, u64::MAX];
        assert_eq!(limits.map(super::reserved_count), [64, 128, 1_250, 4_096, 4_096]);
    }
}
