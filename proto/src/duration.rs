//! Durations in user input, such as `90s`, `1.5s` or `1h30m`.
//!
//! The grammar includes that of PromQL, and that of Go down to microseconds.

use std::time::Duration;

const SECOND_NS: u128 = 1_000_000_000;

const UNITS_NS: [(&str, u128); 8] = [
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", SECOND_NS),
    ("m", 60 * SECOND_NS),
    ("h", 3_600 * SECOND_NS),
    ("d", 86_400 * SECOND_NS),
    ("w", 7 * 86_400 * SECOND_NS),
    ("y", 365 * 86_400 * SECOND_NS),
];

/// Further digits of a fraction are less than a nanosecond in every unit.
const FRACTION_DIGITS_MAX: usize = 18;

/// Parses one or several numbers, each with its unit. Saturates at [`Duration::MAX`].
pub fn parse(text: &str) -> Option<Duration> {
    let mut total = Duration::ZERO;
    let mut rest = text;

    loop {
        let (number, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (unit, unit_ns) = UNITS_NS.into_iter().find(|(unit, _)| tail.starts_with(unit))?;
        total = total.saturating_add(multiply(number, unit_ns)?);

        rest = &tail[unit.len()..];
        if rest.is_empty() {
            return Some(total);
        }
    }
}

/// Like [`parse`], but a single number without a unit means seconds.
pub fn parse_or_seconds(text: &str) -> Option<Duration> {
    multiply(text, SECOND_NS).or_else(|| parse(text))
}

/// Multiplies a decimal number by a unit, and rounds up to nanoseconds.
fn multiply(number: &str, unit_ns: u128) -> Option<Duration> {
    let number = number.strip_prefix('+').unwrap_or(number);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }

    let whole_ns = parse_digits(whole)?.saturating_mul(unit_ns);
    let (fraction, rest) = fraction.split_at_checked(fraction.len().min(FRACTION_DIGITS_MAX))?;
    parse_digits(rest)?;
    let fraction_ns =
        (parse_digits(fraction)? * unit_ns).div_ceil(10_u128.pow(fraction.len() as u32));

    let total_ns = whole_ns.saturating_add(fraction_ns);
    Some(Duration::from_nanos_u128(total_ns.min(Duration::MAX.as_nanos())))
}

/// No digits mean 0. Saturates.
fn parse_digits(text: &str) -> Option<u128> {
    text.chars().try_fold(0_u128, |value, digit| {
        Some(value.saturating_mul(10).saturating_add(digit.to_digit(10)?.into()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_added() {
        for (text, micros) in [
            ("0s", 0),
            ("67us", 67),
            ("120000ms", 120_000_000),
            ("+5s", 5_000_000),
            ("0.1s", 100_000),
            (".5m1.s", 31_000_000),
            ("1h30m", 5_400_000_000),
            ("1y1w1d", 373 * 86_400_000_000),
        ] {
            assert_eq!(parse(text), Some(Duration::from_micros(micros)), "{text}");
            assert_eq!(parse_or_seconds(text), parse(text), "{text}");
        }
        assert_eq!(parse(&format!("{0}.{0}h1s", "9".repeat(50))), Some(Duration::MAX));
    }

    #[test]
    fn a_bare_number_needs_a_default_unit() {
        assert_eq!(parse("1.5"), None);
        assert_eq!(parse_or_seconds("1.5"), Some(Duration::from_millis(1_500)));
    }

    #[test]
    fn other_text_is_rejected() {
        for text in
            ["", "s", ".s", "5x", "1m5", "-1s", "1.2.3s", "1e3s", "5 s", "5秒", "５s", "inf"]
        {
            assert_eq!(parse_or_seconds(text), None, "{text}");
        }
    }
}
