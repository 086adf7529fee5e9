//! The PROXY protocol, versions 1 and 2: a header in which a TCP proxy names its client.
//!
//! Only trusted peers may send a header. Unless headers are optional, they must send one: a proxy
//! that forwarded a connection without a header would let its client forge one.

use crate::log_limit::LogLimit;
use ppp::{v1, v2};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};

/// Maximum size of a header. One of version 2 has 28 to 52 bytes, plus optional fields.
pub const HEADER_BYTES_MAX: usize = 2_048;

/// Maximum size of a version 1 header, as specified.
const TEXT_HEADER_BYTES_MAX: usize = 107;

const TEXT_SIGNATURE: &[u8] = b"PROXY ";

/// What the first bytes from a trusted proxy mean.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Header {
    /// More bytes are needed. There are fewer than [`HEADER_BYTES_MAX`] so far.
    Incomplete,
    /// The client's data follows after `length` bytes.
    Accepted { length: usize, client: SocketAddr },
    /// The connection must be closed. The reason has been counted and logged.
    Rejected,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Accepted,
    Missing,
    Malformed,
    Untrusted,
}

type TrustCheck = Box<dyn Fn(IpAddr) -> bool + Send + Sync>;

/// The PROXY protocol settings and counters of the gRPC or the HTTP ports, shared by all cores.
#[derive(Default)]
pub struct ProxyProtocol {
    /// `None` if the protocol is disabled.
    is_trusted: Option<TrustCheck>,
    is_optional: bool,
    counts: [AtomicU64; 4],
    log_limit: LogLimit,
}

impl fmt::Debug for ProxyProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProxyProtocol").field("counts", &self.counts).finish_non_exhaustive()
    }
}

impl ProxyProtocol {
    /// The metric label of each value of [`Self::counts`].
    pub const OUTCOMES: [&str; 4] = ["accepted", "missing", "malformed", "untrusted"];

    /// Enables the protocol for the peers that `is_trusted` accepts. If `is_optional`, they may
    /// also connect without a header.
    pub fn new(
        is_trusted: impl Fn(IpAddr) -> bool + Send + Sync + 'static,
        is_optional: bool,
    ) -> Self {
        Self { is_trusted: Some(Box::new(is_trusted)), is_optional, ..Self::default() }
    }

    /// Whether the first bytes from `peer` must be passed to [`Self::read_header`].
    pub fn trusts(&self, peer: IpAddr) -> bool {
        self.is_trusted.as_ref().is_some_and(|is_trusted| is_trusted(peer.to_canonical()))
    }

    pub fn counts(&self) -> [u64; 4] {
        self.counts.each_ref().map(|count| count.load(Ordering::Relaxed))
    }

    /// Interprets all bytes that the trusted `proxy` has sent so far.
    pub fn read_header(&self, proxy: SocketAddr, bytes: &[u8]) -> Header {
        let bytes = &bytes[..bytes.len().min(HEADER_BYTES_MAX)];
        match parse(bytes) {
            Ok(None) => Header::Incomplete,
            Ok(Some((length, source))) => {
                self.count(Outcome::Accepted);
                Header::Accepted { length, client: client_address(proxy, source) }
            }
            Err(Outcome::Missing) if self.is_optional => {
                self.count(Outcome::Missing);
                Header::Accepted { length: 0, client: proxy }
            }
            Err(outcome) => {
                self.report_rejection(proxy.ip(), outcome);
                Header::Rejected
            }
        }
    }

    /// Explains the failure of a connection whose first bytes are a header from an untrusted peer.
    /// Returns false if `bytes` are no header.
    pub fn report_untrusted_header(&self, peer: IpAddr, bytes: &[u8]) -> bool {
        let is_header = bytes.starts_with(TEXT_SIGNATURE) || bytes.starts_with(v2::PROTOCOL_PREFIX);
        if is_header {
            self.report_rejection(peer, Outcome::Untrusted);
        }
        is_header
    }

