//! A single-pass JSON scanner that behaves like Jackson in Nacos. It builds no tree, borrows
//! strings from the body, and does not recurse: a nesting level costs one bit.
//!
//! A serde derive is unsuitable: it rejects duplicate keys (Jackson takes the last), loses the
//! spelling of a number that is read as a string (`"ip":1.50`), and copies buffered input. The
//! tests compare the result with serde_json, which shares no code with this module.
//!
//! Bytes after the first value are not checked, as in Jackson.

use crate::fault::ParseError;
use std::borrow::Cow;

mod string;

/// Maximum nesting depth: Jackson's own limit (`StreamReadConstraints`).
pub const NESTING_MAX: u32 = 1_000;

/// Maximum length of a number in bytes: Jackson's own limit. Keeps the parsing of digits linear.
pub const NUMBER_BYTES_MAX: usize = 1_000;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Scalar<'a> {
    Null,
    Bool(bool),
    /// The number's original text, already validated against the JSON grammar.
    Number(&'a str),
    Text(Cow<'a, str>),
}

#[derive(Debug)]
pub(crate) struct Scanner<'a> {
    text: &'a str,
    offset: usize,
}

const TRUNCATED: &str = "the JSON text is truncated";

impl<'a> Scanner<'a> {
    /// Creates a scanner. Validates UTF-8 once, so that strings can be borrowed without checks.
    pub(crate) fn new(body: &'a [u8]) -> Result<Self, ParseError> {
        let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
        match std::str::from_utf8(body) {
            Ok(text) => Ok(Self { text, offset: 0 }),
            Err(e) => Err(ParseError::new("the JSON text is not UTF-8", e.valid_up_to())),
        }
    }

    #[cold]
    pub(crate) fn error(&self, reason: &'static str) -> ParseError {
        ParseError::new(reason, self.offset)
    }

    pub(crate) fn is_at_end(&mut self) -> bool {
        self.peek().is_err()
    }

    /// Returns the first byte of the next token without consuming it.
    #[inline]
    pub(crate) fn peek(&mut self) -> Result<u8, ParseError> {
        match self.text.as_bytes().get(self.offset) {
            Some(byte) if *byte > b' ' => Ok(*byte),
            _ => self.peek_slow(),
        }
    }

    /// The slow path of [`Self::peek`]: skips whitespace, which only the Python SDK sends.
    fn peek_slow(&mut self) -> Result<u8, ParseError> {
        let bytes = self.text.as_bytes();
        while let Some(byte) = bytes.get(self.offset) {
            if !matches!(byte, b' ' | b'\n' | b'\r' | b'\t') {
                return Ok(*byte);
            }
            self.offset += 1;
        }
        Err(self.error(TRUNCATED))
    }

    pub(crate) fn consume_null(&mut self) -> Result<bool, ParseError> {
        if self.peek()? != b'n' {
            return Ok(false);
        }
        self.expect_literal("null")?;
        Ok(true)
    }

    /// Reads `{…}`. Calls `member` with each key (duplicates too); it must consume the value.
    pub(crate) fn read_object<F>(&mut self, mut member: F) -> Result<(), ParseError>
    where
        F: FnMut(&mut Self, Cow<'a, str>) -> Result<(), ParseError>,
    {
        if self.peek()? != b'{' {
            return Err(self.error("an object was expected"));
        }
        self.offset += 1;
        if self.peek()? == b'}' {
            self.offset += 1;
            return Ok(());
        }
        loop {
            let key = self.read_key()?;
            member(self, key)?;
            match self.peek()? {
                b',' => self.offset += 1,
                b'}' => {
                    self.offset += 1;
                    return Ok(());
                }
                _ => return Err(self.error("',' or '}' was expected")),
            }
        }
    }

    /// Reads `[…]` and calls `item` positioned at each item, which it must consume.
    pub(crate) fn read_array<F>(&mut self, mut item: F) -> Result<(), ParseError>
    where
        F: FnMut(&mut Self) -> Result<(), ParseError>,
    {
        if self.peek()? != b'[' {
            return Err(self.error("an array was expected"));
        }
        self.offset += 1;
        if self.peek()? == b']' {
            self.offset += 1;
            return Ok(());
        }
        loop {
            item(self)?;
            match self.peek()? {
                b',' => self.offset += 1,
                b']' => {
                    self.offset += 1;
                    return Ok(());
                }
                _ => return Err(self.error("',' or ']' was expected")),
            }
        }
    }

    pub(crate) fn read_scalar(&mut self) -> Result<Scalar<'a>, ParseError> {
        match self.peek()? {
            b'"' => Ok(Scalar::Text(self.read_string()?)),
            b'-' | b'0'..=b'9' => Ok(Scalar::Number(self.read_number()?)),
            b't' => self.expect_literal("true").map(|()| Scalar::Bool(true)),
            b'f' => self.expect_literal("false").map(|()| Scalar::Bool(false)),
            b'n' => self.expect_literal("null").map(|()| Scalar::Null),
            b'{' => Err(self.error("unexpected object")),
            b'[' => Err(self.error("unexpected array")),
            _ => Err(self.error("a JSON value was expected")),
        }
    }

