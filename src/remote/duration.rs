//! The durations in flags, such as `90s` or `1h30m`.

use nacre_proto::duration;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The longest timeout, in seconds.
pub(crate) const TIMEOUT_SECONDS_MAX: u64 = 86_400;

fn whole_seconds(duration: Duration) -> u64 {
    duration.as_secs().saturating_add(u64::from(duration.subsec_nanos() > 0))
}

/// Parses a duration that needs a unit, and rounds it up to seconds.
pub(crate) fn parse_duration_seconds(text: &str) -> Result<u32, String> {
    let seconds = duration::parse(text).and_then(|it| whole_seconds(it).try_into().ok());
    seconds.ok_or_else(|| format!("invalid duration '{text}': expected a number and s, m, h or d"))
}

/// Parses a duration in which a number without a unit means seconds.
fn parse_within(text: &str, seconds: &RangeInclusive<u64>) -> Result<Duration, String> {
    let duration = duration::parse_or_seconds(text);
    duration.filter(|it| seconds.contains(&whole_seconds(*it))).ok_or_else(|| {
        let (least, most) = (seconds.start(), seconds.end());
        format!("expected a duration from {least}s to {most}s, such as 30s or 1m")
    })
}

pub(crate) fn parse_timeout(text: &str) -> Result<Duration, String> {
    parse_within(text, &(1..=TIMEOUT_SECONDS_MAX))
}

/// Returns the parser of a flag that takes seconds in `range`, or a duration with units, which it
/// rounds up to seconds.
pub fn seconds_in(
    range: RangeInclusive<u64>,
) -> impl Fn(&str) -> Result<u64, String> + Clone + Send + Sync + 'static {
    move |text| parse_within(text, &range).map(whole_seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_optional_only_where_seconds_were_released() {
        let parse = seconds_in(1..=7_200);
        for (text, seconds) in [("5", 5), ("5s", 5), ("1h30m", 5_400), ("1.5s", 2)] {
            assert_eq!(parse(text), Ok(seconds), "{text}");
        }
        for text in ["", "0", "0s", "3h", "s", "5x", "1m5", "-1s", "5秒", "9999999999999999d"] {
            assert!(parse(text).is_err(), "{text}");
        }

        assert_eq!(parse_timeout("500ms"), Ok(Duration::from_millis(500)));
        assert!(parse_duration_seconds("90").is_err());
    }
}