    fn count(&self, outcome: Outcome) {
        self.counts[outcome as usize].fetch_add(1, Ordering::Relaxed);
    }

    fn report_rejection(&self, peer: IpAddr, outcome: Outcome) {
        self.count(outcome);
        if !self.log_limit.allows() {
            return;
        }

        let reason = match outcome {
            Outcome::Missing => {
                "the peer is in nacre.proxy-protocol.trusted-proxies, but sent no PROXY header; \
                 if it sends one only for gRPC, move it to nacre.proxy-protocol.grpc.trusted-proxies"
            }
            Outcome::Untrusted => {
                "the peer sent a PROXY header, but is not in nacre.proxy-protocol.trusted-proxies"
            }
            Outcome::Accepted | Outcome::Malformed => "the PROXY header is malformed or too long",
        };
        tracing::warn!(target: "nacre::proxy", peer = %peer.to_canonical(), reason, "rejected a connection");
    }
}

/// The address to use for a connection. Health checks have no `source`. A loopback source is local
/// only to the proxy's host, and must not get the privileges of this host's loopback clients.
fn client_address(proxy: SocketAddr, source: Option<SocketAddr>) -> SocketAddr {
    let is_loopback = |address: &SocketAddr| address.ip().to_canonical().is_loopback();
    source.filter(|source| is_loopback(&proxy) || !is_loopback(source)).unwrap_or(proxy)
}

/// The length of a header, and the source address that it names.
type ParsedHeader = (usize, Option<SocketAddr>);

/// Returns `None` if the header is incomplete.
fn parse(bytes: &[u8]) -> Result<Option<ParsedHeader>, Outcome> {
    if TEXT_SIGNATURE.starts_with(bytes) || bytes.starts_with(TEXT_SIGNATURE) {
        return parse_text(bytes);
    }

    let header = match v2::Header::try_from(bytes) {
        Ok(header) => header,
        Err(v2::ParseError::Prefix) => return Err(Outcome::Missing),
        Err(v2::ParseError::Incomplete(..) | v2::ParseError::Partial(..))
            if bytes.len() < HEADER_BYTES_MAX =>
        {
            return Ok(None);
        }
        Err(_) => return Err(Outcome::Malformed),
    };
    let source = match header.addresses {
        _ if header.command == v2::Command::Local => None,
        v2::Addresses::IPv4(it) => Some((it.source_address, it.source_port).into()),
        v2::Addresses::IPv6(it) => Some((it.source_address, it.source_port).into()),
        v2::Addresses::Unspecified | v2::Addresses::Unix(_) => None,
    };
    Ok(Some((header.len(), source)))
}

