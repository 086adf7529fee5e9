//! A minimal HTTP client: sends one GET and reads the response status.

use super::limits::{READ_CHUNK_BYTES, RESPONSE_BYTES_MAX};
use super::peer::{ProbeSocket, classify_error};
use nacre_shards::health::check::ProbeOutcome;
use nacre_shards::health::probe::HttpProbe;
use std::io::{self, Read};
use std::net::SocketAddr;

/// The position of the code in a status line: `HTTP/1.1 200 `.
const CODE_OFFSET: usize = 9;
/// Bytes needed to parse the status: up to the code and its delimiter.
const STATUS_PREFIX_BYTES: usize = CODE_OFFSET + 4;

fn encode_request(to: SocketAddr, get: &HttpProbe) -> Vec<u8> {
    let default_host = to.to_string();
    let host = get.host.as_deref().unwrap_or(&default_host);
    let HttpProbe { path, headers, .. } = get;
    format!(
        "GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: nacre-health-check\r\n\
         Accept: */*\r\nConnection: close\r\n{headers}\r\n"
    )
    .into_bytes()
}

/// Sends the request and reads the status. Also returns the number of bytes read.
pub(super) async fn fetch_status(
    peer: &ProbeSocket,
    to: SocketAddr,
    get: &HttpProbe,
) -> Result<(u16, usize), ProbeOutcome> {
    peer.write_all(&encode_request(to, get)).await.map_err(classify_error)?;
    let mut start = [0; STATUS_PREFIX_BYTES];
    let mut filled = 0;
    while filled < STATUS_PREFIX_BYTES {
        match read_when_ready(peer, &mut start[filled..]).await.map_err(classify_error)? {
            0 => return Err(ProbeOutcome::Failed),
            count => filled += count,
        }
        if !is_status_line_prefix(&start[..filled]) {
            return Err(ProbeOutcome::Failed);
        }
    }
    let digit = |at: usize| u16::from(start[at] - b'0');
    Ok((digit(CODE_OFFSET) * 100 + digit(CODE_OFFSET + 1) * 10 + digit(CODE_OFFSET + 2), filled))
}

fn is_status_line_prefix(start: &[u8]) -> bool {
    start.iter().enumerate().all(|(at, byte)| match at {
        0..=6 => *byte == b"HTTP/1."[at],
        7 | 9..=11 => byte.is_ascii_digit(),
        8 => *byte == b' ',
        _ => matches!(byte, b' ' | b'\r' | b'\n'),
    })
}

/// Reads the rest of the response, up to a limit, so that the peer's write does not fail.
pub(super) async fn drain_response(peer: &ProbeSocket, read_before: usize) {
    let mut chunk = [0; READ_CHUNK_BYTES];
    let mut total = read_before;
    while total < RESPONSE_BYTES_MAX {
        match read_when_ready(peer, &mut chunk).await {
            Ok(0) | Err(_) => return,
            Ok(count) => total += count,
        }
    }
}

pub(super) async fn read_when_ready(peer: &ProbeSocket, buffer: &mut [u8]) -> io::Result<usize> {
    peer.read_with(|mut socket| socket.read(buffer)).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::health::probe::Probe;

    #[test]
    fn encodes_get_request() {
        let Ok(Probe::Get(get)) = Probe::http("up?a=b", "X-A:1|Host:me") else { panic!() };
        let to = "10.0.0.1:80".parse().unwrap();
        let expected = "GET /up?a=b HTTP/1.1\r\nHost: me\r\nUser-Agent: nacre-health-check\r\n\
                        Accept: */*\r\nConnection: close\r\nX-A: 1\r\n\r\n";
        assert_eq!(encode_request(to, &get), expected.as_bytes());
    }

    #[test]
    fn only_http1_status_lines_are_valid_prefixes() {
        for good in ["HTTP/1.1 200 ", "HTTP/1.0 503\r", "HTTP/1.1 404\n", "HTTP/1.1 2", "H", ""] {
            assert!(is_status_line_prefix(good.as_bytes()), "{good}");
        }
        for bad in ["x", "HTTP/2", "HTTP/1.1  2", "HTTP/1.1 20x", "HTTP/1.1 2000", "SSH-2.0"] {
            assert!(!is_status_line_prefix(bad.as_bytes()), "{bad}");
        }
    }
}
