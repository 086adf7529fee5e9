//! The metric conditions of a rollout plan: a PromQL query, compared with a number.
//!
//! nacre makes the comparison itself. Prometheus would drop the samples that fail it, and a
//! violation could then not be told from missing data.

use super::limits::CONDITION_BYTES_MAX;
use nacre_proto::duration;
use std::net::Ipv6Addr;

/// The variable that stands for the addresses of the selected clients.
const ADDRESSES: &str = "$addresses";

const SET_OPERATORS: [&str; 3] = ["and", "or", "unless"];

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Condition<'a> {
    query: &'a str,
    operator: &'a str,
    bound: f64,
}

impl<'a> Condition<'a> {
    /// Parses `QUERY OPERATOR NUMBER`. Only Prometheus validates the query itself.
    pub fn parse(text: &'a str) -> Result<Self, String> {
        if text.len() > CONDITION_BYTES_MAX {
            return Err(format!("a condition has at most {CONDITION_BYTES_MAX} bytes"));
        }
        let invalid = |expected| format!("invalid condition '{text}': expected {expected}");
        let form = "a query, one of < <= > >= == !=, and a number";

        let outer = blank_nested_text(text).ok_or_else(|| invalid("closed brackets and quotes"))?;
        let is_operator = |it: char| "<>=!".contains(it);
        let start = outer.find(is_operator).ok_or_else(|| invalid(form))?;
        let (query, comparison) = text.split_at(start);
        let bound = comparison.trim_start_matches(is_operator);
        let operator = &comparison[..comparison.len() - bound.len()];

        let bound = bound.trim().parse::<f64>().ok().filter(|bound| bound.is_finite());
        let is_known = ["<", "<=", ">", ">=", "==", "!="].contains(&operator);
        let (Some(bound), true, false) = (bound, is_known, query.trim().is_empty()) else {
            return Err(invalid(form));
        };

        // In PromQL, `a or b < 1` compares only `b`.
        let mut words = outer.split(|it: char| !it.is_alphanumeric() && !"_:".contains(it));
        if words.any(|word| SET_OPERATORS.iter().any(|it| it.eq_ignore_ascii_case(word))) {
            return Err(invalid("parentheses around a query with and, or or unless"));
        }

        // A misspelt variable would match no series, which `or vector(0)` turns into a pass.
        let is_misspelt = |rest: &str| {
            let starts_name = rest.starts_with(|it: char| it.is_ascii_alphabetic() || it == '{');
            starts_name && !rest.starts_with(&ADDRESSES[1..])
        };
        if query.split('$').skip(1).any(is_misspelt) && !query.contains("label_replace") {
            return Err(invalid("no variable other than $addresses"));
        }

        Ok(Self { query: query.trim(), operator, bound })
    }

    /// The query, with `$addresses` replaced by the result of [`address_pattern`].
    pub fn query(&self, pattern: &str) -> String {
        self.query.replace(ADDRESSES, pattern)
    }

    /// The longest range of a selector or a subquery, in seconds.
    pub fn range_seconds(&self) -> u64 {
        let ranges = self.query.split('[').skip(1).filter_map(|rest| rest.split([']', ':']).next());
        ranges.filter_map(|range| range_ms(range.trim())).max().unwrap_or(0) / 1_000
    }

    pub fn holds_for(&self, value: f64) -> bool {
        match self.operator {
            "<" => value < self.bound,
            "<=" => value <= self.bound,
            ">" => value > self.bound,
            ">=" => value >= self.bound,
            "==" => value == self.bound,
            _ => value != self.bound,
        }
    }
}

/// The length of a range such as `1h30m`. PromQL has no signs, fractions or microseconds, so text
/// in brackets that has one is not a range.
fn range_ms(text: &str) -> Option<u64> {
    let mut numbers = text.split(char::is_alphabetic).filter(|number| !number.is_empty());
    if text.contains(['+', 'u']) || numbers.any(|number| number.parse::<u64>().is_err()) {
        return None;
    }
    Some(duration::parse(text)?.as_millis().try_into().unwrap_or(u64::MAX))
}

