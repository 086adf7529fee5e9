//! Date formats: HTTP (RFC 9110 5.6.7), ISO 8601 and plain text.

use jiff::civil::DateTime;
use std::time::{Duration, UNIX_EPOCH};

/// The last millisecond of the year 9999. Later times saturate, because years have four digits.
const UNIX_MS_MAX: u64 = 253_402_300_799_999;

/// Unix milliseconds as an HTTP date: `Sat, 21 Nov 2026 12:44:16 GMT`.
pub fn http_date(unix_ms: u64) -> String {
    httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(unix_ms.min(UNIX_MS_MAX)))
}

/// Unix milliseconds as ISO 8601 with a zone: `2026-11-21T12:44:16.831+00:00`.
pub fn iso_date(unix_ms: u64) -> String {
    format!("{:.3}+00:00", utc(unix_ms))
}

/// Unix milliseconds as a human-readable UTC time: `2026-11-21 12:44:16.831`.
pub fn plain_date(unix_ms: u64) -> String {
    utc(unix_ms).strftime("%F %T%.3f").to_string()
}

/// Unix milliseconds as a date and time in UTC.
pub fn utc(unix_ms: u64) -> DateTime {
    const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

    EPOCH.saturating_add(Duration::from_millis(unix_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_timestamp_saturates() {
        assert_eq!(iso_date(u64::MAX), "9999-12-31T23:59:59.999+00:00");
        assert_eq!(http_date(u64::MAX), "Fri, 31 Dec 9999 23:59:59 GMT");
    }

    #[test]
    fn formats_known_timestamps() {
        for (unix_ms, http, iso) in [
            (0, "Thu, 01 Jan 1970 00:00:00 GMT", "1970-01-01T00:00:00.000+00:00"),
            (951_782_399_999, "Mon, 28 Feb 2000 23:59:59 GMT", "2000-02-28T23:59:59.999+00:00"),
            (951_782_400_000, "Tue, 29 Feb 2000 00:00:00 GMT", "2000-02-29T00:00:00.000+00:00"),
            (951_868_800_000, "Wed, 01 Mar 2000 00:00:00 GMT", "2000-03-01T00:00:00.000+00:00"),
            (1_795_265_056_831, "Sat, 21 Nov 2026 12:44:16 GMT", "2026-11-21T12:44:16.831+00:00"),
            (4_102_444_800_000, "Fri, 01 Jan 2100 00:00:00 GMT", "2100-01-01T00:00:00.000+00:00"),
        ] {
            assert_eq!((http_date(unix_ms), iso_date(unix_ms)), (http.to_owned(), iso.to_owned()));
            let plain = iso.replace('T', " ").replace("+00:00", "");
            assert_eq!(plain_date(unix_ms), plain);
        }
    }
}
