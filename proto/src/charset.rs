//! Decodes text files: UTF-8, or UTF-16 with a byte order mark. The mark is removed.
//!
//! No encoding is guessed, because GBK and ISO-8859-1 cannot be told apart.

use encoding_rs::{DecoderResult, Encoding, UTF_8};
use std::borrow::Cow;
use std::fmt;

/// The free space of the output for each call of the decoder.
const CHUNK_BYTES: usize = 4_096;

/// Why a file is not text. Lines are counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextError {
    /// The line has bytes that are invalid in the file's encoding.
    Invalid { line: usize, encoding: &'static str },
    /// UTF-32, and UTF-16 without a byte order mark, have a NUL next to each ASCII character.
    Nul { line: usize },
}

impl fmt::Display for TextError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid { line, encoding } => write!(out, "line {line} is not {encoding}")?,
            Self::Nul { line } => write!(
                out,
                "line {line} has a NUL character, so the file is binary, UTF-32, or UTF-16 \
                 without a byte order mark"
            )?,
        }
        out.write_str(": save it as UTF-8")
    }
}

impl std::error::Error for TextError {}

/// Decodes a whole file. Valid UTF-8 is not copied.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let text = transcode(bytes, &mut reject_invalid)?;
    reject_nul(&text)?;
    Ok(text)
}

/// Converts input that may have binary parts: UTF-16 is decoded, and UTF-8 is not validated.
pub fn to_utf8(bytes: &[u8]) -> Result<Cow<'_, [u8]>, TextError> {
    match split_mark(bytes) {
        (encoding, rest) if encoding == UTF_8 => Ok(Cow::Borrowed(rest)),
        _ => Ok(Cow::Owned(transcode(bytes, &mut reject_invalid)?.into_owned().into_bytes())),
    }
}

/// The text of a file whose comments may be in any encoding. Invalid bytes have become U+FFFD.
#[derive(Debug)]
pub struct LossyText<'a> {
    pub text: Cow<'a, str>,
    encoding: &'static str,
    /// The number of each line with invalid bytes, and its text before the first of them.
    invalid_lines: Vec<(usize, String)>,
}

impl<'a> LossyText<'a> {
    pub fn decode(bytes: &'a [u8]) -> Result<Self, TextError> {
        let mut invalid_lines: Vec<(usize, String)> = Vec::new();
        let (mut line, mut counted) = (1, 0);
        let text = transcode(bytes, &mut |before, _| {
            line += count_line_ends(&before[counted..]);
            counted = before.len();
            if invalid_lines.last().is_none_or(|(last, _)| *last != line) {
                let start = before.rsplit(['\n', '\r']).next().unwrap_or_default();
                invalid_lines.push((line, start.to_owned()));
            }
            Ok(())
        })?;

        reject_nul(&text)?;
        Ok(Self { text, encoding: split_mark(bytes).0.name(), invalid_lines })
    }

    /// Fails unless all invalid bytes are in comments. `is_comment` gets the number of a line, and
    /// its text before those bytes.
    pub fn check(&self, is_comment: impl Fn(usize, &str) -> bool) -> Result<(), TextError> {
        match self.invalid_lines.iter().find(|(line, start)| !is_comment(*line, start)) {
            Some((line, _)) => Err(TextError::Invalid { line: *line, encoding: self.encoding }),
            None => Ok(()),
        }
    }
}

fn split_mark(bytes: &[u8]) -> (&'static Encoding, &[u8]) {
    let (encoding, mark_len) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    (encoding, &bytes[mark_len..])
}

/// Receives the text before an invalid byte sequence, and the name of the encoding.
type OnInvalid<'a> = dyn FnMut(&str, &'static str) -> Result<(), TextError> + 'a;

