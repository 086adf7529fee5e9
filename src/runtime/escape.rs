//! Escapes the characters of untrusted text that a terminal or a log reader would interpret.

use std::borrow::Cow;
use std::fmt::Write;

/// Whether a character is a control character, Unicode line separator or bidirectional override.
fn is_unsafe(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

pub fn one_line(text: &str) -> Cow<'_, str> {
    escape(text, is_unsafe, |character, out| out.extend(character.escape_default()))
}

/// Escapes text for a terminal, keeping line feeds and tabs. JSON still parses to the same value.
pub fn multiline(text: &str) -> Cow<'_, str> {
    let is_escaped = |character| is_unsafe(character) && !matches!(character, '\n' | '\t');
    escape(text, is_escaped, |character, out| _ = write!(out, "\\u{:04x}", u32::from(character)))
}

fn escape(
    text: &str,
    is_escaped: impl Fn(char) -> bool,
    write: impl Fn(char, &mut String),
) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match is_escaped(character) {
            true => write(character, &mut out),
            false => out.push(character),
        }
    }
    Cow::Owned(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "é\n\r\u{1b}[2J\u{9b}\u{7f}\u{2028}\u{202e}";

    #[test]
    fn escaping_a_line_replaces_control_characters() {
        assert_eq!(one_line(HOSTILE), r"é\n\r\u{1b}[2J\u{9b}\u{7f}\u{2028}\u{202e}");
    }

    #[test]
    fn escaped_json_output_parses_to_the_same_value() {
        let json = format!("{:#}\n", serde_json::json!({ "name": HOSTILE }));
        let escaped = multiline(&json);
        assert!(!escaped.contains(|character| is_unsafe(character) && character != '\n'));
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).unwrap()["name"], HOSTILE);
    }
}
