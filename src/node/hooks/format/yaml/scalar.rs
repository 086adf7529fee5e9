//! Scanners for YAML scalars in plain, quoted and block style.

use super::cursor::{Cursor, END, Error, Result, ends_line, is_break, is_separator};
use std::borrow::Cow;

const ESCAPE_LETTERS: &str = "0abtnvfre \"\\N_LP";
const ESCAPE_VALUES: &str = "\0\x07\x08\t\n\x0b\x0c\r\x1b \"\\\u{85}\u{a0}\u{2028}\u{2029}";

/// Consumes a plain scalar and its trailing white space, and returns the scalar. Outside of
/// brackets, the scalar continues on lines that are indented by more than `indent`.
pub fn scan_plain<'a>(cursor: &mut Cursor<'a>, indent: isize, is_in_flow: bool) -> &'a str {
    let (start, mut source) = (cursor.offset, "");
    let is_flow_syntax = |char| is_in_flow && matches!(char, ',' | '[' | ']' | '{' | '}');
    let ends_word = |cursor: &Cursor<'_>| match cursor.peek() {
        ':' => is_separator(cursor.peek_at(1)) || is_flow_syntax(cursor.peek_at(1)),
        '?' => is_in_flow,
        char => is_separator(char) || is_flow_syntax(char),
    };
    while !ends_word(cursor) {
        while !ends_word(cursor) {
            cursor.advance();
        }
        source = cursor.text_since(start);
        cursor.skip_while(|char| matches!(char, ' ' | '\t'));
        cursor.skip_while(|char| char == ' ' || is_break(char));
        let ends_document =
            cursor.is_at_marker("...") || (cursor.column == 0 && cursor.rest().starts_with("---"));
        if ends_document || cursor.peek() == '#' || (!is_in_flow && cursor.column <= indent) {
            break;
        }
    }
    source
}

pub fn scan_quoted(cursor: &mut Cursor<'_>) -> Result<()> {
    let (start, quote) = (cursor.offset, cursor.advance());
    loop {
        if cursor.peek() == END || cursor.is_at_marker("---") || cursor.is_at_marker("...") {
            return Err(Error::new(start, "the quote is not closed"));
        }
        let offset = cursor.offset;
        match cursor.advance() {
            '\'' if quote == '\'' && cursor.peek() == '\'' => _ = cursor.advance(),
            '\\' if quote == '"' && !is_break(cursor.peek()) => {
                let reason = "invalid escape sequence; write \\\\, or use single quotes";
                scan_escape(cursor).ok_or_else(|| Error::new(offset, reason))?;
            }
            char if char == quote => return Ok(()),
            _ => {}
        }
    }
}

/// Consumes the escape sequence after a backslash, and returns its code point.
fn scan_escape(cursor: &mut Cursor<'_>) -> Option<u32> {
    let digits = match cursor.advance() {
        'x' => 2,
        'u' => 4,
        'U' => 8,
        char => return ESCAPE_VALUES.chars().nth(ESCAPE_LETTERS.find(char)?).map(u32::from),
    };
    let code = (0..digits).try_fold(0, |code, _| Some(code << 4 | cursor.advance().to_digit(16)?));
    code.filter(|code| *code <= u32::from(char::MAX))
}

pub fn scan_block(cursor: &mut Cursor<'_>, indent: isize) -> Result<()> {
    cursor.advance();
    let (mut has_chomping, mut increment) = (false, None);
    loop {
        match cursor.peek() {
            '+' | '-' if !has_chomping => has_chomping = true,
            digit @ '1'..='9' if increment.is_none() => increment = digit.to_digit(10),
            _ => break,
        }
        cursor.advance();
    }
    if cursor.peek() == ' ' {
        cursor.skip_spaces_and_comment();
    }
    if !ends_line(cursor.peek()) {
        return Err(cursor.error("expected a line break; quote a value that starts with | or >"));
    }
    let least = (indent + 1).max(1);
    let mut indent = least + increment.map_or(0, |increment| increment as isize - 1);
    // Without an indentation indicator, use the largest indentation up to the first text line.
    while increment.is_none() && (cursor.peek() == ' ' || is_break(cursor.peek())) {
        if cursor.advance() == ' ' {
            indent = indent.max(cursor.column);
        }
    }
    loop {
        while is_break(cursor.peek()) || (cursor.peek() == ' ' && cursor.column < indent) {
            cursor.advance();
        }
        if cursor.column != indent || cursor.peek() == END {
            return Ok(());
        }
        cursor.skip_while(|char| !is_break(char));
    }
}

/// The value of a valid scalar, except that line breaks are not folded.
pub fn unquote(source: &str) -> Cow<'_, str> {
    let inner = || &source[1..source.len() - 1];
    match source.as_bytes().first() {
        Some(b'\'') if inner().contains('\'') => inner().replace("''", "'").into(),
        Some(b'"') if inner().contains('\\') => {
            let (mut cursor, mut text) = (Cursor::new(inner()), String::new());
            while cursor.peek() != END {
                match cursor.advance() {
                    '\\' => {
                        match scan_escape(&mut cursor).map(|code| char::from_u32(code).ok_or(code))
                        {
                            Some(Err(surrogate)) => text += &format!("\u{ffff}{surrogate:x}"),
                            char => text.extend(char.and_then(Result::ok)),
                        }
                    }
                    char => text.push(char),
                }
            }
            text.into()
        }
        Some(b'\'' | b'"') => inner().into(),
        Some(b'|' | b'>') => source.split_once(is_break).unwrap_or_default().1.trim_start().into(),
        _ => source.into(),
    }
}
