//! Extracts the fields for acknowledgements and latencies from pushes, without parsing the JSON.

use crate::drive::EventContext;
use nacre_client::envelope::Envelope;

/// Servers write `requestId` near the start or end of the body, so those bytes are searched first.
const ID_SEARCH_BYTES: usize = 96;

/// The `requestId` of a push, found by text search instead of JSON parsing. That is safe because
/// the pushed lists contain our own instances, whose metadata has no such key.
pub fn request_id(body: &[u8]) -> Option<&str> {
    let (start, end) = request_id_range(body)?;
    std::str::from_utf8(&body[start..end]).ok()
}

pub fn split_around_request_id(body: &[u8]) -> (&[u8], &[u8]) {
    match request_id_range(body) {
        Some((start, end)) => (&body[..start], &body[end..]),
        None => (body, &[]),
    }
}

/// Returns the byte range of the `requestId` value. Assumes that the id has no JSON escapes.
fn request_id_range(body: &[u8]) -> Option<(usize, usize)> {
    const KEY: &[u8] = br#""requestId":"#;
    let head = &body[..body.len().min(ID_SEARCH_BYTES)];
    let tail_at = body.len().saturating_sub(ID_SEARCH_BYTES);
    let at = find_bytes(head, KEY)
        .or_else(|| find_bytes(&body[tail_at..], KEY).map(|at| at + tail_at))
        .or_else(|| find_bytes(body, KEY))?;
    let after = at + KEY.len();
    let start = after + body[after..].iter().position(|byte| *byte == b'"')? + 1;
    let end = start + body[start..].iter().position(|byte| *byte == b'"')?;
    Some((start, end))
}

/// Parses the number, quoted or not, that follows the first occurrence of the JSON key `key`.
pub fn number_after(body: &[u8], key: &[u8]) -> Option<u64> {
    let mut rest = &body[find_bytes(body, key)? + key.len()..];
    while let Some((b'"' | b':' | b' ', tail)) = rest.split_first().map(|(b, tail)| (*b, tail)) {
        rest = tail;
    }
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    std::str::from_utf8(&rest[..digits]).ok()?.parse().ok()
}

/// Acknowledges any push; `false` if the connection had no capacity for the acknowledgement.
pub fn acknowledge(cx: &mut EventContext<'_>, push: &Envelope<'_>) -> bool {
    cx.acknowledge(push.kind, request_id(push.body).unwrap_or_default())
}

fn find_bytes(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    let first = needle[0];
    let last = bytes.len().checked_sub(needle.len())?;
    let mut at = 0;
    while at <= last {
        at += bytes[at..=last].iter().position(|byte| *byte == first)?;
        if bytes[at..].starts_with(needle) {
            return Some(at);
        }
        at += 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_request_id_at_any_position() {
        let long = "x".repeat(500);
        for body in [
            r#"{"headers":{},"requestId":"17","serviceInfo":{}}"#.to_owned(),
            format!(r#"{{"serviceInfo":{{"name":"{long}"}},"requestId": "17"}}"#),
            format!(r#"{{"a":"{long}","requestId":"17","b":"{long}"}}"#),
        ] {
            assert_eq!(request_id(body.as_bytes()), Some("17"), "{body}");
            let (before, after) = split_around_request_id(body.as_bytes());
            assert_eq!([before, b"17", after].concat(), body.as_bytes());
        }
        assert_eq!(request_id(b"{}"), None);
        assert_eq!(split_around_request_id(b"{}"), (&b"{}"[..], &b""[..]));
        assert_eq!(request_id(br#"{"requestId":"1"#), None);
    }

    #[test]
    fn reads_numbers_with_and_without_quotes() {
        let body = br#"{"lastRefTime":1718000001234,"metadata":{"seq":"000000000042"}}"#;
        assert_eq!(number_after(body, br#""seq""#), Some(42));
        assert_eq!(number_after(body, br#""lastRefTime""#), Some(1_718_000_001_234));
        assert_eq!(number_after(body, br#""absent""#), None);
        assert_eq!(number_after(br#"{"seq":"x"}"#, br#""seq""#), None);
    }
}
