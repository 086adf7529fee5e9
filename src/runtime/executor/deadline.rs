//! Name resolution with a deadline, which the system resolver lacks.

use super::with_timeout;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::sync_channel;
use std::thread::Builder;
use std::time::Duration;

/// Long enough for the system resolver to fail over from two unreachable name servers.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum concurrent lookups per process. A lookup that has timed out still occupies its thread.
const LOOKUPS_MAX: usize = 128;

static LOOKUPS: AtomicUsize = AtomicUsize::new(0);

/// Resolves a name on its own thread, so that a slow name server delays nothing else. Fails if the
/// name is unknown, the lookup times out, or too many lookups are in progress.
pub async fn resolve(name: impl ToSocketAddrs + Send + 'static) -> io::Result<Vec<SocketAddr>> {
    // The lookup never yields, so it needs no scheduler: it is run exactly once, below.
    let (lookup, task) = async_task::spawn(async move { lookup_addresses(&name) }, |_| {});
    spawn_lookup(move || _ = lookup.run())?;
    with_timeout(RESOLVE_TIMEOUT, task).await.unwrap_or_else(|| Err(lookup_timed_out()))
}

/// Like [`resolve`], for threads without an executor.
pub fn resolve_blocking(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let (name, (sender, result)) = ((host.to_owned(), port), sync_channel(1));
    spawn_lookup(move || _ = sender.send(lookup_addresses(&name)))?;
    result.recv_timeout(RESOLVE_TIMEOUT).unwrap_or_else(|_| Err(lookup_timed_out()))
}

fn lookup_addresses(name: &impl ToSocketAddrs) -> io::Result<Vec<SocketAddr>> {
    name.to_socket_addrs().map(Vec::from_iter)
}

fn lookup_timed_out() -> io::Error {
    io::Error::new(ErrorKind::TimedOut, "name resolution timed out")
}

fn spawn_lookup(lookup: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let spawned = match LOOKUPS.fetch_add(1, Relaxed) < LOOKUPS_MAX {
        true => Builder::new().name("resolver".to_owned()).spawn(move || {
            lookup();
            LOOKUPS.fetch_sub(1, Relaxed);
        }),
        false => Err(io::Error::other("too many name lookups are in progress")),
    };
    spawned.map(drop).inspect_err(|_| _ = LOOKUPS.fetch_sub(1, Relaxed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn async_and_blocking_resolvers_find_localhost() {
        let resolved = crate::executor::run(resolve(("localhost", 80))).unwrap().unwrap();
        assert!(resolved[0].ip().is_loopback());
        assert!(resolve_blocking("localhost", 80).unwrap()[0].ip().is_loopback());
    }
}