    pub(crate) fn skip_value(&mut self) -> Result<(), ParseError> {
        let mut nesting = NestingStack::default();
        loop {
            let first = self.peek()?;
            if first == b'{' || first == b'[' {
                let in_object = first == b'{';
                if !nesting.open_level(in_object) {
                    return Err(self.error("the JSON text is nested too deeply"));
                }
                self.offset += 1;
                let closer = if in_object { b'}' } else { b']' };
                if self.peek()? != closer {
                    if in_object {
                        self.read_key()?;
                    }
                    continue;
                }
            } else {
                self.read_scalar()?;
            }
            if self.close_finished_levels(&mut nesting)? {
                return Ok(());
            }
        }
    }

    /// Closes each nesting level that ends after this value. Returns true if none remains open.
    fn close_finished_levels(&mut self, nesting: &mut NestingStack) -> Result<bool, ParseError> {
        while let Some(in_object) = nesting.innermost_is_object() {
            match (self.peek()?, in_object) {
                (b',', _) => {
                    self.offset += 1;
                    if in_object {
                        self.read_key()?;
                    }
                    return Ok(false);
                }
                (b'}', true) | (b']', false) => {
                    self.offset += 1;
                    nesting.close_level();
                }
                _ => return Err(self.error("',' or a closing bracket was expected")),
            }
        }
        Ok(true)
    }

    #[inline(always)]
    fn read_key(&mut self) -> Result<Cow<'a, str>, ParseError> {
        if self.peek()? != b'"' {
            return Err(self.error("a member name in quotes was expected"));
        }
        let key = self.read_string()?;
        if self.peek()? != b':' {
            return Err(self.error("':' was expected"));
        }
        self.offset += 1;
        Ok(key)
    }

    fn expect_literal(&mut self, word: &'static str) -> Result<(), ParseError> {
        let rest = &self.text.as_bytes()[self.offset..];
        let ends = |byte: Option<&u8>| {
            !byte.is_some_and(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
        };
        if !rest.starts_with(word.as_bytes()) || !ends(rest.get(word.len())) {
            return Err(self.error("a JSON value was expected"));
        }
        self.offset += word.len();
        Ok(())
    }

    /// Reads a number by JSON's grammar: `-? (0 | [1-9][0-9]*) (. [0-9]+)? ([eE] [+-]? [0-9]+)?`.
    fn read_number(&mut self) -> Result<&'a str, ParseError> {
        let bytes = self.text.as_bytes();
        let start = self.offset;
        let mut at = start + usize::from(bytes[start] == b'-');
        let integer = at;
        at = skip_digits(bytes, at);
        let mut well_formed = at > integer && (bytes[integer] != b'0' || at == integer + 1);
        if bytes.get(at) == Some(&b'.') {
            let end = skip_digits(bytes, at + 1);
            well_formed &= end > at + 1;
            at = end;
        }
        if matches!(bytes.get(at), Some(b'e' | b'E')) {
            let sign = matches!(bytes.get(at + 1), Some(b'+' | b'-'));
            let first = at + 1 + usize::from(sign);
            let end = skip_digits(bytes, first);
            well_formed &= end > first;
            at = end;
        }
        if !well_formed {
            return Err(self.error("a malformed number"));
        }
        if at - start > NUMBER_BYTES_MAX {
            return Err(self.error("a number has too many digits"));
        }
        self.offset = at;
        Ok(&self.text[start..at])
    }
}

fn skip_digits(bytes: &[u8], mut at: usize) -> usize {
    while bytes.get(at).is_some_and(u8::is_ascii_digit) {
        at += 1;
    }
    at
}

/// A bit stack with one bit per open nesting level: set for an object, clear for an array.
#[derive(Default)]
struct NestingStack {
    depth: u32,
    objects: [u64; NESTING_MAX.div_ceil(64) as usize],
}

impl NestingStack {
    /// Opens a nesting level. Returns false if the maximum depth is reached.
    fn open_level(&mut self, in_object: bool) -> bool {
        if self.depth == NESTING_MAX {
            return false;
        }
        let (word, bit) = (self.depth as usize / 64, self.depth % 64);
        self.objects[word] = self.objects[word] & !(1 << bit) | u64::from(in_object) << bit;
        self.depth += 1;
        true
    }

    /// Whether the innermost open level is an object; `None` when no level is open.
    fn innermost_is_object(&self) -> Option<bool> {
        let level = self.depth.checked_sub(1)?;
        Some(self.objects[level as usize / 64] >> (level % 64) & 1 == 1)
    }

