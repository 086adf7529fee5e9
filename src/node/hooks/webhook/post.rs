//! Sends one event: an HTTP POST on a connection of its own. Redirects are not followed.

use super::Secret;
use super::event::Event;
use http::Uri;
use nacre_auth::tls::{MaybeTlsStream, Trust};
use nacre_runtime::executor::{resolve_blocking, with_socket_deadline};
use nacre_runtime::panic;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// How long connecting, and each read and write, may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// Time for the TLS handshake, the request and the response together.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Bytes of an answer that are read. Only the first line matters; the rest is read so that the
/// receiver's write does not fail.
const ANSWER_BYTES_MAX: u64 = 64 * 1024;

/// The position of the code in a status line, `HTTP/1.1 200`, and where it ends.
const CODE: std::ops::Range<usize> = 9..12;

/// Where events are sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    host: String,
    port: u16,
    /// As the `Host` header has them.
    authority: String,
    path: String,
    /// The trusted authorities; `None` for plain HTTP.
    trust: Option<Trust>,
}

/// How a try ended.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    Taken,
    /// The receiver has a defect, or this event is too much for it.
    Failed(u16),
    /// The receiver does not want this event.
    Refused(u16),
    /// The receiver is not there, or overloaded.
    Down(String),
}

impl Address {
    /// Reads an address such as `https://hooks.example.com/nacos?token=1`. `trust` is called for the
    /// authorities that may vouch for the host, if it is asked over TLS.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(
        text: &str,
        trust: impl FnOnce() -> Result<Trust, String>,
    ) -> Result<Self, String> {
        const EXPECTED: &str = "allowed: an address such as https://host:port/path";
        let uri: Uri = text.parse().map_err(|error| format!("{error}; {EXPECTED}"))?;
        let (is_tls, port) = match uri.scheme_str() {
            Some("http") => (false, 80),
            Some("https") => (true, 443),
            _ => return Err(EXPECTED.to_owned()),
        };
        let authority = uri.authority().map(http::uri::Authority::as_str).unwrap_or_default();
        if authority.is_empty() || authority.contains('@') {
            return Err(format!("the host is missing or has user information; {EXPECTED}"));
        }
        let host = uri.host().unwrap_or_default();
        Ok(Self {
            host: host.trim_start_matches('[').trim_end_matches(']').to_owned(),
            port: uri.port_u16().unwrap_or(port),
            authority: authority.to_owned(),
            path: uri.path_and_query().map_or("/", http::uri::PathAndQuery::as_str).to_owned(),
            trust: is_tls.then(trust).transpose()?,
        })
    }

    /// The host and port, for logs. The path may have a token.
    pub fn shown(&self) -> &str {
        &self.authority
    }

    /// Sends an event. Blocks the thread for a few times [`PATIENCE`] at most.
    pub(super) fn post(&self, event: &Event, head: &str) -> Outcome {
        // A panic counts as a 500, so that an event that always causes one is dropped in the end.
        match panic::isolate("webhook", || self.exchange(event, head)).unwrap_or(Ok(500)) {
            Ok(200..=299) => Outcome::Taken,
            Ok(500) => Outcome::Failed(500),
            Ok(status @ (429 | 502..=504)) => Outcome::Down(format!("status {status}")),
            Ok(status) => Outcome::Refused(status),
            Err(error) => Outcome::Down(error.to_string()),
        }
    }

    fn exchange(&self, event: &Event, head: &str) -> io::Result<u16> {
        let stream = self.connect()?;
        let (watched, mut status) = (stream.try_clone()?.into(), None);
        let ended = with_socket_deadline(watched, EXCHANGE_TIMEOUT, || {
            let mut line = match &self.trust {
                Some(trust) => trust.line(&self.host, stream)?,
                None => MaybeTlsStream::Plain(stream),
            };
            let code = *status.insert(self.send(&mut line, event, head)?);
            // The rest of the response does not change the outcome.
            let _ = io::copy(&mut line.take(ANSWER_BYTES_MAX), &mut io::sink());
            Ok(code)
        });
        status.map_or(ended, Ok)
    }

    /// Sends the request and reads the status of the response.
    fn send(&self, line: &mut MaybeTlsStream, event: &Event, head: &str) -> io::Result<u16> {
        let Self { authority, path, .. } = self;
        let length = event.body.len();
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: {authority}\r\nUser-Agent: nacre\r\n{head}\
             Content-Length: {length}\r\nConnection: close\r\n\r\n"
        );
        line.write_all(head.as_bytes())?;
        line.write_all(event.body.as_bytes())?;
        line.flush()?;
        let mut answer = [0; 1_024];
        let mut filled = 0;
        while filled < CODE.end {
            match line.read(&mut answer[filled..])? {
                0 => return Err(io::Error::other("connection closed without a response")),
                count => filled += count,
            }
        }
        let status = std::str::from_utf8(&answer[CODE]).ok().and_then(|code| code.parse().ok());
        let is_http = answer.starts_with(b"HTTP/1.");
        let status = status.filter(|_| is_http);
        status.ok_or_else(|| io::Error::other("the response is not HTTP/1"))
    }

    /// Connects to the first address of the host that answers. The name is resolved each time.
    fn connect(&self) -> io::Result<TcpStream> {
        let mut last = io::Error::other("the host name has no address");
        for address in resolve_blocking(&self.host, self.port)? {
            match TcpStream::connect_timeout(&address, PATIENCE) {
                Ok(stream) => {
                    stream.set_read_timeout(Some(PATIENCE))?;
                    stream.set_write_timeout(Some(PATIENCE))?;
                    return Ok(stream);
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

/// The head lines of one try, each ended by CRLF.
pub(super) fn head(
    event: &Event,
    content_type: &str,
    at_s: u64,
    secret: Option<&Secret>,
) -> String {
    let id = &event.id;
    let mut head = format!(
        "Content-Type: {content_type}\r\nwebhook-id: {id}\r\nwebhook-timestamp: {at_s}\r\n"
    );
    if let Some(secret) = secret {
        let signature = secret.sign(id, at_s, &event.body);
        head.push_str(&format!("webhook-signature: {signature}\r\n"));
    }
    head
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unused() -> Result<Trust, String> {
        unreachable!("there is no TLS")
    }

    #[test]
    fn addresses() {
        let address = Address::parse("http://[::1]:81/a?token=1", unused).unwrap();
        assert_eq!((&*address.host, address.port, &*address.path), ("::1", 81, "/a?token=1"));
        assert_eq!((address.shown(), &address.trust), ("[::1]:81", &None));
        let address = Address::parse("http://hooks", unused).unwrap();
        assert_eq!((&*address.host, address.port, &*address.path), ("hooks", 80, "/"));
        for bad in ["", "hooks:80/a", "/a", "ftp://hooks/a", "http://u:p@hooks/", "http://a b/"] {
            assert!(Address::parse(bad, unused).is_err(), "{bad}");
        }
    }
}
