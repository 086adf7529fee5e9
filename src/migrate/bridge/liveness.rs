//! Detects that a server has exited, even if it restarts before the next request: an idle
//! connection breaks when the peer process ends.

use crate::resolver::PinnedResolver;
use nacre_runtime::clock::Epoch;
use std::io;
use std::net::TcpStream;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Age at which a connection is replaced. Servers close one that is idle for 10 s or longer.
const CONNECTION_AGE_MAX_MS: u64 = 4_000;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs a [`LivenessProbe`] on its own thread. Otherwise a slow sync round would leave the probe's
/// connection idle until the server closes it, which looks like a restart.
pub struct LivenessMonitor(SyncSender<SyncSender<bool>>);

impl LivenessMonitor {
    /// Starts the thread, which ends when the monitor is dropped.
    pub fn start(resolver: PinnedResolver, clock: Epoch) -> Self {
        let (sender, queries) = sync_channel::<SyncSender<bool>>(1);
        let monitor = move || {
            let (mut probe, mut has_stayed) = (LivenessProbe::new(resolver), true);
            loop {
                let query = match queries.recv_timeout(CHECK_INTERVAL) {
                    Err(RecvTimeoutError::Disconnected) => return,
                    query => query.ok(),
                };
                has_stayed &= probe.stayed_up(clock.elapsed_ms());
                if let Some(reply) = query {
                    let _ = reply.send(std::mem::replace(&mut has_stayed, true));
                }
            }
        };
        let thread = std::thread::Builder::new().name("liveness".to_owned()).spawn(monitor);
        thread.expect("failed to start a thread");
        Self(sender)
    }

    pub fn stayed_up(&self) -> bool {
        let (reply, result) = sync_channel(1);
        self.0.send(reply).is_ok() && result.recv() == Ok(true)
    }
}

struct LivenessProbe {
    resolver: PinnedResolver,
    stream: Option<TcpStream>,
    opened_ms: u64,
}

impl LivenessProbe {
    fn new(resolver: PinnedResolver) -> Self {
        Self { resolver, stream: None, opened_ms: 0 }
    }

    /// Whether the server has stayed up since the previous call. The first call only connects.
    fn stayed_up(&mut self, now_ms: u64) -> bool {
        let is_first = self.stream.is_none() && self.opened_ms == 0;
        let is_old = now_ms >= self.opened_ms + CONNECTION_AGE_MAX_MS;
        // Open the next connection before the old one's last check, so that no restart is missed.
        let next = match self.stream.is_none() || is_old {
            true => Some(self.connect()),
            false => None,
        };
        let has_stayed = is_first || self.stream.as_ref().is_some_and(is_connection_open);
        if !has_stayed {
            self.stream = None;
        }
        if let Some(next) = next {
            self.stream = next.ok();
            self.opened_ms = now_ms.max(1);
        }
        has_stayed && self.stream.is_some()
    }

    fn connect(&self) -> io::Result<TcpStream> {
        let mut last = io::Error::other("the host name does not resolve to an address");
        for address in self.resolver.addresses()?.iter() {
            match TcpStream::connect_timeout(address, CONNECT_TIMEOUT) {
                Ok(stream) => {
                    stream.set_nonblocking(true)?;
                    return Ok(stream);
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

fn is_connection_open(stream: &TcpStream) -> bool {
    match stream.peek(&mut [0]) {
        Ok(read) => read > 0,
        Err(error) => error.kind() == io::ErrorKind::WouldBlock,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn restart_between_two_checks_is_detected() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let base = format!("http://{}/nacos", listener.local_addr().unwrap());
        let mut alive = LivenessProbe::new(PinnedResolver::new(&base));
        assert!(alive.stayed_up(0));
        let (first, _) = listener.accept().unwrap();
        assert!(alive.stayed_up(100));
        drop(first);
        // The probe sees the closed connection only after a short delay.
        while alive.stayed_up(200) {
            std::thread::yield_now();
        }
        assert!(!alive.stayed_up(300), "the new connection is made now");
        assert!(alive.stayed_up(400), "the new connection stays open");
        assert!(
            alive.stayed_up(400 + CONNECTION_AGE_MAX_MS),
            "a new connection replaces an old one"
        );
    }
}
