//! Listening sockets: one per address and core, sharing the port.

use super::error::EngineError;
use super::limits::{KERNEL_UNSENT_BYTES_MAX, LISTEN_BACKLOG};
use super::sys;
use std::io;
use std::mem::size_of;
use std::net::{Ipv6Addr, SocketAddr, SocketAddrV6};
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};

#[derive(Debug)]
pub(super) struct Listener {
    pub fd: OwnedFd,
    pub address: SocketAddr,
}

/// Binds a listener that shares its port with those of other cores. Clients are refused until
/// [`Listener::start_listening`]. Accepted sockets inherit the options set here.
pub(super) fn bind_listener(address: SocketAddr) -> Result<Listener, EngineError> {
    let failed = |what| move |source| EngineError::Listen { address, what, source };
    let fd = create_socket(address).map_err(failed("open a socket"))?;
    set_option(&fd, libc::SOL_SOCKET, libc::SO_REUSEPORT, 1).map_err(failed("share the port"))?;
    set_option(&fd, libc::IPPROTO_TCP, libc::TCP_NODELAY, 1).map_err(failed("set TCP_NODELAY"))?;
    // Linux before 3.12 and some sandboxes lack this option; it only saves kernel memory.
    let _ = set_option(&fd, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, KERNEL_UNSENT_BYTES_MAX);
    bind_socket(&fd, address).map_err(failed("bind"))?;
    let address = bound_address(&fd).map_err(failed("read the bound address"))?;
    Ok(Listener { fd, address })
}

impl Listener {
    pub fn start_listening(&self) -> Result<(), EngineError> {
        let address = self.address;
        self.set_backlog(LISTEN_BACKLOG).map_err(|source| EngineError::Listen {
            address,
            what: "listen",
            source,
        })
    }

    /// Connections that are already waiting stay in the backlog.
    pub fn set_backlog(&self, connections: u32) -> io::Result<()> {
        Ok(rustix::net::listen(&self.fd, connections.try_into().unwrap_or(i32::MAX))?)
    }

    /// The connections that wait to be accepted; 0 if the kernel does not report them.
    pub fn waiting_count(&self) -> u32 {
        // For a listener, `tcpi_unacked` is the length of its queue. It is the seventh word of
        // `struct tcp_info`, and the kernel fills any prefix of that.
        let mut info = [0_u32; 7];
        let mut length = size_of_val(&info) as libc::socklen_t;
        let (fd, buffer) = (self.fd.as_raw_fd(), info.as_mut_ptr().cast());

        // SAFETY: `info` has room for `length` bytes, and both live through the call.
        unsafe { libc::getsockopt(fd, libc::IPPROTO_TCP, libc::TCP_INFO, buffer, &raw mut length) };
        info[6]
    }
}

/// Fails if another process listens on the address already. The listeners of all cores share their
/// port (SO_REUSEPORT), so without this check a second process of the same user would silently take
/// half of the connections. Call once per process, before the first `bind_listener`.
pub fn check_address_unused(address: SocketAddr) -> Result<(), EngineError> {
    let failed = |what| move |source| EngineError::Listen { address, what, source };
    let fd = create_socket(address).map_err(failed("open a socket"))?;
    bind_socket(&fd, address).map_err(failed("bind"))
}

/// Creates a socket for listening. Sets IPV6_V6ONLY, so that `0.0.0.0` and `::` can both be bound.
pub fn create_socket(address: SocketAddr) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let kind = libc::SOCK_STREAM | libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK;
    // SAFETY: no pointer is passed; the result is checked by `owned_fd`.
    let fd = sys::owned_fd(unsafe { libc::socket(family, kind, 0) })?;
    set_option(&fd, libc::SOL_SOCKET, libc::SO_REUSEADDR, 1)?;
    if address.is_ipv6() {
        set_option(&fd, libc::IPPROTO_IPV6, libc::IPV6_V6ONLY, 1)?;
    }
    Ok(fd)
}