fn parse_text(bytes: &[u8]) -> Result<Option<ParsedHeader>, Outcome> {
    // The parser takes some prefixes of a valid header for errors, so it gets only whole lines.
    let Some(end) = memchr::memchr(b'\n', bytes) else {
        return if bytes.len() < TEXT_HEADER_BYTES_MAX {
            Ok(None)
        } else {
            Err(Outcome::Malformed)
        };
    };

    let header = v1::Header::try_from(&bytes[..=end]).or(Err(Outcome::Malformed))?;
    let source = match header.addresses {
        v1::Addresses::Tcp4(it) => Some((it.source_address, it.source_port).into()),
        v1::Addresses::Tcp6(it) => Some((it.source_address, it.source_port).into()),
        v1::Addresses::Unknown => None,
    };
    Ok(Some((end + 1, source)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: &str = "192.0.2.1:4000";

    fn read(bytes: &[u8]) -> Header {
        ProxyProtocol::new(|_| true, false).read_header(PROXY.parse().unwrap(), bytes)
    }

    fn binary(command: u8, family: u8, body: &[u8]) -> Vec<u8> {
        [v2::PROTOCOL_PREFIX, &[command, family], &(body.len() as u16).to_be_bytes(), body].concat()
    }

    fn valid_headers() -> Vec<(Vec<u8>, &'static str)> {
        let ipv4 = [198, 51, 100, 7, 192, 0, 2, 9, 0, 80, 0x22, 0x90];
        let with_field = [&ipv4[..], &[0xea, 0, 3, 1, 2, 3]].concat();
        let ipv6 = [&[0x20, 1, 0xd, 0xb8][..], &[0; 11], &[7], &[1; 16], &[0, 80, 0, 81]].concat();
        vec![
            (b"PROXY TCP4 198.51.100.7 192.0.2.9 80 8848\r\n".to_vec(), "198.51.100.7:80"),
            (b"PROXY TCP6 2001:db8::7 2001:db8::9 80 8848\r\n".to_vec(), "[2001:db8::7]:80"),
            (b"PROXY UNKNOWN\r\n".to_vec(), PROXY),
            (b"PROXY TCP4 127.0.0.1 127.0.0.1 80 8848\r\n".to_vec(), PROXY),
            (b"PROXY TCP6 ::ffff:127.0.0.1 ::1 80 8848\r\n".to_vec(), PROXY),
            (binary(0x21, 0x11, &ipv4), "198.51.100.7:80"),
            (binary(0x21, 0x11, &with_field), "198.51.100.7:80"),
            (binary(0x21, 0x21, &ipv6), "[2001:db8::7]:80"),
            (binary(0x20, 0x11, &ipv4), PROXY),
            (binary(0x20, 0x00, &[]), PROXY),
        ]
    }

    #[test]
    fn header_is_incomplete_until_its_last_byte() {
        for (header, client) in valid_headers() {
            for length in 0..header.len() {
                assert_eq!(read(&header[..length]), Header::Incomplete, "{client} {length}");
            }

            let accepted =
                Header::Accepted { length: header.len(), client: client.parse().unwrap() };
            assert_eq!(read(&header), accepted);
            assert_eq!(read(&[&header, &[0xff; 5_000][..]].concat()), accepted);
        }
    }

    #[test]
    fn malformed_and_long_headers_are_rejected() {
        for header in [
            b"PROXY TCP4 nonsense 192.0.2.9 80 8848\r\n".to_vec(),
            b"PROXY TCP4 198.51.100.7 192.0.2.9 80 8848\n".to_vec(),
            [b"PROXY ", &[b'x'; TEXT_HEADER_BYTES_MAX][..]].concat(),
            binary(0x31, 0x11, &[0; 12]),
            binary(0x21, 0x11, &[0; 4]),
            binary(0x21, 0x11, &[0; HEADER_BYTES_MAX]),
        ] {
            let protocol = ProxyProtocol::new(|_| true, true);
            assert_eq!(protocol.read_header(PROXY.parse().unwrap(), &header), Header::Rejected);
            assert_eq!(protocol.counts(), [0, 0, 1, 0]);
        }
    }

    #[test]
    fn missing_header_is_accepted_only_if_optional() {
        let client = PROXY.parse().unwrap();
        for bytes in [&b"PRI * HTTP/2.0"[..], b"POST /", b"G", &[22, 3, 1]] {
            assert_eq!(read(bytes), Header::Rejected);
            let header = ProxyProtocol::new(|_| true, true).read_header(client, bytes);
            assert_eq!(header, Header::Accepted { length: 0, client });
        }
    }

    #[test]
    fn fuzz_proxy_headers() {
        let corpus = valid_headers().into_iter().map(|(header, _)| header).collect();
        nacre_mutator::fuzz(corpus, &["\r", "\n", " ", "TCP6", "\0"], |bytes| match read(bytes) {
            Header::Accepted { length, .. } => assert!(length <= bytes.len()),
            Header::Incomplete => assert!(bytes.len() < HEADER_BYTES_MAX),
            Header::Rejected => {}
        });
    }
}
