//! Validates a config's content against its type (`wire/plugins.md` 8.3). Only unparsable content
//! is rejected, whereas Nacos' plugin also rejects YAML with a top-level list, multi-document YAML,
//! and all content of type `toml` or `unset`.

mod json;
mod toml;
mod xml;
mod yaml;

use crate::jobs::Deadline;
use nacre_proto::properties;
use std::collections::HashMap;
use std::fmt;

const PROBLEMS_MAX: usize = 100;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The line number, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
    pub reason: String,
}

impl Problem {
    fn at_offset(content: &str, at: usize, reason: impl Into<String>) -> Self {
        let before = &content[..content.floor_char_boundary(at)];
        let line = before.rfind('\n').map_or(0, |end| end + 1);
        Self {
            line: 1 + before.matches('\n').count(),
            column: 1 + before[line..].chars().count(),
            reason: reason.into(),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} at line {} column {}", self.reason, self.line, self.column)
    }
}

/// The content does not match its config type. The message starts with Nacos' error text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("content of publish content is not consistent with type: {0}")]
pub struct FormatError(pub Problem);

/// Checks that `content` is valid for its config type. Free-text and unknown types always pass.
/// Fails if the content is malformed or the check does not finish by the deadline.
pub fn check(config_type: &str, content: &str, deadline: Deadline) -> Result<(), FormatError> {
    let content = without_byte_order_mark(content);
    let checked = match config_type.trim() {
        "json" => json::check(content),
        "yaml" => yaml::check(content, deadline),
        "xml" => xml::check(content),
        "html" => check_html(content),
        "properties" => visit_properties(content, drop),
        _ => Ok(()),
    };
    checked.map_err(FormatError)
}

/// Lists format problems to show to a config's author. Stricter than [`check`]: it also reports
/// duplicate keys, and checks TOML, which Nacos treats as free text.
pub fn list_problems(config_type: &str, content: &str, deadline: Deadline) -> Vec<Problem> {
    let content = without_byte_order_mark(content);
    let first = |checked: Result<(), Problem>| checked.err().into_iter().collect();
    match config_type.trim() {
        "json" => first(json::check(content).and_then(|()| json::check_duplicate_keys(content))),
        "yaml" => first(yaml::check(content, deadline)),
        "xml" => first(xml::check(content)),
        "html" => first(check_html(content)),
        "toml" => toml::find_problems(content),
        "properties" => duplicate_property_keys(content).unwrap_or_else(|problem| vec![problem]),
        _ => Vec::new(),
    }
}

fn without_byte_order_mark(content: &str) -> &str {
    content.strip_prefix('\u{feff}').unwrap_or(content)
}

fn visit_properties(content: &str, visit: impl FnMut(properties::Property)) -> Result<(), Problem> {
    properties::for_each(content, visit).map_err(|bad| {
        // The only possible error is a `\u` escape without four hex digits.
        let is_bad = |text: &str, at: usize| {
            let digits = text[at + 2..].bytes().take(4).filter(u8::is_ascii_hexdigit).count();
            digits < 4
        };
        let text = nth_line(content, bad.line_number);
        let at = text.match_indices("\\u").map(|(at, _)| at).find(|at| is_bad(text, *at));
        let column = 1 + at.map_or(0, |at| text[..at].chars().count());
        Problem { line: bad.line_number, column, reason: bad.reason.to_owned() }
    })
}

fn nth_line(content: &str, number: usize) -> &str {
    content.lines().nth(number.saturating_sub(1)).unwrap_or_default()
}

/// Finds duplicate keys, of which only the last value takes effect.
fn duplicate_property_keys(content: &str) -> Result<Vec<Problem>, Problem> {
    let (mut seen, mut problems) = (HashMap::new(), Vec::new());
    let (mut texts, mut consumed) = (content.lines(), 0);
    visit_properties(content, |properties::Property { key, first_line: number, .. }| {
        let first = seen.insert(key.clone(), number);
        let Some(first) = first.filter(|_| problems.len() < PROBLEMS_MAX) else { return };
        let text = texts.nth(number.saturating_sub(consumed + 1)).unwrap_or_default();
        consumed = number;
        let column = 1 + text.chars().take_while(|char| char.is_whitespace()).count();
        let reason = format!("duplicate key \"{key}\", first defined in line {first}");
        problems.push(Problem { line: number, column, reason });
    })?;
    Ok(problems)
}

