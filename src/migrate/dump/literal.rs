//! The text that a database stores for a literal. `NULL` is an empty text.

use super::Dialect;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

/// Returns `None` for an expression, such as `now()`, and for bytes that are not UTF-8.
pub fn evaluate(tokens: &[Token], dialect: Dialect) -> Option<String> {
    let tokens = match tokens {
        [Token::Word(set), rest @ ..] if is_utf8_introducer(&set.value) => rest,
        [value @ .., Token::DoubleColon, Token::Word(cast)]
            if matches!(cast.keyword, Keyword::TEXT | Keyword::VARCHAR) =>
        {
            value
        }
        all => all,
    };

    match tokens {
        [] => None,
        [Token::Word(word)] => {
            matches!(word.keyword, Keyword::NULL | Keyword::DEFAULT).then(String::new)
        }
        [Token::Number(digits, _)] => Some(digits.clone()),
        [Token::HexStringLiteral(digits)] => String::from_utf8(hex::decode(digits).ok()?).ok(),
        // Adjacent strings are one.
        strings => strings.iter().map(|token| string(token, dialect)).collect(),
    }
}

fn is_utf8_introducer(word: &str) -> bool {
    ["_binary", "_utf8", "_utf8mb3", "_utf8mb4"].iter().any(|it| word.eq_ignore_ascii_case(it))
}

fn string(token: &Token, dialect: Dialect) -> Option<String> {
    match (dialect, token) {
        (Dialect::MySql, Token::SingleQuotedString(raw) | Token::NationalStringLiteral(raw)) => {
            Some(unescape_mysql(raw, '\''))
        }
        (Dialect::MySql, Token::DoubleQuotedString(raw)) => Some(unescape_mysql(raw, '"')),
        (Dialect::MySql, _) => None,
        (_, Token::DollarQuotedString(string)) => Some(string.value.clone()),
        (
            _,
            Token::SingleQuotedString(text)
            | Token::NationalStringLiteral(text)
            | Token::EscapedStringLiteral(text)
            | Token::UnicodeStringLiteral(text),
        ) => Some(text.clone()),
        _ => None,
    }
}

/// `sqlparser` would read `\a` and `\f` as control characters, which MySQL does not.
fn unescape_mysql(raw: &str, quote: char) -> String {
    // The `mysql` client drops the CR at the end of each line, even inside a string.
    let raw = raw.replace("\r\n", "\n");
    let mut text = String::with_capacity(raw.len());
    let mut characters = raw.chars();

    while let Some(character) = characters.next() {
        if character != '\\' && character != quote {
            text.push(character);
            continue;
        }
        match characters.next() {
            Some('0') => text.push('\0'),
            Some('b') => text.push('\x08'),
            Some('n') => text.push('\n'),
            Some('r') => text.push('\r'),
            Some('t') => text.push('\t'),
            Some('Z') => text.push('\x1a'),
            Some(wildcard @ ('%' | '_')) => text.extend(['\\', wildcard]),
            other => text.extend(other),
        }
    }
    text
}

/// Reads a field in the text format of PostgreSQL's `COPY`.
pub fn copy_field(mut raw: &str) -> Option<String> {
    if raw == "\\N" {
        return Some(String::new());
    }

    let mut bytes = Vec::with_capacity(raw.len());
    while let Some((before, escape)) = raw.split_once('\\') {
        bytes.extend_from_slice(before.as_bytes());
        let number = |start: usize, radix| {
            let digits =
                escape[start..].chars().take(3 - start).take_while(|it| it.is_digit(radix));
            let end = start + digits.count();
            Some((u8::from_str_radix(&escape[start..end], radix).ok()?, end))
        };

        let (byte, length) = match escape.bytes().next().filter(u8::is_ascii)? {
            b'b' => (0x08, 1),
            b'f' => (0x0c, 1),
            b'n' => (b'\n', 1),
            b'r' => (b'\r', 1),
            b't' => (b'\t', 1),
            b'v' => (0x0b, 1),
            b'0'..=b'7' => number(0, 8)?,
            b'x' => number(1, 16).unwrap_or((b'x', 1)),
            other => (other, 1),
        };
        bytes.push(byte);
        raw = &escape[length..];
    }

    bytes.extend_from_slice(raw.as_bytes());
    String::from_utf8(bytes).ok()
}
