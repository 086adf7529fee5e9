//! Decodes the text of a file written by an operator, in whatever encoding the editor used.
//!
//! UTF-8, UTF-16 and UTF-32 are recognized. Lines in any other encoding (ISO-8859-1, GBK and many
//! more cannot be distinguished) are read as ISO-8859-1, as Java and Spring read properties files.
//! They are reported, so that the operator learns why a value differs from what was typed.

use nacre_proto::properties::FILE_BYTES_MAX;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct DecodedText {
    pub text: String,
    /// Lines that were read as ISO-8859-1, counted from 1.
    pub latin1_lines: Vec<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Utf16,
    Utf32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ByteOrder {
    Little,
    Big,
}

const CONTAINS_NUL: &str =
    "the file contains a NUL byte: it is corrupt or binary; save it as UTF-8";
const INVALID_UTF16: &str = "invalid UTF-16; save the file as UTF-8";
const INVALID_UTF32: &str = "invalid UTF-32; save the file as UTF-8";

pub fn decode(bytes: &[u8]) -> Result<DecodedText, String> {
    let (encoding, order, mark) = detect_encoding(bytes);
    let bytes = &bytes[mark..];
    let text = match encoding {
        Encoding::Utf8 => decode_lines(bytes),
        Encoding::Utf16 => from_unicode(decode_utf16(bytes, order).ok_or(INVALID_UTF16)?),
        Encoding::Utf32 => from_unicode(decode_utf32(bytes, order).ok_or(INVALID_UTF32)?),
    };
    match text.text.find('\0') {
        Some(at) => Err(format!(
            "line {}: {CONTAINS_NUL}",
            count_line_ends(&text.text.as_bytes()[..at]) + 1
        )),
        None => Ok(text),
    }
}

/// Detects the encoding from the byte order mark, or else from the zero bytes next to the first
/// character, which is always ASCII. Also returns the length of the mark.
fn detect_encoding(bytes: &[u8]) -> (Encoding, ByteOrder, usize) {
    use ByteOrder::{Big, Little};
    use Encoding::{Utf8, Utf16, Utf32};
    match bytes {
        [0xEF, 0xBB, 0xBF, ..] => (Utf8, Little, 3),
        [0xFF, 0xFE, 0, 0, ..] => (Utf32, Little, 4),
        [0, 0, 0xFE, 0xFF, ..] => (Utf32, Big, 4),
        [0xFF, 0xFE, ..] => (Utf16, Little, 2),
        [0xFE, 0xFF, ..] => (Utf16, Big, 2),
        [1..=0xFF, 0, 0, 0, ..] => (Utf32, Little, 0),
        [0, 0, 0, 1..=0xFF, ..] => (Utf32, Big, 0),
        [1..=0xFF, 0, ..] => (Utf16, Little, 0),
        [0, 1..=0xFF, ..] => (Utf16, Big, 0),
        _ => (Utf8, Little, 0),
    }
}

fn from_unicode(text: String) -> DecodedText {
    DecodedText { text, latin1_lines: Vec::new() }
}

fn decode_utf16(bytes: &[u8], order: ByteOrder) -> Option<String> {
    let (units, []) = bytes.as_chunks::<2>() else { return None };
    let unit = |bytes: &[u8; 2]| match order {
        ByteOrder::Little => u16::from_le_bytes(*bytes),
        ByteOrder::Big => u16::from_be_bytes(*bytes),
    };
    char::decode_utf16(units.iter().map(unit)).collect::<Result<_, _>>().ok()
}

fn decode_utf32(bytes: &[u8], order: ByteOrder) -> Option<String> {
    let (units, []) = bytes.as_chunks::<4>() else { return None };
    let character = |bytes: &[u8; 4]| match order {
        ByteOrder::Little => char::from_u32(u32::from_le_bytes(*bytes)),
        ByteOrder::Big => char::from_u32(u32::from_be_bytes(*bytes)),
    };
    units.iter().map(character).collect()
}

/// Decodes invalid UTF-8 line by line, so that one comment in GBK does not affect other lines.
fn decode_lines(bytes: &[u8]) -> DecodedText {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return from_unicode(text.to_owned());
    }
    let mut read = DecodedText::default();
    let mut number = 1;
    for line in bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
        match std::str::from_utf8(line) {
            Ok(line) => read.text.push_str(line),
            Err(_) => {
                read.text.extend(line.iter().map(|byte| char::from(*byte)));
                read.latin1_lines.push(number);
            }
        }
        // The LF of a CRLF is split off separately, but does not start a new line.
        let is_second = line == b"\n" && read.text.ends_with("\r\n");
        number += usize::from(!is_second);
    }
    read
}

