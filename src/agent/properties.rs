//! The syntax of Java properties files.

use std::collections::BTreeMap;

/// Of duplicate keys, the last one counts. Invalid escapes become U+FFFD.
pub fn parse(text: &str) -> BTreeMap<String, String> {
    let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim_ascii_start);
    let mut properties = BTreeMap::new();
    while let Some(line) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut line = line.to_owned();
        while line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            line.pop();
            line.push_str(lines.next().unwrap_or_default());
        }
        let mut is_escaped = false;
        let is_separator = |char: char| {
            let is_separator = !is_escaped && matches!(char, '=' | ':' | ' ' | '\t');
            is_escaped = !is_escaped && char == '\\';
            is_separator
        };
        let (key, rest) = line.split_at(line.find(is_separator).unwrap_or(line.len()));
        let rest = rest.trim_ascii_start();
        let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_ascii_start();
        properties.insert(unescape(key), unescape(value));
    }
    properties
}

fn unescape(text: &str) -> String {
    // UTF-16, because an escape may be half of a surrogate pair.
    let (mut units, mut chars) = (Vec::new(), text.chars());
    while let Some(char) = chars.next() {
        match (char == '\\').then(|| chars.next()).flatten() {
            Some('u') => {
                let digits: String = chars.by_ref().take(4).collect();
                units.push(u16::from_str_radix(&digits, 16).unwrap_or(0xfffd));
            }
            Some('t') => units.push(9),
            Some('n') => units.push(10),
            Some('f') => units.push(12),
            Some('r') => units.push(13),
            other => units.extend_from_slice(other.unwrap_or(char).encode_utf16(&mut [0; 2])),
        }
    }
    String::from_utf16_lossy(&units)
}
