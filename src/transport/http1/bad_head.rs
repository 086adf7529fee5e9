//! Error messages for requests whose head cannot be parsed. hyper responds with a bare status; this
//! module adds a body that explains what is wrong, and where.
//!
//! To find the cause, the input is parsed again: bytes that hyper did not consume are still in its
//! buffer. A consumed head with an invalid target is read from the core's receive buffer, if no
//! other connection has overwritten it.

use crate::http1::limits::{HEAD_BYTES_MAX, LINGER_BYTES_MAX};
use crate::http1::stream::Stream;
use crate::http1::watch::{ConnectionState, Liveness};
use hyper::rt::Write;
use hyper::server::conn::http1::Parts;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

/// Maximum number of characters of a name that are echoed to the client.
const ECHO_CHARS_MAX: usize = 64;

const HEAD_END: &[u8] = b"\r\n\r\n";

const NO_HTTP_2: &str = "this port serves HTTP/1.1, not HTTP/2";

/// Sends the error text and waits until the client has read it. Returns `None` if a response is
/// already being sent or the client has disconnected.
pub(super) fn send_error<S>(
    parts: Parts<Stream, S>,
    error: &hyper::Error,
) -> Option<Pin<Box<dyn Future<Output = ()>>>> {
    let Parts { io: mut stream, read_buf: unread, .. } = parts;
    let (head, text) = match stream.take_withheld_response() {
        Some(head) => {
            let text = error_text(&head, &stream.state().last_received_bytes(), &unread, error);
            (head, text)
        }
        None if error.is_parse_version_h2() => {
            (b"HTTP/1.1 400 Bad Request\r\nconnection: close".to_vec(), NO_HTTP_2.to_owned())
        }
        None => return None,
    };
    Some(Box::pin(write_and_drain(stream, attach_error_body(&head, &text))))
}

fn attach_error_body(head: &[u8], text: &str) -> Vec<u8> {
    let mut response = Vec::with_capacity(head.len() + text.len() + 128);
    let is_kept = |line: &&[u8]| !line.is_empty() && !line.starts_with(b"content-length:");
    for line in head_lines(head).filter(is_kept) {
        response.extend_from_slice(line);
        response.extend_from_slice(b"\r\n");
    }
    let length = text.len();
    let more = format!(
        "content-type: text/plain;charset=UTF-8\r\nx-content-type-options: nosniff\r\n\
         content-length: {length}\r\n\r\n{text}"
    );
    response.extend_from_slice(more.as_bytes());
    response
}

async fn write_and_drain(mut stream: Stream, response: Vec<u8>) {
    let state = Rc::clone(stream.state());
    state.on_rejection();
    let mut left = &response[..];
    while !left.is_empty() {
        match with_deadline(&state, |cx| Pin::new(&mut stream).poll_write(cx, left)).await {
            Ok(count @ 1..) => left = &left[count..],
            _ => return,
        }
    }
    let mut discarded = 0;
    if with_deadline(&state, |cx| Pin::new(&mut stream).poll_shutdown(cx)).await.is_ok() {
        // Closing a socket with unread input sends a reset, and the client may lose the response.
        while discarded < LINGER_BYTES_MAX {
            match with_deadline(&state, |_| stream.poll_discard_input()).await {
                Ok(count @ 1..) => discarded += count,
                _ => return,
            }
        }
    }
}

