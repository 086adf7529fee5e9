//! Resolves `${name}` and `${name:default}` in values, as Spring does.
//!
//! Names and defaults may contain placeholders. A default is only resolved if it is needed. Braces
//! within a placeholder must be balanced, so a default may be JSON. A backslash escapes a
//! placeholder or a colon. An unknown name without a default is an error: Nacos does not start
//! either, and a literal `${...}` is never a useful value.

use std::collections::HashMap;

/// Maximum nesting depth of placeholders. Also breaks cycles.
const DEPTH_MAX: usize = 16;

/// Maximum size of a resolved value. It bounds placeholders that expand each other repeatedly.
pub const VALUE_BYTES_MAX: usize = 64 * 1024;

const OPEN: &str = "${";

/// Resolves all placeholders in `text`. `find` returns the unresolved value of a name.
pub fn substitute(text: &str, find: &dyn Fn(&str) -> Option<String>) -> Result<String, String> {
    expand_text(text, find, 0)
}

fn expand_text(
    text: &str,
    find: &dyn Fn(&str) -> Option<String>,
    depth: usize,
) -> Result<String, String> {
    if depth > DEPTH_MAX {
        return Err(format!(
            "placeholders are circular or nested more than {DEPTH_MAX} levels deep"
        ));
    }
    let ends = closing_braces(text);
    let mut out = String::new();
    let mut at = 0;
    while let Some(start) = text[at..].find(OPEN).map(|start| at + start) {
        let inside = start + OPEN.len();
        let before = &text[at..start];
        match (ends.get(&start), before.strip_suffix('\\')) {
            // A `${` without a closing brace is plain text.
            (None, _) => out.push_str(&text[at..inside]),
            (Some(_), Some(before)) => {
                out.push_str(before);
                out.push_str(OPEN);
            }
            (Some(end), None) => {
                out.push_str(before);
                out.push_str(&expand_placeholder(&text[inside..*end], find, depth)?);
                out = check_expanded_size(out)?;
                at = end + 1;
                continue;
            }
        }
        at = inside;
    }
    out.push_str(&text[at..]);
    check_expanded_size(out)
}

fn expand_placeholder(
    inside: &str,
    find: &dyn Fn(&str) -> Option<String>,
    depth: usize,
) -> Result<String, String> {
    // Try the whole text first, because a name may contain a colon.
    if !inside.contains(OPEN)
        && let Some(value) = find(inside)
    {
        return expand_text(&value, find, depth + 1);
    }
    let (name, default) = split_name_and_default(inside);
    let name = expand_text(&name.replace("\\:", ":"), find, depth + 1)?;
    match (find(&name), default) {
        (Some(value), _) => expand_text(&value, find, depth + 1),
        (None, Some(default)) => expand_text(default, find, depth + 1),
        (None, None) => Err(format!("${{{name}}} is not set and has no default")),
    }
}

/// Splits a placeholder at the first colon that is not inside a nested placeholder.
fn split_name_and_default(inside: &str) -> (&str, Option<&str>) {
    let ends = closing_braces(inside);
    let (mut at, mut before) = (0, 0);
    while let Some(byte) = inside.as_bytes().get(at) {
        let is_escaped = before == b'\\';
        before = *byte;
        match ends.get(&at) {
            Some(end) if !is_escaped => at = *end,
            _ if *byte == b':' && !is_escaped => return (&inside[..at], Some(&inside[at + 1..])),
            _ => {}
        }
        at += 1;
    }
    (inside, None)
}

/// Maps the start offset of each complete placeholder to the offset of its closing brace.
fn closing_braces(text: &str) -> HashMap<usize, usize> {
    let bytes = text.as_bytes();
    let (mut open, mut ends) = (Vec::new(), HashMap::new());
    for (at, byte) in bytes.iter().enumerate() {
        match byte {
            b'{' => open.push(at),
            b'}' => {
                let opened = open.pop().and_then(|brace| brace.checked_sub(1));
                if let Some(start) = opened.filter(|start| bytes[*start] == b'$') {
                    ends.insert(start, at);
                }
            }
            _ => {}
        }
    }
    ends
}

fn check_expanded_size(text: String) -> Result<String, String> {
    if text.len() > VALUE_BYTES_MAX {
        return Err(format!(
            "the value exceeds {VALUE_BYTES_MAX} bytes after placeholder expansion"
        ));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lookup_test_value(name: &str) -> Option<String> {
        let value = match name {
            "PORT" => "8849",
            "A" => "${B}",
            "B" => "b",
            "NAME" => "PORT",
            "LOOP" => "${LOOP}",
            "EMPTY" => "",
            "x:y" => "colon",
            "DOUBLE" => "${BIG}${BIG}${BIG}",
            "BIG" => return Some("x".repeat(VALUE_BYTES_MAX / 2)),
            _ => return None,
        };
        Some(value.to_owned())
    }

    #[test]
    fn resolves_placeholders_as_spring_does() {
        let cases = [
            ("plain", "plain"),
            ("${PORT}", "8849"),
            ("a${PORT}b${B}c", "a8849bbc"),
            ("${MISSING:8848}", "8848"),
            ("${MISSING:}", ""),
            ("${MISSING:a:b}", "a:b"),
            ("${PORT:1}", "8849"),
            ("${EMPTY:1}", ""),
            ("${A}", "b"),
            ("${${NAME}}", "8849"),
            ("${MISSING:${PORT}}", "8849"),
            ("${MISSING:${ALSO:7}}", "7"),
            ("${x:y}", "colon"),
            ("${open", "${open"),
            ("${open ${PORT}", "${open 8849"),
            (r#"${X:{"a":1}}"#, r#"{"a":1}"#),
            (r#"${X:{"a":{"b":"${PORT}"}}}!"#, r#"{"a":{"b":"8849"}}!"#),
            ("${X:a{b}c}d}", "a{b}cd}"),
            ("${X:a}b}", "ab}"),
            ("${PORT:${MISSING}}", "8849"),
            ("${${MISSING:NA}ME:x}", "PORT"),
            ("${X:a${PORT}:b}", "a8849:b"),
            (r"\${PORT}", "${PORT}"),
            (r"a\${X:${PORT}}", "a${X:8849}"),
            (r"${x\:y}", "colon"),
            (r"${x\:z:1}", "1"),
            ("$PORT {}", "$PORT {}"),
            ("", ""),
        ];
        for (text, expected) in cases {
            assert_eq!(substitute(text, &lookup_test_value).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn missing_circular_and_oversized_placeholders_are_errors() {
        for (text, part) in
            [("${MISSING}", "is not set"), ("${LOOP}", "circular"), ("${DOUBLE}", "exceeds")]
        {
            let error = substitute(text, &lookup_test_value).unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }

    proptest::proptest! {
        #[test]
        fn resolving_arbitrary_text_never_panics(text in r"[${}:\\A-C你]{0,60}") {
            let _ = substitute(&text, &lookup_test_value);
        }
    }
}