/// Accepts any content that has at least one tag, because browsers parse any text as HTML.
fn check_html(content: &str) -> Result<(), Problem> {
    let has_tag = content.split_once('<').is_some_and(|(_, rest)| rest.contains('>'));
    if has_tag { Ok(()) } else { Err(Problem::at_offset(content, 0, "no tag found")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn check(config_type: &str, content: &str) -> Result<(), String> {
        super::check(config_type, content, Deadline::after(Duration::from_secs(60)))
            .map_err(|error| error.to_string())
    }

    fn problems(config_type: &str, content: &str) -> Vec<Problem> {
        super::list_problems(config_type, content, Deadline::after(Duration::from_secs(60)))
    }

    #[test]
    fn oversized_toml_is_not_parsed() {
        let tables: String = (0..5_000).map(|n| format!("k{n}.a.a.a.a.a.a = 1\n")).collect();
        assert!(problems("toml", &tables)[0].reason.contains("too large"));
    }

    #[test]
    fn a_format_check_that_times_out_does_not_pass() {
        let expired = Deadline::after(Duration::ZERO);
        let error =
            super::check("yaml", &"- item\n".repeat(100_000), expired).unwrap_err().to_string();
        assert!(error.contains("timed out"), "{error}");
    }

    #[test]
    fn content_is_validated_according_to_its_config_type() {
        for (config_type, good, bad) in [
            ("json", "{\"a\": [1, 2.5e3, null]}", "{\"a\": }"),
            ("json", " [\"\\u00e9\"]\n", "{} {}"),
            ("json", "17", "{'a': 1}"),
            ("yaml", "a: 1\nb:\n  - x\n  - y: [1, 2]\n", "a: 1\n b: 2\n"),
            ("yaml", "- a\n- b\n", "just words"),
            ("yaml", "a: &x {b: 1}\nc: *x\n", "a: *unknown"),
            ("yaml", "a: 1\n---\nb: 2\n", "a: [1, 2"),
            ("xml", "<?xml version=\"1.0\"?>\n<a b='c'>\n <d/>&lt;\n</a>\n", "<a><b></a></b>"),
            ("xml", "<!-- c --><a><![CDATA[<]]></a>", "<a>"),
            ("html", "<p>half open", "no tag > here <"),
            ("properties", "a=1\nb : \\u00e9\n# c", "a=\\u12"),
        ] {
            assert_eq!(check(config_type, good), Ok(()), "{config_type}: {good}");
            let error = check(config_type, bad).expect_err(bad);
            assert!(error.starts_with("content of publish content is not consistent"), "{error}");
        }
        for free in ["text", "toml", "unset", "", "ini"] {
            assert_eq!(check(free, "{ <"), Ok(()), "{free}");
        }
    }

    #[test]
    fn format_problems_report_line_and_column() {
        for (config_type, content, line, column, expected) in [
            ("json", "{\n  \"é\": }", 2, 8, "expected value"),
            (
                "json",
                "{\n  \"a\": 1, \"é\\\"\": {},\n  \"é\\\"\" : 2}",
                3,
                3,
                "duplicate key \"é\"\"",
            ),
            ("yaml", "a: 1\n b: 2\n", 2, 3, "mapping values are not allowed"),
            ("yaml", "a: 1\nb: [1\nc: 2\n", 3, 2, "expected , or ]"),
            ("yaml", "é: 1\nx:\n  url: a\n  url: b\n", 4, 3, "duplicate key \"url\""),
            ("xml", "<a>\n <é></a></é>", 2, 5, "expected `</é>`"),
            ("xml", "<a>\n  <b>\n", 2, 3, "not closed"),
            ("xml", "<a>\n<b c='1' c='2'/></a>", 2, 10, "duplicate attribute"),
            ("xml", "<a ='1'/>", 1, 4, "missing attribute name"),
            ("xml", "<a/>\n x", 2, 2, "outside"),
            ("properties", "a=1\nb=é\\u00e9\\u12\n", 2, 10, "hexadecimal"),
            ("properties", "a=1\n\n a=2\n", 3, 2, "first defined in line 1"),
            ("toml", "a = 1\n[\"é\"]\nb = x\n", 3, 5, "quoted"),
            ("html", "no tag", 1, 1, "no tag"),
        ] {
            let found = problems(config_type, content);
            let [problem] = &found[..] else { panic!("{config_type} {content}: {found:?}") };
            assert_eq!((problem.line, problem.column), (line, column), "{config_type}: {problem}");
            assert!(problem.reason.contains(expected), "{config_type}: {problem}");
        }
        let error = check("json", "{\n  \"a\": }").unwrap_err();
        assert!(error.ends_with("expected value at line 2 column 8"), "{error}");
    }

    #[test]
    fn a_byte_order_mark_is_ignored() {
        for (config_type, text) in [("json", "{}"), ("xml", "<?xml version='1.0'?><a/>")] {
            let content = format!("\u{feff}{text}");
            assert_eq!(check(config_type, &content), Ok(()));
            assert_eq!(problems(config_type, &content), []);
        }
    }

    #[test]
    fn all_format_problems_are_listed_if_the_parser_can_recover() {
        let lines = |of_type, content: &str| {
            problems(of_type, content).iter().map(|problem| problem.line).collect::<Vec<_>>()
        };
        assert_eq!(lines("toml", "a = x\nb = 1\nb = 2\n"), [1, 3]);
        assert_eq!(lines("properties", "a=1\na=2\nb=1\na=3\n"), [2, 4]);
        assert_eq!(lines("properties", &"a=1\n".repeat(1_000)).len(), PROBLEMS_MAX);
        assert!(lines("text", "{ <").is_empty());
    }

    #[test]
    fn duplicate_key_is_reported_but_not_rejected() {
        for (of_type, content) in [("json", "{\"a\": 1, \"a\": 2}"), ("properties", "a=1\na=2")] {
            assert_eq!((check(of_type, content), problems(of_type, content).len()), (Ok(()), 1));
        }
    }

    #[test]
    fn deep_nesting_does_not_overflow_the_stack() {
        for of_type in ["yaml", "json"] {
            let _ = check(of_type, &"[".repeat(1_000_000));
        }
        assert!(check("xml", &"<a>".repeat(1_000_000)).is_err());
    }

    /// A quadratic search for duplicate attributes would take hours on this input.
    #[test]
    fn many_xml_attributes_are_checked_quickly() {
        let attributes: String = (0..200_000).map(|number| format!(" a{number}=''")).collect();
        assert_eq!(check("xml", &format!("<a{attributes}/>")), Ok(()));
        let error =
            check("xml", &format!("<a{attributes} a7=''/>")).expect_err("duplicate attribute a7");
        assert!(error.contains("line 1"), "{error}");
    }
}
