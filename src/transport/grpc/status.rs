use super::limits::STATUS_TEXT_BYTES_MAX;
use crate::http2::hpack::encode;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Status {
    Ok = 0,
    Cancelled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    OutOfRange = 11,
    /// Unknown method or compression.
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

impl Status {
    pub const fn code_str(self) -> &'static str {
        const TEXTS: [&str; 17] = [
            "0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15",
            "16",
        ];
        TEXTS[self as usize]
    }
}

/// Appends `grpc-status` and, if `text` is not empty, `grpc-message` to a header block.
pub fn write_trailers(block: &mut Vec<u8>, status: Status, text: &str) {
    encode::write_literal(block, b"grpc-status", status.code_str().as_bytes());
    if !text.is_empty() {
        encode::write_literal(block, b"grpc-message", &percent_encode(text));
    }
}

/// Encodes text for `grpc-message`: printable ASCII except `%` stays, other bytes become `%XX`.
fn percent_encode(text: &str) -> Vec<u8> {
    let mut end = text.len().min(STATUS_TEXT_BYTES_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    let mut encoded = Vec::with_capacity(end);
    for (position, &byte) in text.as_bytes()[..end].iter().enumerate() {
        // A field may not begin or end with a space (RFC 9113, 8.2.1).
        let edge = byte == b' ' && (position == 0 || position + 1 == end);
        if matches!(byte, b' '..=b'~') && byte != b'%' && !edge {
            encoded.push(byte);
        } else {
            const HEX: &[u8; 16] = b"0123456789ABCDEF";
            encoded.push(b'%');
            encoded.push(HEX[usize::from(byte >> 4)]);
            encoded.push(HEX[usize::from(byte & 15)]);
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_status_messages_are_percent_encoded() {
        assert_eq!(percent_encode("plain: 1 < 2"), b"plain: 1 < 2");
        assert_eq!(percent_encode("50%\n"), b"50%25%0A");
        assert_eq!(percent_encode("é"), b"%C3%A9");
        assert_eq!(percent_encode(" x "), b"%20x%20");
    }

    #[test]
    fn long_grpc_status_messages_are_truncated_at_a_char_boundary() {
        let text = "x".repeat(STATUS_TEXT_BYTES_MAX - 1) + "éé";
        assert_eq!(percent_encode(&text).len(), STATUS_TEXT_BYTES_MAX - 1);
    }
}
