//! The times of `--since` and `--until`.

use crate::duration::parse_duration_seconds;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{Timestamp, ZonedDateTime};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeSpec {
    Ago { seconds: u32 },
    At { date: Option<Date>, time: Time, zone: Option<Offset> },
}

impl TimeSpec {
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let ago = parse_duration_seconds(text).ok().map(|seconds| Self::Ago { seconds });
        ago.or_else(|| parse_time(text.trim()))
            .or_else(|| parse_unix_ms(text.trim()))
            .ok_or("expected a duration such as 2h, or a time such as 03:00 or 2026-05-17T03:00Z")
    }

    /// The Unix times that this can mean, in order. Without a date, those are around `near_ms`.
    fn candidates(self, now: &ZonedDateTime, near_ms: i64) -> Vec<i64> {
        let (date, time, zone) = match self {
            Self::Ago { seconds } => {
                return vec![now.timestamp().as_millisecond() - i64::from(seconds) * 1_000];
            }
            Self::At { date, time, zone } => (date, time, zone),
        };
        let zone = zone.map_or_else(|| now.time_zone().clone(), TimeZone::fixed);

        let near = (-2..=2).filter_map(|days| to_utc(near_ms + days * 86_400_000));
        let dates = date.map_or_else(|| near.map(|it| it.date()).collect(), |date| vec![date]);
        let to_unix_ms = |date: Date| {
            let at = zone.to_ambiguous_timestamp(date.to_datetime(time));
            let is_skipped = matches!(at.offset(), AmbiguousOffset::Gap { .. });
            at.later().ok().filter(|_| !is_skipped).map(Timestamp::as_millisecond)
        };
        dates.into_iter().filter_map(to_unix_ms).collect()
    }

    /// The latest meaning that is not in the future, or else the only one.
    fn most_recent(self, now: &ZonedDateTime) -> Option<i64> {
        let now_ms = now.timestamp().as_millisecond();
        let all = self.candidates(now, now_ms);
        all.iter().rfind(|time| **time <= now_ms).or(all.first()).copied()
    }
}

fn to_utc(unix_ms: i64) -> Option<DateTime> {
    Timestamp::from_millisecond(unix_ms).ok().map(|time| Offset::UTC.to_datetime(time))
}

/// Parses a time from the output of `--json`. A shorter number is more likely a duration.
fn parse_unix_ms(text: &str) -> Option<TimeSpec> {
    const DIGITS: usize = 13;

    let at = to_utc(text.parse().ok().filter(|_| text.len() == DIGITS)?)?;
    Some(TimeSpec::At { date: Some(at.date()), time: at.time(), zone: Some(Offset::UTC) })
}

fn parse_time(text: &str) -> Option<TimeSpec> {
    let (date, rest) = match parse_prefix("%F", text) {
        Some((date, "")) => (Some(date.to_date().ok()?), "00:00"),
        Some((date, rest)) => (Some(date.to_date().ok()?), rest.strip_prefix(['T', ' '])?),
        None => (None, text),
    };
    let (time, rest) = parse_prefix("%T%.f", rest).or_else(|| parse_prefix("%R", rest))?;

    let zone = match rest.trim() {
        "" => None,
        "Z" | "UTC" => Some(Offset::UTC),
        offset => {
            let parse = |format| BrokenDownTime::parse(format, offset).ok()?.offset();
            Some(parse("%:z").or_else(|| parse("%z")).filter(|it| it.seconds().abs() < 86_400)?)
        }
    };
    Some(TimeSpec::At { date, time: time.to_time().ok()?, zone })
}

/// Returns the parsed fields, and the rest of the text.
fn parse_prefix<'a>(format: &str, text: &'a str) -> Option<(BrokenDownTime, &'a str)> {
    let (fields, length) = BrokenDownTime::parse_prefix(format, text).ok()?;
    Some((fields, text.get(length..)?))
}

/// Returns the period in Unix milliseconds. A time of day is its most recent occurrence, but as
/// the end of a period with a fixed start it is the first one after that start.
pub fn resolve(
    since: Option<TimeSpec>,
    until: Option<TimeSpec>,
    now: &ZonedDateTime,
) -> Result<(u64, Option<u64>), String> {
    let is_local = |time: &TimeSpec| matches!(time, TimeSpec::At { zone: None, .. });
    if now.time_zone().is_unknown() && since.iter().chain(&until).any(is_local) {
        return Err("TZ names no known time zone: correct it, or add a zone to the time".to_owned());
    }

    let start = since.map_or(Some(0), |since| since.most_recent(now));
    let start = start.ok_or("--since: the clocks skipped this time; add a zone")?.max(0);
    let Some(until) = until else { return Ok((start as u64, None)) };

    let end = match since {
        Some(TimeSpec::At { .. }) => {
            until.candidates(now, start).into_iter().find(|it| *it > start)
        }
        _ => until.most_recent(now).filter(|it| *it > start),
    };
    Ok((start as u64, Some(end.ok_or("--until must be later than --since")? as u64)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_local_and_recent() {
        let at = |time| format!("2026-05-{time}[+08:00]").parse::<ZonedDateTime>().unwrap();
        let period = |since, until| {
            resolve(TimeSpec::parse(since).ok(), TimeSpec::parse(until).ok(), &at("17T03:10"))
        };

        for (since, until, expected) in [
            ("03:00", "03:30", ["17T03:00", "17T03:30"]),
            ("23:00", "01:00", ["16T23:00", "17T01:00"]),
            ("04:00", "05:00:00", ["16T04:00", "16T05:00"]),
            ("19:00Z", "5m", ["17T03:00", "17T03:05"]),
            ("2d1h", "02:00", ["15T02:10", "17T02:00"]),
            ("2026-05-10", "2026-05-10T03:00:00.000+02:00", ["10T00:00", "10T09:00"]),
            ("2026-5-10 3:00 +0800", "3:30", ["10T03:00", "10T03:30"]),
            ("2026-05-10 03:00", "03:30", ["10T03:00", "10T03:30"]),
        ] {
            let [start, end] = expected.map(|time| at(time).timestamp().as_millisecond() as u64);
            assert_eq!(period(since, until), Ok((start, Some(end))), "{since}");
        }

        assert!(period("1h", "2h").is_err());
        for invalid in ["", "2", "25:00", "03:00 soon", "2026-13-01", "2026-02-30", "03:00+25:00"] {
            assert!(TimeSpec::parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_repeated_time_is_the_later_one_and_a_skipped_time_is_an_error() {
        let now: ZonedDateTime = "2026-12-01T00:00[Europe/Berlin]".parse().unwrap();
        let start = |since| resolve(TimeSpec::parse(since).ok(), None, &now);

        assert_eq!(start("2026-10-25 02:30"), start("2026-10-25 01:30Z"));
        assert!(start("2026-03-29 02:30").unwrap_err().contains("skipped"));
    }

    #[test]
    fn a_local_time_needs_a_known_zone() {
        let now = Timestamp::UNIX_EPOCH.to_zoned_datetime(TimeZone::unknown());
        let start = |since| resolve(TimeSpec::parse(since).ok(), None, &now);

        assert!(start("03:00").unwrap_err().contains("TZ"));
        assert!(start("03:00Z").is_ok() && start("2h").is_ok());
    }
}
