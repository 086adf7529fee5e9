//! Listening sockets for HTTP, one for each address and core, with a shared port.
//!
//! The standard library cannot create sockets that share a port. All have SO_REUSEADDR: without it,
//! connections of the last run in TIME_WAIT would block the port for a minute after a restart.

use nacre_runtime::engine::listen::{bind, set, socket};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::AsRawFd;
use std::time::Duration;

/// Connections that may wait to be accepted on one core. The kernel limits this to
/// `net.core.somaxconn`.
const BACKLOG: i32 = 1_024;

/// Opens this core's listener. Call it on the core that accepts.
///
/// # Errors
/// As `bind(2)`.
pub fn open(address: SocketAddr) -> io::Result<TcpListener> {
    let fd = socket(address)?;
    set(&fd, libc::SOL_SOCKET, libc::SO_REUSEPORT, 1)?;
    bind(&fd, address)?;
    // SAFETY: `fd` is an open socket; no pointer is passed.
    if unsafe { libc::listen(fd.as_raw_fd(), BACKLOG) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(fd.into())
}

/// Opens a listener that shares its port with no other socket, before the cores start. While the
/// address is in use, retries for at most `patience`.
///
/// # Errors
/// As `bind(2)`.
pub fn take(address: SocketAddr, patience: Duration) -> io::Result<TcpListener> {
    let fd = retry(patience, || {
        let fd = socket(address)?;
        bind(&fd, address)?;
        // SAFETY: `fd` is an open socket; no pointer is passed.
        match unsafe { libc::listen(fd.as_raw_fd(), BACKLOG) } {
            0 => Ok(fd),
            // If two sockets were bound at the same time, only one may listen.
            _ => Err(io::Error::last_os_error()),
        }
    })?;
    Ok(fd.into())
}

/// How long to wait for an address that is in use. The kernel destroys the io_uring instances of a
/// process only after it has ended, and a pending accept keeps its listener open until then.
/// Measured: a few milliseconds.
pub const RELEASE: Duration = Duration::from_millis(2_000);

/// The same after a killed node: with a million connections the kernel needs many seconds to close
/// them, and closes the listeners last.
const RELEASE_OF_KILLED: Duration = Duration::from_secs(60);

/// Interval of the retries.
const RELEASE_TRY: Duration = Duration::from_millis(20);

/// Fails if another process listens on the address. All cores share a port through SO_REUSEPORT. A
/// second process of the same user could share it as well, and would silently get half of the
/// clients. So this first binds the address without SO_REUSEPORT. Blocks for at most [`RELEASE`];
/// if the last node on this data directory was killed, logs a warning and waits for up to
/// `RELEASE_OF_KILLED`.
///
/// # Errors
/// As `bind(2)`.
pub fn check_free(address: SocketAddr, after_kill: bool) -> io::Result<()> {
    let try_once = || bind(&socket(address)?, address);
    match retry(RELEASE, try_once) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse && after_kill => {
            tracing::warn!(
                target: "nacre::start",
                %address,
                timeout_s = RELEASE_OF_KILLED.as_secs(),
                "address is in use; the previous process was killed, so waiting for the kernel to \
                 close its connections"
            );
            retry(RELEASE_OF_KILLED, try_once)
        }
        done => done,
    }
}

fn retry<T>(patience: Duration, mut take: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut waited = Duration::ZERO;
    loop {
        match take() {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && waited < patience => {
                std::thread::sleep(RELEASE_TRY);
                waited += RELEASE_TRY;
            }
            done => return done,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::net::TcpStream;

    #[test]
    fn cores_share_a_port_and_strangers_are_kept_off() {
        for any in ["127.0.0.1:0", "[::1]:0"] {
            let first = open(any.parse().unwrap()).unwrap();
            let address = first.local_addr().unwrap();
            let second = open(address).unwrap();
            assert_eq!(second.local_addr().unwrap(), address);
            let error = check_free(address, false).unwrap_err();
            assert_eq!(error.raw_os_error(), Some(libc::EADDRINUSE));
            drop((first, second));
            check_free(address, false).unwrap();
        }
    }

    #[test]
    fn what_is_taken_is_nobody_elses() {
        let listener = take("127.0.0.1:0".parse().unwrap(), Duration::ZERO).unwrap();
        let address = listener.local_addr().unwrap();
        for error in [
            take(address, RELEASE_TRY).unwrap_err(),
            open(address).map(drop).unwrap_err(),
            check_free(address, false).unwrap_err(),
        ] {
            assert_eq!(error.raw_os_error(), Some(libc::EADDRINUSE));
        }
        drop(listener);
        drop(take(address, RELEASE).unwrap());
    }

    /// The side that closes first keeps the connection in TIME_WAIT. That must not prevent a
    /// restart.
    #[test]
    fn a_restart_finds_its_port() {
        let listener = open("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.local_addr().unwrap();
        let mut peer = TcpStream::connect(address).unwrap();
        drop(listener.accept().unwrap());
        assert_eq!(peer.read(&mut [0]).unwrap(), 0);
        drop((listener, peer));
        check_free(address, false).unwrap();
    }
}
