//! Validates regular expressions in RE2 syntax, which Envoy and gRPC use. A client rejects all
//! routes of a resource if one expression is invalid.
//!
//! `regex_syntax` parses almost the same language. What only RE2 accepts is rewritten first, and
//! what only `regex_syntax` accepts is rejected afterwards.

use regex_syntax::ast::parse::ParserBuilder;
use regex_syntax::ast::{
    self, Ast, Flag, Flags, FlagsItemKind, HexLiteralKind, LiteralKind, RepetitionKind,
    RepetitionRange,
};

/// RE2's limit for `{n,m}`.
const REPETITIONS_MAX: u32 = 1_000;

#[derive(Debug, thiserror::Error)]
pub enum RegexError {
    #[error("it is empty")]
    Empty,
    #[error("{0}")]
    Syntax(String),
    #[error("RE2 does not support {0}")]
    Unsupported(&'static str),
}

pub fn validate(pattern: &str) -> Result<(), RegexError> {
    if pattern.is_empty() {
        return Err(RegexError::Empty);
    }
    let parsed = ParserBuilder::new().octal(true).build().parse(&normalize(pattern));
    ast::visit(&parsed.map_err(|error| RegexError::Syntax(error.kind().to_string()))?, Re2Subset)
}

/// Escapes `\Q...\E`, and the `{` and `[` that RE2 reads as literals.
fn normalize(pattern: &str) -> String {
    let (mut out, mut rest, mut is_in_class) = (String::new(), pattern, false);
    while let Some(next) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix(r"\Q") {
            let (literal, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            regex_syntax::escape_into(literal, &mut out);
            rest = after;
            continue;
        }
        let through = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let length = match next {
            '\\' if [r"\p{", r"\P{", r"\x{"].iter().any(|it| rest.starts_with(it)) => through("}"),
            '\\' => rest.chars().take(2).map(char::len_utf8).sum(),
            '[' if is_in_class && rest.starts_with("[:") => through(":]"),
            '[' if !is_in_class => {
                is_in_class = true;
                ["[^]", "[]"].iter().find(|it| rest.starts_with(*it)).map_or(1, |it| it.len())
            }
            _ => {
                is_in_class &= next != ']';
                if next == '[' || (next == '{' && !starts_repetition(rest)) {
                    out.push('\\');
                }
                next.len_utf8()
            }
        };
        out.push_str(&rest[..length]);
        rest = &rest[length..];
    }
    out
}

/// Whether the text starts with `{n}`, `{n,}` or `{n,m}`.
fn starts_repetition(text: &str) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    let after_min = text[1..].trim_start_matches(is_digit);
    let after_max = after_min.strip_prefix(',').unwrap_or(after_min).trim_start_matches(is_digit);
    text[1..].starts_with(is_digit) && after_max.starts_with('}')
}

struct Re2Subset;

impl ast::Visitor for Re2Subset {
    type Output = ();
    type Err = RegexError;

    fn finish(self) -> Result<(), RegexError> {
        Ok(())
    }

    fn visit_pre(&mut self, ast: &Ast) -> Result<(), RegexError> {
        let unsupported = match ast {
            Ast::Repetition(it) if matches!(*it.ast, Ast::Repetition(_)) => "nested repetition",
            Ast::Repetition(it) if largest_count(&it.op.kind) > REPETITIONS_MAX => {
                "more than 1000 repetitions"
            }
            Ast::Flags(it) if has_foreign_flag(&it.flags) => "flags other than i, m, s and U",
            Ast::Group(it) if it.flags().is_some_and(has_foreign_flag) => {
                "flags other than i, m, s and U"
            }
            Ast::Literal(it) if is_unicode_escape(&it.kind) => r"\u; write \x{...}",
            _ => return Ok(()),
        };
        Err(RegexError::Unsupported(unsupported))
    }
}

fn largest_count(kind: &RepetitionKind) -> u32 {
    use RepetitionRange::{AtLeast, Bounded, Exactly};
    match kind {
        RepetitionKind::Range(Exactly(count) | AtLeast(count) | Bounded(_, count)) => *count,
        _ => 0,
    }
}

fn has_foreign_flag(flags: &Flags) -> bool {
    let foreign = [Flag::Unicode, Flag::CRLF, Flag::IgnoreWhitespace].map(FlagsItemKind::Flag);
    flags.items.iter().any(|item| foreign.contains(&item.kind))
}

fn is_unicode_escape(kind: &LiteralKind) -> bool {
    let (LiteralKind::HexFixed(hex) | LiteralKind::HexBrace(hex)) = kind else { return false };
    *hex != HexLiteralKind::X
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_syntax_is_that_of_re2() {
        for valid in [
            r".*\.js",
            r"^/v[0-9]{1,3}/(?P<id>\d+?)\/$",
            r"/users/{id}",
            r"\Q*.js(\E",
            r"(?i)[[a-z][[:alpha:]][]x]\p{Greek}é",
        ] {
            assert!(validate(valid).is_ok(), "{valid}: {:?}", validate(valid));
        }
        for invalid in
            ["", "*.js", "(a", "[a", "a**", "a++", "a{1001}", "(?=a)", "(?x)a", r"\u0041", "\\"]
        {
            assert!(validate(invalid).is_err(), "{invalid}");
        }
    }
}
