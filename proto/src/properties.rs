//! The Java properties format, as `java.util.Properties.load` reads it.
//!
//! An existing `application.properties` must work unchanged, so the whole format is supported: `=`,
//! `:` or blanks between key and value, `#` and `!` comments, continuation lines, `\t \n \r \f` and
//! `\uXXXX`. Spring's `#---` separators are treated as comments: within one file the later line
//! wins anyway, and profile sections are rejected by the settings.

use std::collections::BTreeMap;
use std::fmt;

/// Maximum file size, in case the path names an unrelated large file. Nacos' own file has 15 KiB.
pub const FILE_BYTES_MAX: usize = 1024 * 1024;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Property {
    /// The first line of the entry, counted from 1.
    pub first_line: usize,
    pub last_line: usize,
    pub key: String,
    /// The value, with escapes resolved. Trailing blanks are kept, as in Java.
    pub value: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PropertiesError {
    /// The line of the error, counted from 1.
    pub line_number: usize,
    pub reason: &'static str,
}

impl fmt::Display for PropertiesError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "line {}: {}", self.line_number, self.reason)
    }
}

/// Parses all entries, in order. Fails on a malformed `\uXXXX`, as Java does.
pub fn parse(text: &str) -> Result<Vec<Property>, PropertiesError> {
    let mut lines = Vec::new();
    for_each(text, |line| lines.push(line))?;
    Ok(lines)
}

/// Parses a config, which may begin with a byte order mark. Of duplicate keys, the last one counts.
pub fn parse_map(text: &str) -> Result<BTreeMap<String, String>, PropertiesError> {
    let lines = parse(text.trim_start_matches('\u{feff}'))?;
    Ok(lines.into_iter().map(|line| (line.key, line.value)).collect())
}

pub fn for_each(text: &str, mut visit: impl FnMut(Property)) -> Result<(), PropertiesError> {
    let mut rest = PhysicalLines { text, number: 0 };
    while let Some((number, line)) = rest.next() {
        let start = line.trim_start_matches(is_blank);
        if start.is_empty() || start.starts_with(['#', '!']) {
            continue;
        }
        let mut logical = start.to_owned();
        while ends_in_continuation(&logical) {
            logical.pop();
            let Some((_, more)) = rest.next() else { break };
            logical.push_str(more.trim_start_matches(is_blank));
        }
        if logical.is_empty() {
            continue;
        }
        let (key, value) = split_key_value(&logical);
        let bad = |reason| PropertiesError { line_number: number, reason };
        visit(Property {
            first_line: number,
            last_line: rest.number,
            key: unescape(key).map_err(bad)?,
            value: unescape(value).map_err(bad)?,
        });
    }
    Ok(())
}

struct PhysicalLines<'a> {
    text: &'a str,
    number: usize,
}

impl<'a> PhysicalLines<'a> {
    fn next(&mut self) -> Option<(usize, &'a str)> {
        if self.text.is_empty() {
            return None;
        }
        self.number += 1;
        let end = self.text.find(['\n', '\r']).unwrap_or(self.text.len());
        let line = &self.text[..end];
        let ending = if self.text[end..].starts_with("\r\n") { 2 } else { 1 };
        self.text = self.text.get(end + ending..).unwrap_or("");
        Some((self.number, line))
    }
}

fn is_blank(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\x0C')
}

/// Returns true if the line ends with an odd number of backslashes; pairs are escaped backslashes.
fn ends_in_continuation(line: &str) -> bool {
    line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

fn split_key_value(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line
        .char_indices()
        .find(|(_, character)| {
            if escaped {
                escaped = false;
                return false;
            }
            escaped = *character == '\\';
            is_blank(*character) || matches!(*character, '=' | ':')
        })
        .map_or(line.len(), |(at, _)| at);
    let value = line[end..].trim_start_matches(is_blank);
    let value = value.strip_prefix(['=', ':']).unwrap_or(value);
    (&line[..end], value.trim_start_matches(is_blank))
}

/// Resolves escapes. An unpaired surrogate becomes U+FFFD, because a Rust string cannot hold it.
fn unescape(text: &str) -> Result<String, &'static str> {
    if !text.contains('\\') {
        return Ok(text.to_owned());
    }
    let mut out = String::with_capacity(text.len());
    let mut units: Vec<u16> = Vec::new();
    let mut rest = text;
    while let Some(character) = rest.chars().next() {
        rest = &rest[character.len_utf8()..];
        if character == '\\' && rest.starts_with('u') {
            let digits = rest.get(1..5).ok_or(BAD_UNICODE_ESCAPE)?;
            if !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
                return Err(BAD_UNICODE_ESCAPE);
            }
            units.push(u16::from_str_radix(digits, 16).map_err(|_| BAD_UNICODE_ESCAPE)?);
            rest = &rest[5..];
            continue;
        }
        flush_utf16(&mut units, &mut out);
        if character != '\\' {
            out.push(character);
            continue;
        }
        let Some(escaped) = rest.chars().next() else { break };
        rest = &rest[escaped.len_utf8()..];
        out.push(match escaped {
            't' => '\t',
            'n' => '\n',
            'r' => '\r',
            'f' => '\x0C',
            other => other,
        });
    }
    flush_utf16(&mut units, &mut out);
    Ok(out)
}