fn transcode<'a>(
    bytes: &'a [u8],
    on_invalid: &mut OnInvalid<'_>,
) -> Result<Cow<'a, str>, TextError> {
    let (encoding, mut rest) = split_mark(bytes);
    if encoding == UTF_8
        && let Ok(text) = str::from_utf8(rest)
    {
        return Ok(Cow::Borrowed(text));
    }

    let mut decoder = encoding.new_decoder_without_bom_handling();
    let mut text = String::new();
    loop {
        text.reserve(CHUNK_BYTES);
        let (result, read) = decoder.decode_to_string_without_replacement(rest, &mut text, true);
        rest = &rest[read..];

        match result {
            DecoderResult::InputEmpty => return Ok(Cow::Owned(text)),
            DecoderResult::OutputFull => {}
            DecoderResult::Malformed(..) => {
                on_invalid(&text, encoding.name())?;
                text.push(char::REPLACEMENT_CHARACTER);
            }
        }
    }
}

fn reject_invalid(before: &str, encoding: &'static str) -> Result<(), TextError> {
    reject_nul(before)?;
    Err(TextError::Invalid { line: count_line_ends(before) + 1, encoding })
}

fn reject_nul(text: &str) -> Result<(), TextError> {
    match text.find('\0') {
        Some(at) => Err(TextError::Nul { line: count_line_ends(&text[..at]) + 1 }),
        None => Ok(()),
    }
}

/// A line ends with LF, CRLF or CR.
fn count_line_ends(text: &str) -> usize {
    text.matches(['\n', '\r']).count() - text.matches("\r\n").count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# 配置\r\na=é😀\u{fffd}\n";

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    fn utf32(text: &str, unit: fn(u32) -> [u8; 4]) -> Vec<u8> {
        text.chars().map(u32::from).flat_map(unit).collect()
    }

    #[test]
    fn the_mark_selects_the_encoding() {
        let text = TEXT.repeat(CHUNK_BYTES);
        let marked = format!("\u{feff}{text}");

        for bytes in [
            text.clone().into_bytes(),
            marked.clone().into_bytes(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(&*text));
            assert_eq!(to_utf8(&bytes).as_deref(), Ok(text.as_bytes()));
            assert_eq!(LossyText::decode(&bytes).unwrap().check(|_, _| false), Ok(()));
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn other_wide_encodings_are_rejected() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            utf16(TEXT, u16::to_le_bytes),
            utf16(TEXT, u16::to_be_bytes),
            utf32(TEXT, u32::to_le_bytes),
            utf32(TEXT, u32::to_be_bytes),
            utf32(&marked, u32::to_le_bytes),
            utf32(&marked, u32::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes), Err(TextError::Nul { line: 1 }), "{bytes:x?}");
            assert_eq!(LossyText::decode(&bytes).err(), Some(TextError::Nul { line: 1 }));
        }
    }

    #[test]
    fn invalid_bytes_are_reported_with_their_line() {
        for (bytes, line, encoding) in [
            (&b"a: 1\nb: \xc4\xe3"[..], 2, "UTF-8"),
            (b"a\r\nb\r\n\xff", 3, "UTF-8"),
            (b"a\rb\nc\r\xff", 4, "UTF-8"),
            (b"\xff\xfea\0\n\0b", 2, "UTF-16LE"),
            (b"\xfe\xff\xd8\x00\0a", 1, "UTF-16BE"),
        ] {
            let error = TextError::Invalid { line, encoding };
            assert_eq!(decode(bytes), Err(error), "{bytes:x?}");
            assert_eq!(LossyText::decode(bytes).unwrap().check(|_, _| false), Err(error));
        }
    }

    #[test]
    fn only_comments_may_be_invalid() {
        let is_comment = |_, start: &str| start.contains('#');
        let text = LossyText::decode(b"# \xc5\xe4\r\na # \xe9\r\n").unwrap();
        assert_eq!(text.text, "# \u{fffd}\u{fffd}\r\na # \u{fffd}\r\n");
        assert_eq!(text.check(is_comment), Ok(()));

        let text = LossyText::decode(b"# \xe9\r\n\xe9 # \xe9").unwrap();
        assert_eq!(text.check(is_comment), Err(TextError::Invalid { line: 2, encoding: "UTF-8" }));
    }
}
