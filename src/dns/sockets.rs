//! The DNS sockets: a UDP and a TCP socket for each address on every core.

use super::{Dns, tcp, udp};
use nacre_runtime::executor::spawn;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, listen, socket_with, sockopt};
use std::cell::Cell;
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::rc::Rc;

const BACKLOG: i32 = 128;

/// One core's UDP receive buffer, for a few thousand queries. The kernel may allow less.
const RECEIVE_BUFFER_BYTES: usize = 4 << 20;

#[derive(Debug, thiserror::Error)]
#[error("failed to listen on {address} for DNS: {source}")]
pub struct ListenError {
    address: SocketAddr,
    source: io::Error,
}

#[derive(Debug, Default)]
pub struct Sockets {
    pub udp: Vec<UdpSocket>,
    pub tcp: Vec<TcpListener>,
}

impl Sockets {
    pub fn open(addresses: &[SocketAddr]) -> Result<Self, ListenError> {
        let mut sockets = Self::default();
        for address in addresses {
            let failed = |source| ListenError { address: *address, source };
            let udp = bind_socket(*address, SocketType::DGRAM, true).map_err(failed)?;
            // Best effort: with the smaller default buffer, long bursts lose some queries.
            let _ = sockopt::set_socket_recv_buffer_size(&udp, RECEIVE_BUFFER_BYTES);
            let tcp = bind_socket(*address, SocketType::STREAM, true).map_err(failed)?;
            listen(&tcp, BACKLOG).map_err(|error| failed(error.into()))?;
            sockets.udp.push(udp.into());
            sockets.tcp.push(tcp.into());
        }
        Ok(sockets)
    }
}

impl Sockets {
    /// Serves queries as long as the core runs. Call it on the core's executor.
    pub fn serve(self, dns: Rc<Dns>) {
        let open = Rc::new(Cell::new(0));
        for socket in self.udp {
            let dns = Rc::clone(&dns);
            spawn(async move { log_poll_error(udp::serve(dns, socket).await) }).detach();
        }
        for listener in self.tcp {
            let (dns, open) = (Rc::clone(&dns), Rc::clone(&open));
            spawn(async move { log_poll_error(tcp::serve(dns, listener, open).await) }).detach();
        }
    }
}

fn log_poll_error(result: io::Result<()>) {
    if let Err(error) = result {
        tracing::error!(target: "nacre::dns::sockets", %error, "failed to poll a DNS socket");
    }
}

/// Fails if another program has bound the UDP port, which our sockets might otherwise share with
/// it. Other nacre nodes are already excluded by the reservation of the TCP port.
pub fn check_udp_free(address: SocketAddr) -> io::Result<()> {
    bind_socket(address, SocketType::DGRAM, false).map(drop)
}

fn bind_socket(address: SocketAddr, kind: SocketType, is_shared: bool) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    let socket = socket_with(family, kind, flags, None)?;
    // Set SO_REUSEADDR only for TCP, because of TIME_WAIT; for UDP it would share the port.
    sockopt::set_socket_reuseaddr(&socket, kind == SocketType::STREAM)?;
    if is_shared {
        sockopt::set_socket_reuseport(&socket, true)?;
    }
    if address.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, true)?;
    }
    bind(&socket, &address).map_err(|error: Errno| error.into()).map(|()| socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_is_shared_by_cores_but_not_with_other_programs() {
        let ipv6 = nacre_prerequisites::has_ipv6().then_some("[::1]:0");
        for ip in std::iter::once("127.0.0.1:0").chain(ipv6) {
            let address = TcpListener::bind(ip).unwrap().local_addr().unwrap();
            let cores = [(); 2].map(|()| Sockets::open(&[address]).unwrap());
            assert_eq!(cores[0].udp[0].local_addr().unwrap(), address);
            assert!(check_udp_free(address).is_err());
            drop(cores);
            check_udp_free(address).unwrap();
            let held = UdpSocket::bind(address).unwrap();
            assert!(check_udp_free(address).is_err() && Sockets::open(&[address]).is_err(), "UDP");
            drop(held);
        }
    }
}
