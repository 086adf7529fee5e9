//! Detects that a server has exited, even if it restarts before the next request: an idle
//! connection breaks when the peer process ends.

use crate::resolver::PinnedResolver;
use std::io;
use std::net::TcpStream;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Age at which a connection is replaced. Servers close one that is idle for 10 s or longer.
const CONNECTION_AGE_MAX_MS: u64 = 4_000;

/// An idle TCP connection to one server, used to detect restarts.
pub struct LivenessProbe {
    resolver: PinnedResolver,
    stream: Option<TcpStream>,
    opened_ms: u64,
}

impl LivenessProbe {
    pub fn new(resolver: PinnedResolver) -> Self {
        Self { resolver, stream: None, opened_ms: 0 }
    }

    /// Whether the server has been up continuously since the last call. The first only connects.
    pub fn stayed_up(&mut self, now_ms: u64) -> bool {
        let is_first = self.stream.is_none() && self.opened_ms == 0;
        let is_old = now_ms >= self.opened_ms + CONNECTION_AGE_MAX_MS;
        // Open the next connection before the last check of this one, so no restart is missed.
        let next = match self.stream.is_none() || is_old {
            true => Some(self.connect()),
            false => None,
        };
        let has_stayed = is_first || self.stream.as_ref().is_some_and(is_open);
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

fn is_open(stream: &TcpStream) -> bool {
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
        // The connection close is observed with a short delay.
        while alive.stayed_up(200) {
            std::thread::yield_now();
        }
        assert!(!alive.stayed_up(300), "the new connection is made now");
        assert!(alive.stayed_up(400), "and from then on all is well");
        assert!(
            alive.stayed_up(400 + CONNECTION_AGE_MAX_MS),
            "a new connection replaces an old one"
        );
    }
}
