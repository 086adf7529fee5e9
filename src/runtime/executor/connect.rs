//! Outgoing TCP connections, and time limits for what is done with them.

use super::{Pollable, sleep};
use futures_lite::future;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect as start, ipproto, socket_with};
use std::future::Future;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Connects without blocking the thread.
///
/// # Errors
/// As `connect(2)`; the user's limit of watched descriptors.
pub async fn connect(to: SocketAddr) -> io::Result<Pollable<TcpStream>> {
    let family = if to.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    let socket = socket_with(family, SocketType::STREAM, flags, Some(ipproto::TCP))?;
    let is_connected = match start(&socket, &to) {
        Ok(()) => true,
        Err(Errno::INPROGRESS) => false,
        Err(error) => return Err(error.into()),
    };
    let stream = Pollable::new(TcpStream::from(socket))?;
    if !is_connected {
        stream.writable().await?;
        if let Some(error) = stream.get_ref().take_error()? {
            return Err(error);
        }
    }
    Ok(stream)
}

/// The result of `work`, or `None` if `limit` passes first.
pub async fn with_timeout<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let over = async {
        sleep(limit).await;
        None
    };
    future::or(async { Some(work.await) }, over).await
}