async fn with_deadline<T>(
    state: &ConnectionState,
    mut poll: impl FnMut(&mut Context<'_>) -> Poll<io::Result<T>>,
) -> io::Result<T> {
    poll_fn(|cx| {
        let liveness = state.poll_liveness(cx.waker());
        match poll(cx) {
            Poll::Pending if liveness != Liveness::Open => {
                Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
            }
            polled => polled,
        }
    })
    .await
}

/// Builds the error text for a rejected request head. `unread` is a suffix of `received`, unless
/// another connection has since overwritten the shared buffer.
fn error_text(response: &[u8], received: &[u8], unread: &[u8], error: &hyper::Error) -> String {
    match response.get("HTTP/1.1 ".len()..).and_then(|rest| rest.first_chunk()) {
        Some(b"414") => {
            "the request URI is too long; send the parameters as a form in the body".to_owned()
        }
        Some(b"431") => {
            format!("the request headers exceed {HEAD_BYTES_MAX} bytes or 100 lines")
        }
        _ => {
            let consumed = received.len().checked_sub(unread.len()).map(|end| &received[..end]);
            let consumed = consumed
                .and_then(|consumed| last_request_head(consumed).and_then(diagnose_parsed_head));
            consumed.or_else(|| diagnose_unparsable_head(unread)).unwrap_or_else(|| {
                format!(
                    "malformed request: {error}; in a URI, all characters except letters, digits \
                     and -._~ must be percent-encoded"
                )
            })
        }
    }
}

/// Returns the last request head in the bytes that hyper consumed, without its final empty line.
fn last_request_head(consumed: &[u8]) -> Option<&[u8]> {
    let head = consumed.strip_suffix(HEAD_END)?;
    let before = head.windows(HEAD_END.len()).rposition(|window| window == HEAD_END);
    Some(before.map_or(head, |at| &head[at + HEAD_END.len()..]))
}

/// Explains why hyper rejected a request head after parsing it: an invalid target or body length.
fn diagnose_parsed_head(head: &[u8]) -> Option<String> {
    let mut lines = head_lines(head);
    let (_, target, version) = split_request_line(lines.next()?)?;
    if let Some(reason) = find_illegal_target_char(target) {
        return Some(reason);
    }
    let (mut length, mut invalid_header) = (None, None);
    for (name, value) in lines.filter_map(split_header) {
        let value = value.trim_ascii();
        if name.eq_ignore_ascii_case(b"content-length") {
            let is_number = !value.is_empty() && value.iter().all(u8::is_ascii_digit);
            let number =
                std::str::from_utf8(value).ok().and_then(|value| value.parse::<u64>().ok());
            let is_conflicting = length.is_some() && length != number;
            length = number.filter(|_| is_number);
            invalid_header =
                invalid_header.or((length.is_none() || is_conflicting).then_some("content-length"));
        } else if name.eq_ignore_ascii_case(b"transfer-encoding") {
            let is_chunked = value.to_ascii_lowercase().ends_with(b"chunked");
            invalid_header = (version == b"1.0" || !is_chunked)
                .then_some("transfer-encoding")
                .or(invalid_header);
        }
    }
    invalid_header
        .map(|name| format!("invalid header '{name}': cannot determine the length of the body"))
}

fn diagnose_unparsable_head(head: &[u8]) -> Option<String> {
    const TLS_HANDSHAKE: u8 = 0x16;
    let mut lines = head_lines(head);
    let first = lines.next()?;
    if first.first() == Some(&TLS_HANDSHAKE) {
        return Some("this port serves HTTP without TLS".to_owned());
    }
    let Some((method, target, version)) = split_request_line(first) else {
        return Some("malformed request line: expected METHOD /path HTTP/1.1".to_owned());
    };
    if method.is_empty() || !method.iter().all(|byte| is_token(*byte)) {
        return Some("invalid request method".to_owned());
    }
    if target.is_empty() {
        return Some("the request line has no URI".to_owned());
    }
    if let Some(reason) = find_illegal_target_char(target) {
        return Some(reason);
    }
    if !matches!(version, b"1.0" | b"1.1") {
        return Some(format!("this port serves HTTP/1.1, not HTTP/{}", quote_name(version)));
    }
    lines.take_while(|line| !line.is_empty()).find_map(|line| match split_header(line) {
        _ if line.starts_with(b" ") || line.starts_with(b"\t") => {
            Some("folded header lines are not supported".to_owned())
        }
        None => Some(format!("header line {} has no colon", quote_name(line))),
        Some((name, _)) if name.is_empty() || !name.iter().all(|byte| is_token(*byte)) => {
            Some(format!("invalid header name {}", quote_name(name)))
        }
        Some((name, value)) => {
            let is_control = |byte: &u8| byte.is_ascii_control() && *byte != b'\t';
            let is_wrong = value.iter().any(is_control);
            is_wrong.then(|| format!("header {} has a control character", quote_name(name)))
        }
    })
}

fn head_lines(head: &[u8]) -> impl Iterator<Item = &[u8]> {
    head.split(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line))
}

/// Splits a request line into method, target (even with unescaped spaces) and version.
fn split_request_line(line: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    const VERSION: &[u8] = b" HTTP/";
    let space = line.iter().position(|byte| *byte == b' ')?;
    let version = line.windows(VERSION.len()).rposition(|window| window == VERSION)?;
    let target = line.get(space + 1..version).unwrap_or_default();
    Some((&line[..space], target, &line[version + VERSION.len()..]))
}

fn split_header(line: &[u8]) -> Option<(&[u8], &[u8])> {
    let colon = line.iter().position(|byte| *byte == b':')?;
    Some((&line[..colon], &line[colon + 1..]))
}

