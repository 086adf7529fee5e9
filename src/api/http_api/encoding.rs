//! Decodes text files: UTF-8, or the encoding that the byte-order mark indicates. The mark is
//! removed. Without a mark no other encoding is guessed: GBK and Latin-1 are indistinguishable.

use bytes::Bytes;
use std::borrow::Cow;

const UTF_8_BOM: &[u8] = &[0xEF, 0xBB, 0xBF];
const UTF_16_LE_BOM: &[u8] = &[0xFF, 0xFE];
const UTF_16_BE_BOM: &[u8] = &[0xFE, 0xFF];

/// Converts text to UTF-8 and removes its byte-order mark. Input that is invalid in the encoding of
/// its mark is returned unchanged, so it later fails UTF-8 validation.
pub fn decode_bom(bytes: &[u8]) -> Cow<'_, [u8]> {
    if let Some(rest) = bytes.strip_prefix(UTF_8_BOM) {
        return Cow::Borrowed(rest);
    }
    let units = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, odd) = rest.as_chunks::<2>();
        let text = char::decode_utf16(pairs.iter().copied().map(unit));
        odd.is_empty().then(|| text.collect::<Result<String, _>>().ok()).flatten()
    };
    let text = match (bytes.strip_prefix(UTF_16_LE_BOM), bytes.strip_prefix(UTF_16_BE_BOM)) {
        (Some(rest), _) => units(rest, u16::from_le_bytes),
        (_, Some(rest)) => units(rest, u16::from_be_bytes),
        _ => None,
    };
    text.map_or(Cow::Borrowed(bytes), |text| Cow::Owned(text.into_bytes()))
}

pub fn decode_body_bom(body: &Bytes) -> Bytes {
    match decode_bom(body) {
        Cow::Borrowed(rest) => body.slice_ref(rest),
        Cow::Owned(text) => text.into(),
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    #[error("line {line} is not UTF-8: save it as UTF-8")]
    Utf8 { line: usize },
    #[error("line {line} has a NUL character; binary files are not supported")]
    Nul { line: usize },
}

pub fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let text = match decode_bom(bytes) {
        Cow::Borrowed(bytes) => std::str::from_utf8(bytes).map(Cow::Borrowed),
        Cow::Owned(bytes) => String::from_utf8(bytes).map(Cow::Owned).map_err(|e| e.utf8_error()),
    };
    let text = text.map_err(|error| TextError::Utf8 {
        line: line_number(&decode_bom(bytes)[..error.valid_up_to()]),
    })?;
    match text.find('\0') {
        Some(at) => Err(TextError::Nul { line: line_number(&text.as_bytes()[..at]) }),
        None => Ok(text),
    }
}

/// Returns the number of the line in which `before` ends. Handles LF, CRLF and CR line breaks.
fn line_number(before: &[u8]) -> usize {
    let ends = |end| before.iter().filter(|byte| **byte == end).count();
    ends(b'\n').max(ends(b'\r')) + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode_utf_16(text: &str, mark: &[u8], unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        mark.iter().copied().chain(text.encode_utf16().flat_map(unit)).collect()
    }

    #[test]
    fn bom_selects_the_encoding() {
        let text = "a: \u{4f60}\n\u{1f600}";
        for bytes in [
            text.as_bytes().to_vec(),
            [UTF_8_BOM, text.as_bytes()].concat(),
            encode_utf_16(text, UTF_16_LE_BOM, u16::to_le_bytes),
            encode_utf_16(text, UTF_16_BE_BOM, u16::to_be_bytes),
        ] {
            assert_eq!(super::decode_text(&bytes).as_deref(), Ok(text), "{bytes:?}");
        }
        assert_eq!(super::decode_text(b"").as_deref(), Ok(""));
    }

    #[test]
    fn decode_errors_report_the_line() {
        let nul = |line| Err(TextError::Nul { line });
        let not_utf8 = |line| Err(TextError::Utf8 { line });
        // Cases: GBK, three kinds of line breaks, and UTF-16 that lacks a BOM, is truncated, or has
        // an unpaired surrogate.
        for (bytes, expected) in [
            (&b"a: 1\nb: \xc4\xe3"[..], not_utf8(2)),
            (b"a\r\nb\r\n\xff", not_utf8(3)),
            (b"a\rb\r\xff", not_utf8(3)),
            (b"\0\x05\x16\x07", nul(1)),
            (b"a\0\n\0", nul(1)),
            (b"\xff\xfea", not_utf8(1)),
            (b"\xff\xfe\x00\xd8", not_utf8(1)),
        ] {
            assert_eq!(decode_text(bytes).map(Cow::into_owned), expected, "{bytes:?}");
        }
    }
}