    fn close_level(&mut self) {
        self.depth -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the reason and offset of a JSON syntax error, or `None` if the text is valid.
    fn parse_error(json: &str) -> Option<(&'static str, usize)> {
        skip_json_value(json.as_bytes()).err().map(|error| (error.reason(), error.offset()))
    }

    fn skip_json_value(json: &[u8]) -> Result<(), ParseError> {
        Scanner::new(json)?.skip_value()
    }

    #[test]
    fn skipping_a_well_formed_json_value_succeeds() {
        for json in [
            "null",
            " \t\r\n{ \"a\" : [ 1 , { } , [ ] ] , \"b\" : { \"c\" : null } } ",
            "[[[]],{\"a\":{\"b\":[{}]}}]",
            "\"\\\"\\\\\\/\\b\\f\\n\\r\\t\\u00e9\\ud83d\\ude00\"",
            "-0.0e-0",
            "10E+5",
            "\u{feff}{}",
            // Bytes after the first JSON value are ignored, as in Jackson.
            "{}}",
            "{}garbage",
        ] {
            assert_eq!(parse_error(json), None, "{json}");
        }
    }

    #[test]
    fn malformed_json_errors_report_their_position() {
        let value = "a JSON value was expected";
        let number = "a malformed number";
        for (json, reason, at) in [
            ("", TRUNCATED, 0),
            ("  ", TRUNCATED, 2),
            ("{", TRUNCATED, 1),
            ("{\"a\"", TRUNCATED, 4),
            ("{\"a\":", TRUNCATED, 5),
            ("{\"a\":1", TRUNCATED, 6),
            ("[1,", TRUNCATED, 3),
            ("\"a", TRUNCATED, 2),
            ("\"a\\", TRUNCATED, 2),
            ("\"\\n", TRUNCATED, 3),
            ("{\"a\":1,}", "a member name in quotes was expected", 7),
            ("{,}", "a member name in quotes was expected", 1),
            ("{a:1}", "a member name in quotes was expected", 1),
            ("{\"a\" 1}", "':' was expected", 5),
            ("{\"a\":1]", "',' or a closing bracket was expected", 6),
            ("[1}", "',' or a closing bracket was expected", 2),
            ("[1 2]", "',' or a closing bracket was expected", 3),
            ("[1,]", value, 3),
            ("[,1]", value, 1),
            ("nul", value, 0),
            ("nulll", value, 0),
            ("True", value, 0),
            ("NaN", value, 0),
            ("'a'", value, 0),
            ("// a", value, 0),
            ("-", number, 0),
            ("01", number, 0),
            ("-01", number, 0),
            ("1.", number, 0),
            ("[.5]", value, 1),
            ("1e", number, 0),
            ("1e+", number, 0),
            ("+1", value, 0),
            ("\"\u{1}\"", "an unescaped control character in a string", 1),
            ("\"12345678\n\"", "an unescaped control character in a string", 9),
            ("\"\\n\n\"", "an unescaped control character in a string", 3),
            ("\"\\x41\"", "an unknown escape in a string", 1),
            ("\"\\u12g4\"", "a malformed unicode escape in a string", 1),
            ("\"\\u+123\"", "a malformed unicode escape in a string", 1),
            ("\"\\ud800\"", "an unpaired surrogate in a string", 1),
            ("\"\\ud800\\u0041\"", "an unpaired surrogate in a string", 1),
            ("\"\\ude00\\ud83d\"", "an unpaired surrogate in a string", 1),
        ] {
            assert_eq!(parse_error(json), Some((reason, at)), "{json}");
        }
        let error = skip_json_value(b"{\"a\":\"\xff\"}").unwrap_err();
        assert_eq!((error.reason(), error.offset()), ("the JSON text is not UTF-8", 6));
    }

    #[test]
    fn deep_nesting_is_rejected_without_stack_overflow() {
        let arrays = |depth: u32| "[".repeat(depth as usize) + &"]".repeat(depth as usize);
        let objects =
            |depth: u32| "{\"a\":".repeat(depth as usize) + "1" + &"}".repeat(depth as usize);
        assert_eq!(parse_error(&arrays(NESTING_MAX)), None);
        assert_eq!(parse_error(&objects(NESTING_MAX)), None);
        let what = "the JSON text is nested too deeply";
        assert_eq!(parse_error(&arrays(NESTING_MAX + 1)), Some((what, NESTING_MAX as usize)));
        assert_eq!(parse_error(&objects(NESTING_MAX + 1)), Some((what, 5 * NESTING_MAX as usize)));
        assert_eq!(parse_error(&"[".repeat(1 << 20)), Some((what, NESTING_MAX as usize)));
    }

    #[test]
    fn overlong_numbers_are_rejected() {
        assert_eq!(parse_error(&"1".repeat(NUMBER_BYTES_MAX)), None);
        let error = Some(("a number has too many digits", 0));
        assert_eq!(parse_error(&"1".repeat(NUMBER_BYTES_MAX + 1)), error);
    }
}
