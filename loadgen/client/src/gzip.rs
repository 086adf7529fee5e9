//! Decompresses gRPC messages that have the encoding `gzip`.

use crate::envelope::{EnvelopeError, MESSAGE_BYTES_MAX, WireMessage};
use flate2::bufread::GzDecoder;
use http::HeaderMap;
use std::borrow::Cow;
use std::io::Read;

/// Inflates exactly one gzip member of at most [`MESSAGE_BYTES_MAX`], and verifies its checksum.
pub fn inflate(member: &[u8]) -> Result<Vec<u8>, EnvelopeError> {
    let mut decoder = GzDecoder::new(member);
    let mut message = Vec::new();
    let read = (&mut decoder).take(MESSAGE_BYTES_MAX as u64 + 1).read_to_end(&mut message);

    match read {
        Ok(len) if len > MESSAGE_BYTES_MAX => Err(EnvelopeError::TooLarge),
        Ok(_) if decoder.get_ref().is_empty() => Ok(message),
        _ => Err(EnvelopeError::InvalidGzip),
    }
}

/// Whether a call with these request headers accepts gzip.
pub(crate) fn is_accepted(request: &HeaderMap) -> bool {
    let encodings = request.get("grpc-accept-encoding").and_then(|value| value.to_str().ok());
    encodings.is_some_and(|list| list.split(',').any(|encoding| encoding.trim() == "gzip"))
}

/// Whether these response headers declare gzip. SDKs reject a compressed message otherwise.
pub(crate) fn is_declared(response: &HeaderMap) -> bool {
    response.get("grpc-encoding").is_some_and(|encoding| encoding == "gzip")
}

/// Returns the plain bytes of a message, which may be compressed only if gzip `is_negotiated`.
pub(crate) fn plain_bytes(
    message: WireMessage<'_>,
    is_negotiated: bool,
) -> Result<Cow<'_, [u8]>, EnvelopeError> {
    match (message.is_compressed, is_negotiated) {
        (false, _) => Ok(Cow::Borrowed(message.bytes)),
        (true, true) => inflate(message.bytes).map(Cow::Owned),
        (true, false) => Err(EnvelopeError::Compressed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::bufread::GzEncoder;

    fn compress(bytes: &[u8]) -> Vec<u8> {
        let mut member = Vec::new();
        GzEncoder::new(bytes, Compression::fast()).read_to_end(&mut member).unwrap();
        member
    }

    #[test]
    fn compressed_message_requires_negotiation() {
        let message = WireMessage { bytes: &compress(b"list"), is_compressed: true };
        assert_eq!(plain_bytes(message, true).unwrap(), &b"list"[..]);
        assert_eq!(plain_bytes(message, false), Err(EnvelopeError::Compressed));
    }

    #[test]
    fn damaged_and_oversized_members_are_rejected() {
        let member = compress(b"list");
        let mut wrong_checksum = member.clone();
        wrong_checksum[member.len() - 8] ^= 1;

        for damaged in [&wrong_checksum, &member[..member.len() - 1], &member.repeat(2)] {
            assert_eq!(inflate(damaged), Err(EnvelopeError::InvalidGzip));
        }
        let oversized = compress(&vec![0; MESSAGE_BYTES_MAX + 1]);
        assert_eq!(inflate(&oversized), Err(EnvelopeError::TooLarge));
    }
}