/// Replaces everything in brackets or quotes by spaces, byte for byte. `None` if one is not closed.
fn blank_nested_text(text: &str) -> Option<String> {
    let mut outer = String::with_capacity(text.len());
    let mut depth = 0u32;
    let mut quote = None;
    let mut is_escaped = false;

    for byte in text.bytes() {
        let was_nested = depth > 0 || quote.is_some();
        match (quote, byte) {
            (Some(_), _) if is_escaped => is_escaped = false,
            (Some(b'"' | b'\''), b'\\') => is_escaped = true,
            (Some(open), _) if open == byte => quote = None,
            (None, b'"' | b'\'' | b'`') => quote = Some(byte),
            (None, b'(' | b'[' | b'{') => depth += 1,
            (None, b')' | b']' | b'}') => depth = depth.checked_sub(1)?,
            _ => {}
        }
        outer.push(if was_nested || !byte.is_ascii() { ' ' } else { char::from(byte) });
    }

    (depth == 0 && quote.is_none()).then_some(outer)
}

/// A regular expression that matches exactly these addresses, or `None` if none is usable.
///
/// Clients choose their addresses, so any with other characters than those of a host name or an IP
/// address is left out. The result has no backslash or quote, and is valid in every PromQL string.
pub fn address_pattern<'a>(addresses: impl Iterator<Item = &'a str>) -> Option<String> {
    let is_safe = |address: &&str| {
        let is_legal = |it: u8| it.is_ascii_alphanumeric() || b".-_:".contains(&it);
        !address.is_empty() && address.bytes().all(is_legal)
    };
    let escape = |address: &str| {
        let escaped = address.replace('.', "[.]");
        // Prometheus writes an IPv6 target in brackets, and Java does not abbreviate its zeros.
        match address.parse::<Ipv6Addr>().map(|it| it.to_string().replace('.', "[.]")) {
            Ok(short) if short != escaped => format!("[[]?(?:{escaped}|{short})[]]?"),
            Ok(_) => format!("[[]?{escaped}[]]?"),
            Err(_) => escaped,
        }
    };

    let unbracketed = addresses.map(|address| address.trim_matches(['[', ']']));
    let escaped: Vec<_> = unbracketed.filter(is_safe).map(escape).collect();
    (!escaped.is_empty()).then(|| format!("(?:{})", escaped.join("|")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_outer_comparison_is_split_off() {
        let text = r#"(sum(rate(错{a!="<\"",i=~"$addresses:.*"}[1m]) > 0) or vector(0))<=5e-2 "#;
        let condition = Condition::parse(text).unwrap();

        let expected = r#"(sum(rate(错{a!="<\"",i=~"X:.*"}[1m]) > 0) or vector(0))"#;
        assert_eq!(condition.query("X"), expected);
        assert!(condition.holds_for(0.05) && !condition.holds_for(0.051));
    }

    #[test]
    fn longest_range_is_found() {
        for (text, seconds) in [
            (r#"up{code=~"[45]..|[0-9]"} > 0"#, 0),
            (r#"up{a=~"[1.5m][+5s][9000000us][5][99999999999999999999s]"} > 0"#, 0),
            ("rate(a[1w]) < 1", 604_800),
            ("rate(a[9999999999999999999y]) < 1", u64::MAX / 1_000),
            ("rate(a[1m30s]) / rate(b[5000ms]) < 1", 90),
            ("max_over_time(rate(a[1m])[ 1h:5m]) < 1", 3_600),
        ] {
            assert_eq!(Condition::parse(text).unwrap().range_seconds(), seconds, "{text}");
        }
    }

    #[test]
    fn ipv6_address_of_java_also_matches_its_short_form() {
        let pattern = address_pattern(["[fd00:0:0:0:0:0:1:2]"].into_iter());
        assert_eq!(pattern.unwrap(), "(?:[[]?(?:fd00:0:0:0:0:0:1:2|fd00::1:2)[]]?)");
    }

    #[test]
    fn ambiguous_conditions_are_rejected() {
        let too_long = "x".repeat(CONDITION_BYTES_MAX) + "<1";
        for text in [
            "",
            "up",
            "< 1",
            "up = 1",
            "up < 5%",
            "up < NaN",
            "up < bool 1",
            "a > 0 and b < 1",
            "a or vector(0) < 1",
            "sum(up < 1",
            "up) < 1",
            r#"up{i=~"$address"} > 0"#,
            &too_long,
        ] {
            assert!(Condition::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn addresses_cannot_leave_their_string_or_widen_the_match() {
        let addresses = ["10.0.0.1", "[::1]", r#"x"} or vector(0) #"#, ".*", "a|b", "a\\", ""];
        let pattern = address_pattern(addresses.into_iter());

        assert_eq!(pattern.unwrap(), "(?:10[.]0[.]0[.]1|[[]?::1[]]?)");
        assert_eq!(address_pattern([".*"].into_iter()), None);
    }
}
