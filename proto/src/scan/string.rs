//! JSON strings: borrowed when they have no escapes, otherwise copied.

use super::{Scanner, TRUNCATED};
use crate::fault::ParseError;
use crate::json::find_escape;
use std::borrow::Cow;

impl<'a> Scanner<'a> {
    #[inline(always)]
    pub(super) fn read_string(&mut self) -> Result<Cow<'a, str>, ParseError> {
        let start = self.offset + 1;
        self.offset = find_escape(self.text.as_bytes(), start);
        match self.text.as_bytes().get(self.offset) {
            Some(b'"') => {
                let plain = &self.text[start..self.offset];
                self.offset += 1;
                Ok(Cow::Borrowed(plain))
            }
            Some(b'\\') => self.read_escaped_string(start).map(Cow::Owned),
            Some(_) => Err(self.error("an unescaped control character in a string")),
            None => Err(self.error(TRUNCATED)),
        }
    }

    #[cold]
    fn read_escaped_string(&mut self, start: usize) -> Result<String, ParseError> {
        let bytes = self.text.as_bytes();
        let mut text = String::from(&self.text[start..self.offset]);
        loop {
            match bytes.get(self.offset) {
                Some(b'"') => {
                    self.offset += 1;
                    return Ok(text);
                }
                Some(b'\\') => text.push(self.read_escape_sequence()?),
                Some(0..0x20) => {
                    return Err(self.error("an unescaped control character in a string"));
                }
                Some(_) => {
                    let end = find_escape(bytes, self.offset);
                    text.push_str(&self.text[self.offset..end]);
                    self.offset = end;
                }
                None => return Err(self.error(TRUNCATED)),
            }
        }
    }

    fn read_escape_sequence(&mut self) -> Result<char, ParseError> {
        let Some(letter) = self.text.as_bytes().get(self.offset + 1) else {
            return Err(self.error(TRUNCATED));
        };
        let plain = match letter {
            b'"' | b'\\' | b'/' => *letter as char,
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'u' => return self.read_unicode_escape(),
            _ => return Err(self.error("an unknown escape in a string")),
        };
        self.offset += 2;
        Ok(plain)
    }

    /// Reads `\uXXXX`, or two of them that form one character outside the basic plane.
    fn read_unicode_escape(&mut self) -> Result<char, ParseError> {
        let first = self.code_unit_at(self.offset)?;
        let Some(character) = char::from_u32(first) else {
            // Reject an unpaired surrogate now. Java accepts it but fails later when writing it.
            let lone = || self.error("an unpaired surrogate in a string");
            let second = self.code_unit_at(self.offset + 6).map_err(|_| lone())?;
            if first >= 0xdc00 || !(0xdc00..0xe000).contains(&second) {
                return Err(lone());
            }
            let joined = 0x1_0000 + ((first - 0xd800) << 10) + (second - 0xdc00);
            let character = char::from_u32(joined).ok_or_else(lone)?;
            self.offset += 12;
            return Ok(character);
        };
        self.offset += 6;
        Ok(character)
    }

    fn code_unit_at(&self, at: usize) -> Result<u32, ParseError> {
        let digits = self.text.as_bytes().get(at..at + 6).and_then(|six| six.strip_prefix(b"\\u"));
        let value = digits.and_then(|four| {
            four.iter().try_fold(0, |sum, digit| Some(sum * 16 + (*digit as char).to_digit(16)?))
        });
        value.ok_or_else(|| self.error("a malformed unicode escape in a string"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scan::Scalar;

    fn parse_json_string(json: &str) -> Result<String, &'static str> {
        let mut scan = Scanner::new(json.as_bytes()).unwrap();
        match scan.read_scalar().map_err(|error| error.reason())? {
            Scalar::Text(text) => Ok(text.into_owned()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn decodes_escape_sequences() {
        assert_eq!(
            parse_json_string(r#""a\"\\\/\b\f\n\r\t\u00e9\u00E9\ud83d\ude00\u0000z""#).as_deref(),
            Ok("a\"\\/\u{8}\u{c}\n\r\téé\u{1F600}\u{0}z")
        );
        // Test an escape at every position of the eight-byte scan step.
        for before in 0..20 {
            let plain = "é".repeat(before / 2) + &"x".repeat(before % 2);
            assert_eq!(
                parse_json_string(&format!("\"{plain}\\u0041{plain}\"")),
                Ok(format!("{plain}A{plain}"))
            );
        }
    }
}
