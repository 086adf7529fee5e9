//! The credentials of a Unix socket's peer.
//!
//! The kernel reports process id 0 for a peer in another PID namespace, such as another container.
//! `rustix::net::UCred` cannot represent that value.

use rustix::process::{Pid, Uid};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;

#[derive(Debug, Clone, Copy)]
pub struct PeerCredentials {
    /// `None` if the process is not visible in this PID namespace.
    pub pid: Option<Pid>,
    pub uid: Uid,
}

pub fn peer_credentials(stream: &UnixStream) -> io::Result<PeerCredentials> {
    let mut peer = libc::ucred { pid: 0, uid: 0, gid: 0 };
    let mut length = size_of::<libc::ucred>() as libc::socklen_t;
    let (fd, value) = (stream.as_raw_fd(), (&raw mut peer).cast());
    // SAFETY: `value` points to `length` writable bytes, for which any content is valid.
    let status = unsafe {
        libc::getsockopt(fd, libc::SOL_SOCKET, libc::SO_PEERCRED, value, &raw mut length)
    };
    if status != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(PeerCredentials { pid: Pid::from_raw(peer.pid), uid: Uid::from_raw_unchecked(peer.uid) })
}
