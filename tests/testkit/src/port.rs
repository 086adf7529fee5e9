//! A loopback port that a test opens and closes; no other process can take it meanwhile.

use rustix::fd::OwnedFd;
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use rustix::net::{bind, getsockname, listen, socket_with, sockopt};

use std::net::{SocketAddr, TcpListener};

/// A reserved port. While closed, a bound non-listening socket holds it and refuses connections.
pub struct Port {
    _reservation: OwnedFd,
    address: SocketAddr,
    listener: Option<TcpListener>,
}

impl Port {
    pub fn closed() -> Self {
        let reservation = reuseport_socket();
        bind(&reservation, &SocketAddr::from(([127, 0, 0, 1], 0))).expect("a free port");
        let address = getsockname(&reservation).expect("its address");
        let address = SocketAddr::try_from(address).expect("an address of IPv4");
        Self { _reservation: reservation, address, listener: None }
    }

    pub fn open() -> Self {
        let mut port = Self::closed();
        port.set_open(true);
        port
    }

    pub fn number(&self) -> u16 {
        self.address.port()
    }

    /// A clone of the listener, if the port is open. The port stays open while the clone exists.
    pub fn listener(&self) -> Option<TcpListener> {
        self.listener.as_ref().map(|listener| listener.try_clone().expect("a descriptor"))
    }

    pub fn set_open(&mut self, open: bool) {
        self.listener = open.then(|| {
            let listener = reuseport_socket();
            bind(&listener, &self.address).expect("the port is ours");
            listen(&listener, 1_024).expect("listen");
            TcpListener::from(listener)
        });
    }
}

fn reuseport_socket() -> OwnedFd {
    // CLOEXEC, or a server spawned by another test would inherit the socket and keep it open.
    let (family, kind) = (AddressFamily::INET, SocketType::STREAM);
    let socket = socket_with(family, kind, SocketFlags::CLOEXEC, None).expect("a socket");
    sockopt::set_socket_reuseaddr(&socket, true).expect("share the address");
    sockopt::set_socket_reuseport(&socket, true).expect("share the port");
    socket
}
