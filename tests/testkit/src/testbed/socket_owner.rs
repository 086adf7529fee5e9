//! Finds the process that opened a loopback connection. The source address cannot identify the
//! node, because it is always 127.0.0.1.

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
use std::fs;
use std::net::SocketAddrV4;

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const REQUEST_BYTES: u32 = 72;
/// Offset of `inet_diag_msg.idiag_inode` in a response.
const INODE_OFFSET: usize = 84;

/// The inode of the TCP socket with these addresses, or `None` if it is closed. Uses sock_diag(7),
/// because reading `/proc/net/tcp` is slow while other tests hold many sockets.
pub fn socket_inode(local: SocketAddrV4, remote: SocketAddrV4) -> Option<u32> {
    let mut request = Vec::new();
    request.extend(REQUEST_BYTES.to_ne_bytes());
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(NLM_F_REQUEST.to_ne_bytes());
    request.extend([0; 8]);
    // The request (`inet_diag_req_v2`), for sockets in any state.
    request.extend([libc::AF_INET as u8, libc::IPPROTO_TCP as u8, 0, 0]);
    request.extend([0xff; 4]);
    // The socket ID (`inet_diag_sockid`): any interface, no cookie.
    request.extend([local, remote].iter().flat_map(|address| address.port().to_be_bytes()));
    for address in [local, remote] {
        request.extend(address.ip().octets());
        request.extend([0; 12]);
    }
    request.extend([0; 4]);
    request.extend([0xff; 8]);

    let (family, protocol) = (AddressFamily::NETLINK, Some(netlink::SOCK_DIAG));
    let socket =
        rustix::net::socket_with(family, SocketType::DGRAM, SocketFlags::CLOEXEC, protocol)
            .expect("open a sock_diag socket");
    rustix::net::send(&socket, &request, SendFlags::empty()).expect("send a sock_diag request");
    let mut response = [0; 512];
    rustix::net::recv(&socket, &mut response, RecvFlags::empty()).expect("a sock_diag response");
    let inode = response[INODE_OFFSET..].first_chunk().copied().map(u32::from_ne_bytes);
    inode.filter(|_| response[4..6] == SOCK_DIAG_BY_FAMILY.to_ne_bytes())
}

pub fn owns_socket(pid: u32, inode: u32) -> bool {
    let name = format!("socket:[{inode}]");
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    files.filter_map(|file| fs::read_link(file.path()).ok()).any(|link| link.as_os_str() == &*name)
}
