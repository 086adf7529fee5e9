//! Reads the text files that operators write.

use nacre_proto::charset::LossyText;
use nacre_proto::properties::{self, FILE_BYTES_MAX, Property};
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Returns the text and the entries of a properties file, whose comments may be in any encoding.
pub fn parse_properties(bytes: &[u8]) -> Result<(Cow<'_, str>, Vec<Property>), String> {
    let file = LossyText::decode(bytes).map_err(|error| error.to_string())?;
    let entries = properties::parse(&file.text).map_err(|error| error.to_string())?;

    // A line that starts with `#` is not a comment if it continues an entry.
    let is_comment = |line, _: &str| {
        let next = entries.partition_point(|entry| entry.last_line < line);
        entries.get(next).is_none_or(|entry| entry.first_line > line)
    };
    file.check(is_comment).map_err(|error| error.to_string())?;
    Ok((file.text, entries))
}

/// Converts a PEM file, which may have any text between its blocks. A binary file is unchanged.
pub fn pem_to_utf8(bytes: Vec<u8>) -> Vec<u8> {
    let text = LossyText::decode(&bytes).map(|file| file.text.into_owned());
    text.map_or(bytes, String::into_bytes)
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

    #[test]
    fn comments_may_be_in_any_encoding() {
        // GBK, ISO-8859-1, and a character of GBK whose second byte is a backslash.
        let comments = [b"# \xC5\xE4\xD6\xC3".as_slice(), b"  ! caf\xE9", b"# \xD5\\"];
        for end in ["\n", "\r\n", "\r"] {
            for comment in comments {
                let lines = [comment, "a=é\u{FFFD}\\".as_bytes(), b"  1", comment, b"b=2", comment];
                let bytes = lines.join(end.as_bytes());

                let (_, entries) = parse_properties(&bytes).unwrap();
                let pairs = Vec::from_iter(entries.iter().map(|it| (&*it.key, &*it.value)));
                assert_eq!(pairs, [("a", "é\u{FFFD}1"), ("b", "2")], "{bytes:x?}");
            }
        }
    }

    #[test]
    fn entries_must_be_decodable() {
        for end in ["\n", "\r\n", "\r"] {
            for (lines, line) in [
                ([b"# \xE9".as_slice(), b"a=\xE9", b"b=1"], 2),
                ([b"a=1", b"b=2", b"\xE9=3"], 3),
                ([b"a=1 # \xE9", b"", b""], 1),
                ([b"a=1\\", b"# \xE9", b"b=1"], 2),
                ([b"a=\xD5\\", b"b=1", b""], 1),
            ] {
                let error = parse_properties(&lines.join(end.as_bytes())).unwrap_err();
                assert_eq!(error, format!("line {line} is not UTF-8: save it as UTF-8"));
            }
        }
    }

    #[test]
    fn invisible_characters_are_escaped() {
        assert_eq!(escape_invisible("a b\u{200B}\u{A0}\u{1b}é中"), "a b\\u{200b}\\u{a0}\\u{1b}é中");
    }
}
