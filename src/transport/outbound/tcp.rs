//! TCP connections for the clients that run on tokio.

use nacre_runtime::executor::{FALLBACK_DELAY, connect_any};
use std::io;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::sleep;

/// Connects to the first address of `host` that responds. tokio's own `connect` tries them one by
/// one, so an address that drops packets would use up the caller's timeout.
pub async fn connect_tokio(host: &str, port: u16) -> io::Result<TcpStream> {
    let addresses = lookup_host((host, port)).await?.collect();
    connect_any(addresses, TcpStream::connect, || sleep(FALLBACK_DELAY)).await
}
