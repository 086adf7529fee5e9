//! Reserves a node's TCP addresses, and opens its listeners other than those of the socket engine.
//!
//! The cores share each port through SO_REUSEPORT, which would also let a second process of the
//! same user join and receive half of the clients. A [`PortReservation`] prevents that. All
//! listeners have SO_REUSEADDR, so that connections in TIME_WAIT do not block a restart.

use nacre_runtime::engine::listen::{bind_socket, create_socket, set_option};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::time::Duration;

/// The accept backlog of one core. The kernel limits it to `net.core.somaxconn`.
const BACKLOG: i32 = 1_024;

const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Opens a listener on a reserved address. Call it once for each core that accepts.
pub fn open_listener(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = bind_shared(address)?;
    rustix::net::listen(&listener, BACKLOG)?;
    Ok(listener.into())
}

fn bind_shared(address: SocketAddr) -> io::Result<OwnedFd> {
    let shared = create_socket(address)?;
    set_option(&shared, libc::SOL_SOCKET, libc::SO_REUSEPORT, 1)?;
    bind_socket(&shared, address)?;
    Ok(shared)
}

/// An exclusive claim on an address in this network namespace, even while nothing listens on it.
///
/// A reservation is a bound socket with SO_REUSEPORT and without SO_REUSEADDR. It receives no
/// connections. The node's listeners can share its port, but a socket without SO_REUSEPORT cannot.
#[derive(Debug)]
pub struct PortReservation {
    _socket: OwnedFd,
}

impl PortReservation {
    /// Reserves an address. While it is in use, retries for at most `timeout`.
    pub fn acquire(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let mut waited = Duration::ZERO;
        loop {
            match Self::try_acquire(address) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && waited < timeout => {
                    std::thread::sleep(RETRY_INTERVAL);
                    waited += RETRY_INTERVAL;
                }
                result => return result,
            }
        }
    }

    /// Tries once to reserve `address`. The temporary socket `exclusive` can listen only if there
    /// is no other listener or reservation. It stays open until the reservation takes effect, so a
    /// competing process always conflicts with one of the two.
    fn try_acquire(address: SocketAddr) -> io::Result<Self> {
        let reserved = bind_shared(address)?;
        let exclusive = create_socket(address)?;
        // A minimum TTL of 255 drops connection attempts, so that no client mistakes this temporary
        // listener for a ready node. Errors are ignored, because sandboxes may lack the option.
        let _ = match address {
            SocketAddr::V4(_) => set_option(&exclusive, libc::IPPROTO_IP, libc::IP_MINTTL, 255),
            SocketAddr::V6(_) => {
                set_option(&exclusive, libc::IPPROTO_IPV6, libc::IPV6_MINHOPCOUNT, 255)
            }
        };
        bind_socket(&exclusive, address)?;
        rustix::net::listen(&exclusive, 0)?;
        set_option(&reserved, libc::SOL_SOCKET, libc::SO_REUSEADDR, 0)?;
        Ok(Self { _socket: reserved })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::net::TcpStream;
    use std::sync::Barrier;

    fn reserve_address(address: SocketAddr) -> io::Result<PortReservation> {
        PortReservation::acquire(address, RETRY_INTERVAL * 5)
    }

    /// A free address, and a socket that keeps the kernel from assigning its port to another test.
    fn free_address(ip: &str) -> (SocketAddr, TcpListener) {
        let holder = TcpListener::from(bind_shared(format!("{ip}:0").parse().unwrap()).unwrap());
        (holder.local_addr().unwrap(), holder)
    }

    #[test]
    fn reservation_allows_own_listeners_and_blocks_other_nodes() {
        let ipv6 = nacre_prerequisites::has_ipv6().then_some("[::1]");
        for ip in std::iter::once("127.0.0.1").chain(ipv6) {
            let (address, _holder) = free_address(ip);
            let reservation = reserve_address(address).unwrap();
            assert_eq!(reserve_address(address).unwrap_err().kind(), io::ErrorKind::AddrInUse);
            assert!(TcpStream::connect(address).is_err());
            let cores = [open_listener(address).unwrap(), open_listener(address).unwrap()];
            drop(reservation);
            assert_eq!(reserve_address(address).unwrap_err().kind(), io::ErrorKind::AddrInUse);
            drop(cores);
            reserve_address(address).unwrap();
        }
    }

    #[test]
    fn exactly_one_concurrent_reservation_succeeds() {
        for _ in 0..10 {
            let ((address, _holder), barrier) = (free_address("127.0.0.1"), Barrier::new(4));
            let compete = || {
                barrier.wait();
                reserve_address(address).ok()
            };
            let results = std::thread::scope(|scope| {
                [(); 4].map(|()| scope.spawn(compete)).map(|thread| thread.join().unwrap())
            });
            assert_eq!(results.iter().flatten().count(), 1);
        }
    }

    #[test]
    fn connections_in_time_wait_do_not_block_a_restart() {
        let (address, _holder) = free_address("127.0.0.1");
        let node = (reserve_address(address).unwrap(), open_listener(address).unwrap());
        let mut peer = TcpStream::connect(address).unwrap();
        node.1.set_nonblocking(false).unwrap();
        // The side that closes first keeps the connection in TIME_WAIT.
        drop(node.1.accept().unwrap());
        assert_eq!(peer.read(&mut [0]).unwrap(), 0);
        drop((node, peer));
        let _restarted = (reserve_address(address).unwrap(), open_listener(address).unwrap());
    }
}