const BAD_UNICODE_ESCAPE: &str = "\\u must be followed by four hexadecimal digits";

fn flush_utf16(units: &mut Vec<u16>, out: &mut String) {
    if !units.is_empty() {
        out.push_str(&String::from_utf16_lossy(units));
        units.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed_pairs(text: &str) -> Vec<(String, String)> {
        parse(text).unwrap().into_iter().map(|line| (line.key, line.value)).collect()
    }

    #[test]
    fn parses_java_properties_syntax() {
        let cases: &[(&str, &[(&str, &str)])] = &[
            ("", &[]),
            ("a=1", &[("a", "1")]),
            ("a = 1 \n", &[("a", "1 ")]),
            ("a:1\nb 2\nc\t3", &[("a", "1"), ("b", "2"), ("c", "3")]),
            ("a==1", &[("a", "=1")]),
            ("a : = 1", &[("a", "= 1")]),
            ("a", &[("a", "")]),
            ("=x", &[("", "x")]),
            ("# c\n! c\n  # c\n\n \t\na=1", &[("a", "1")]),
            ("a=1 # no comment", &[("a", "1 # no comment")]),
            ("a=1\\\n   2\\\n3", &[("a", "123")]),
            ("a=1\\\n# not a comment", &[("a", "1# not a comment")]),
            ("a=1\\\n\nb=2", &[("a", "1"), ("b", "2")]),
            ("a=1\\\\\nb=2", &[("a", "1\\"), ("b", "2")]),
            ("a=1\\", &[("a", "1")]),
            ("a\\ b\\=c\\:d=e", &[("a b=c:d", "e")]),
            ("a=\\t\\n\\r\\f\\q\\\"", &[("a", "\t\n\r\x0Cq\"")]),
            ("a=\\u4f60\\u597D", &[("a", "你好")]),
            ("a=\\uD83D\\uDE00", &[("a", "😀")]),
            ("a=\\uD83Dx", &[("a", "\u{FFFD}x")]),
            ("a=1\rb=2\r\nc=3", &[("a", "1"), ("b", "2"), ("c", "3")]),
            ("\\\n\na=1", &[("a", "1")]),
            ("a=1\na=2", &[("a", "1"), ("a", "2")]),
        ];
        for (text, expected) in cases {
            let expected: Vec<_> =
                expected.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
            assert_eq!(parsed_pairs(text), expected, "{text:?}");
        }
    }

    #[test]
    fn malformed_unicode_escape_error_has_the_line_number() {
        for bad in ["\\u12", "\\u12G4", "\\u", "\\u+123", "\\u你好吗啊"] {
            let text = format!("a=1\n\nb={bad}");
            assert_eq!(
                parse(&text),
                Err(PropertiesError { line_number: 3, reason: BAD_UNICODE_ESCAPE }),
                "{bad}"
            );
        }
    }

    #[test]
    fn line_numbers_count_physical_lines() {
        let lines = parse("# c\na=1\\\n2\nb=3").unwrap();
        let numbers: Vec<_> = lines.iter().map(|line| (line.first_line, line.last_line)).collect();
        assert_eq!(numbers, [(2, 3), (4, 4)]);
    }

    proptest::proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(
            bytes in proptest::collection::vec(proptest::num::u8::ANY, 0..200)
        ) {
            let _ = parse(&String::from_utf8_lossy(&bytes));
        }

        #[test]
        fn syntax_characters_never_panic(text in "[a\\\\u0-9 =:#!\n\r\t你]{0,60}") {
            let _ = parse(&text);
        }
    }
}
