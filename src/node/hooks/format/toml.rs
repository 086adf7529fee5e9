use super::{PROBLEMS_MAX, Problem};
use toml::de::DeTable;

/// Content above this size reports only its first problem, as the parser allocates for each one and
/// cannot be interrupted.
const ALL_PROBLEMS_BYTES_MAX: usize = 64 * 1024;

/// The maximum estimated parsing cost, about 400 KiB of ordinary TOML. The parser's time and memory
/// grow with the number of tokens, and much faster with the number of tables.
const COST_MAX: usize = 200_000;

/// An upper bound of the parsing cost: characters in strings and comments count too.
fn estimate_parse_cost(content: &str) -> usize {
    let cost = |byte| match byte {
        b'.' | b'[' | b'{' => 8,
        b'=' | b',' | b']' | b'}' | b'#' | b'"' | b'\'' | b' ' | b'\t' | b'\r' | b'\n' => 1,
        _ => 0,
    };
    content.bytes().map(cost).sum()
}

/// Returns the problems in the parser's order; for long content, only the first.
pub fn find_problems(content: &str) -> Vec<Problem> {
    if estimate_parse_cost(content) > COST_MAX {
        return vec![Problem::at_offset(
            content,
            0,
            "the content is too large for a TOML format check",
        )];
    }
    let errors = match content.len() <= ALL_PROBLEMS_BYTES_MAX {
        true => DeTable::parse_recoverable(content).1,
        false => DeTable::parse(content).err().into_iter().collect(),
    };
    let to_problem = |error: &toml::de::Error| {
        let at = error.span().map_or(0, |span| span.start);
        Problem::at_offset(content, at, error.message().replace('\n', ", "))
    };
    errors.iter().take(PROBLEMS_MAX).map(to_problem).collect()
}