fn find_illegal_target_char(target: &[u8]) -> Option<String> {
    // The fragment is not meant for the server and is not checked.
    let target = target.split(|byte| *byte == b'#').next()?;
    let query = target.iter().position(|byte| *byte == b'?').unwrap_or(target.len());
    let valid = std::str::from_utf8(target).map_or_else(|error| error.valid_up_to(), str::len);
    let is_wrong = |(at, byte): (usize, &u8)| match byte {
        ..=b' ' | 0x7F | b'<' | b'>' => true,
        b'"' => at > query,
        b'`' => at < query,
        _ => at == valid,
    };
    let at = target.iter().enumerate().position(is_wrong)?;
    let location = match target[..at].iter().rposition(|byte| matches!(byte, b'?' | b'&')) {
        Some(before) if at > query => {
            let name = target[before + 1..at].split(|byte| *byte == b'=').next();
            format!("query parameter {}", quote_name(name.unwrap_or_default()))
        }
        _ => "the URI path".to_owned(),
    };
    let byte = target[at];
    Some(match byte {
        b'!'..=b'~' => {
            let character = char::from(byte);
            format!(
                "{location} contains the character {character}, which must be encoded as %{byte:02X}"
            )
        }
        b' ' => format!("{location} contains a space, which must be encoded as %20"),
        0x80.. => format!("{location} is not UTF-8 (byte 0x{byte:02X})"),
        _ => format!("{location} has a control character (byte 0x{byte:02X})"),
    })
}

/// Whether `byte` is a token character (RFC 9110 5.6.2).
fn is_token(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte)
}

/// Truncates, quotes and escapes a name so that it fits on one line.
fn quote_name(name: &[u8]) -> String {
    let name: String = String::from_utf8_lossy(name).chars().take(ECHO_CHARS_MAX).collect();
    format!("'{}'", name.escape_debug())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn request_target_error_names_the_illegal_character_and_its_location() {
        for (target, expected) in [
            (
                &br#"/i?ip=1&metadata={"lane":"a"}"#[..],
                r#"query parameter 'metadata' contains the character ", which must be"#,
            ),
            (b"/i?a=1&b=c d", "query parameter 'b' contains a space, which must be encoded as %20"),
            (b"/i?a=\xc4\xe3", "query parameter 'a' is not UTF-8 (byte 0xC4)"),
            (b"/i?a=\x01", "query parameter 'a' has a control character (byte 0x01)"),
            (b"/i?<", "query parameter '' contains the character <, which must be encoded as %3C"),
            (b"/a b?c=d", "the URI path contains a space"),
            (b"/a`b?c=`", "the URI path contains the character `"),
        ] {
            let message = find_illegal_target_char(target).unwrap();
            assert!(message.starts_with(expected), "{message}");
        }
        let fine = "/nacos/v1/cs/configs?a=\u{4f60}{}|^`'%22&search=blur#\"<";
        assert_eq!(find_illegal_target_char(fine.as_bytes()), None);
    }

    #[test]
    fn finds_rejected_head_among_pipelined_requests() {
        let received =
            b"GET /a HTTP/1.1\r\nhost: x\r\n\r\nPOST /b?c=\" HTTP/1.1\r\nhost: x\r\n\r\nbody";
        let head = last_request_head(&received[..received.len() - 4]).unwrap();
        assert!(head.starts_with(b"POST /b") && head.ends_with(b"host: x"));
        assert!(diagnose_parsed_head(head).unwrap().contains("parameter 'c'"));
        assert_eq!(last_request_head(b"half a head"), None);
    }

    #[test]
    fn diagnosis_names_the_header_that_makes_the_body_length_invalid() {
        for (fields, wrong) in [
            ("content-length: 3", None),
            ("Content-Length: 3\r\ncontent-length: 3", None),
            ("transfer-encoding: gzip, chunked", None),
            ("Content-Length: 3\r\ncontent-length: 4", Some("content-length")),
            ("content-length: +3", Some("content-length")),
            ("content-length:", Some("content-length")),
            ("content-length: 99999999999999999999", Some("content-length")),
            ("transfer-encoding: chunked, gzip", Some("transfer-encoding")),
        ] {
            let message =
                diagnose_parsed_head(format!("POST / HTTP/1.1\r\nhost: x\r\n{fields}").as_bytes());
            let sentence =
                |name| format!("invalid header '{name}': cannot determine the length of the body");
            assert_eq!(message, wrong.map(sentence), "{fields}");
        }
    }

    proptest! {
        #[test]
        fn diagnosing_arbitrary_request_heads_does_not_panic(
            bytes in proptest::collection::vec(any::<u8>(), 0..80),
            head in "[A-Z ]{0,3} ?/?[?&=a\"<#\u{4f60}]{0,9}( HTTP/1)?\r?\n?[a:\n ]{0,9}",
        ) {
            for bytes in [&bytes, head.as_bytes(), &[&bytes, head.as_bytes(), HEAD_END].concat()] {
                let _ = last_request_head(bytes).and_then(diagnose_parsed_head);
                let message = diagnose_unparsable_head(bytes).unwrap_or_default();
                prop_assert!(!message.contains(['\r', '\n']), "{}", message);
            }
        }
    }
}