pub fn set_option(fd: impl AsFd, level: i32, option: i32, value: i32) -> io::Result<()> {
    let length = size_of::<i32>() as libc::socklen_t;
    // SAFETY: the option's value is an i32 that lives through the call, its length is given.
    let result = unsafe {
        libc::setsockopt(fd.as_fd().as_raw_fd(), level, option, (&raw const value).cast(), length)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Among listeners that share a port, gives this one the connections whose packets arrive on `cpu`.
/// The kernel distributes those of other CPUs by their hash. Needs Linux 6.2 to have that effect.
pub fn set_incoming_cpu(listener: impl AsFd, cpu: u16) -> io::Result<()> {
    set_option(listener, libc::SOL_SOCKET, libc::SO_INCOMING_CPU, cpu.into())
}

pub fn bind_socket(fd: &OwnedFd, address: SocketAddr) -> io::Result<()> {
    let fd: RawFd = fd.as_raw_fd();
    let result = match address {
        SocketAddr::V4(v4) => {
            let raw = libc::sockaddr_in {
                sin_family: libc::AF_INET as libc::sa_family_t,
                sin_port: v4.port().to_be(),
                sin_addr: libc::in_addr { s_addr: u32::from_ne_bytes(v4.ip().octets()) },
                sin_zero: [0; 8],
            };
            let length = size_of::<libc::sockaddr_in>() as libc::socklen_t;
            // SAFETY: `raw` is an initialised sockaddr_in of the length given.
            unsafe { libc::bind(fd, (&raw const raw).cast(), length) }
        }
        SocketAddr::V6(v6) => {
            let raw = libc::sockaddr_in6 {
                sin6_family: libc::AF_INET6 as libc::sa_family_t,
                sin6_port: v6.port().to_be(),
                sin6_flowinfo: v6.flowinfo(),
                sin6_addr: libc::in6_addr { s6_addr: v6.ip().octets() },
                sin6_scope_id: v6.scope_id(),
            };
            let length = size_of::<libc::sockaddr_in6>() as libc::socklen_t;
            // SAFETY: `raw` is an initialised sockaddr_in6 of the length given.
            unsafe { libc::bind(fd, (&raw const raw).cast(), length) }
        }
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn bound_address(fd: &OwnedFd) -> io::Result<SocketAddr> {
    let mut storage = zeroed_sockaddr();
    let mut length = size_of::<libc::sockaddr_storage>() as libc::socklen_t;
    // SAFETY: `storage` has room for `length` bytes and both live through the call.
    let result =
        unsafe { libc::getsockname(fd.as_raw_fd(), (&raw mut storage).cast(), &raw mut length) };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(decode_address(&storage))
}

pub(super) fn zeroed_sockaddr() -> libc::sockaddr_storage {
    // SAFETY: sockaddr_storage is plain data for which all zeros is a valid value.
    unsafe { std::mem::zeroed() }
}

/// Converts a kernel socket address. An unknown family, impossible with TCP, becomes `[::]:0`.
pub(super) fn decode_address(storage: &libc::sockaddr_storage) -> SocketAddr {
    match i32::from(storage.ss_family) {
        libc::AF_INET => {
            // SAFETY: the family is sockaddr_in, whose size and alignment the storage covers.
            let raw =
                unsafe { &*(storage as *const libc::sockaddr_storage).cast::<libc::sockaddr_in>() };
            SocketAddr::from((raw.sin_addr.s_addr.to_ne_bytes(), u16::from_be(raw.sin_port)))
        }
        libc::AF_INET6 => {
            // SAFETY: the family is sockaddr_in6, whose size and alignment the storage covers.
            let raw = unsafe {
                &*(storage as *const libc::sockaddr_storage).cast::<libc::sockaddr_in6>()
            };
            let ip = Ipv6Addr::from(raw.sin6_addr.s6_addr);
            let port = u16::from_be(raw.sin6_port);
            SocketAddr::V6(SocketAddrV6::new(ip, port, raw.sin6_flowinfo, raw.sin6_scope_id))
        }
        _ => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    }
}