fn count_line_ends(bytes: &[u8]) -> usize {
    let is_end = |at: &usize| match bytes[*at] {
        b'\n' => true,
        b'\r' => bytes.get(at + 1) != Some(&b'\n'),
        _ => false,
    };
    (0..bytes.len()).filter(is_end).count()
}

/// Whether a character is invisible. Editors and web pages add such characters to copied text.
pub fn is_invisible(character: char) -> bool {
    let is_format = matches!(character,
        '\u{AD}' | '\u{200B}'..='\u{200F}' | '\u{202A}'..='\u{202E}' | '\u{2060}'..='\u{2064}'
        | '\u{FEFF}');
    is_format || character.is_whitespace()
}

pub fn escape_invisible(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character != ' ' && (is_invisible(character) || character.is_control()) {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Reads a settings, key or certificate file. Fails if it exceeds `FILE_BYTES_MAX`.
pub fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > FILE_BYTES_MAX {
        let text = format!("the file exceeds the limit of {FILE_BYTES_MAX} bytes");
        return Err(io::Error::other(text));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16_bytes(text: &str, order: ByteOrder) -> Vec<u8> {
        let unit = |unit: u16| match order {
            ByteOrder::Little => unit.to_le_bytes(),
            ByteOrder::Big => unit.to_be_bytes(),
        };
        text.encode_utf16().flat_map(unit).collect()
    }

    fn utf32_bytes(text: &str, order: ByteOrder) -> Vec<u8> {
        let unit = |character: char| match order {
            ByteOrder::Little => (character as u32).to_le_bytes(),
            ByteOrder::Big => (character as u32).to_be_bytes(),
        };
        text.chars().flat_map(unit).collect()
    }

    #[test]
    fn unicode_encodings_are_detected() {
        let text = "# 配置\r\na=é😀\n";
        for mark in ["", "\u{FEFF}"] {
            let marked = format!("{mark}{text}");
            for bytes in [
                marked.clone().into_bytes(),
                utf16_bytes(&marked, ByteOrder::Little),
                utf16_bytes(&marked, ByteOrder::Big),
                utf32_bytes(&marked, ByteOrder::Little),
                utf32_bytes(&marked, ByteOrder::Big),
            ] {
                assert_eq!(decode(&bytes), Ok(from_unicode(text.to_owned())), "{bytes:x?}");
            }
        }
        assert_eq!(decode(b""), Ok(DecodedText::default()));
    }

    #[test]
    fn non_utf8_lines_are_decoded_separately() {
        // "配置" in GBK, "é" in ISO-8859-1, "é" in UTF-8.
        for end in ["\n", "\r\n", "\r"] {
            let file = [b"# \xC5\xE4\xD6\xC3".as_slice(), b"a=\xE9", "b=é".as_bytes(), b"c=\xE9"];
            let read = decode(&file.join(end.as_bytes())).unwrap();
            assert_eq!(read.text, ["# ÅäÖÃ", "a=é", "b=é", "c=é"].join(end));
            assert_eq!(read.latin1_lines, [1, 2, 4], "{end:?}");
        }
        assert_eq!(decode(b"a\n\r\n\xE9").unwrap().latin1_lines, [3]);
    }

    #[test]
    fn binary_content_is_rejected() {
        for (bytes, part) in [
            (b"a=1\r\nb=\0\0\0".as_slice(), "line 2: the file contains a NUL byte"),
            (b"\xFF\xFEa\0=", "invalid UTF-16"),
            (b"\xFF\xFE\x00\xD8a\0", "invalid UTF-16"),
            (b"a\0\0\0=\0", "invalid UTF-32"),
            (b"\0\0", "line 1: the file contains a NUL byte"),
        ] {
            let reason = decode(bytes).unwrap_err();
            assert!(reason.contains(part), "{bytes:x?}: {reason}");
        }
    }

    #[test]
    fn invisible_characters_are_escaped() {
        assert_eq!(escape_invisible("a b\u{200B}\u{A0}\u{1b}é中"), "a b\\u{200b}\\u{a0}\\u{1b}é中");
    }
}
