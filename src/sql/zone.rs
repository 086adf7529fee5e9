//! The time zone of a JDBC URL.
//!
//! Nacos polls for rows with `gmt_modified >= ?`, and Connector/J formats that time in the zone of
//! `serverTimezone`, whatever the database's own zone is.

use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// Java's three-letter ids that are not in the time zone database.
const SHORT_IDS: [(&str, &str); 11] = [
    ("AET", "Australia/Sydney"),
    ("BET", "America/Sao_Paulo"),
    ("BST", "Asia/Dhaka"),
    ("CST", "America/Chicago"),
    ("CTT", "Asia/Shanghai"),
    ("ECT", "Europe/Paris"),
    ("IST", "Asia/Kolkata"),
    ("JST", "Asia/Tokyo"),
    ("PLT", "Asia/Karachi"),
    ("PST", "America/Los_Angeles"),
    ("VST", "Asia/Ho_Chi_Minh"),
];

/// A value of `serverTimezone` or `connectionTimeZone`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JdbcZone {
    Local,
    Named(TimeZone),
    Fixed { offset_s: i32 },
}

impl JdbcZone {
    /// Accepts what Java's `ZoneId` does: `Asia/Shanghai`, `GMT+8`, `+08:00`.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "LOCAL" => return Some(Self::Local),
            "Z" | "UT" => return Some(Self::Fixed { offset_s: 0 }),
            _ => {}
        }
        let name = SHORT_IDS.iter().find(|(id, _)| *id == text).map_or(text, |(_, name)| name);
        // The built-in database gives all members the same zones, whatever their hosts have.
        if let Ok(zone) = TimeZoneDatabase::bundled().get(name)
            && !zone.is_unknown()
        {
            return Some(Self::Named(zone));
        }
        let prefixes = ["GMT", "UTC", "UT", ""];
        let offset = prefixes.iter().find_map(|prefix| text.strip_prefix(prefix))?;
        let (sign, digits) = match offset.split_at_checked(1)? {
            ("+", digits) => (1, digits),
            ("-", digits) => (-1, digits),
            _ => return None,
        };
        let (hours, minutes) = match digits.split_once(':') {
            Some(parts) => parts,
            None if digits.len() == 4 => digits.split_at_checked(2)?,
            None => (digits, "0"),
        };
        let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
        let offset_s = sign * (i32::from(hours) * 3_600 + i32::from(minutes) * 60);
        (hours <= 14 && minutes < 60).then_some(Self::Fixed { offset_s })
    }

    pub fn offset_s(&self) -> i32 {
        self.offset_s_at(Timestamp::now())
    }

    fn offset_s_at(&self, time: Timestamp) -> i32 {
        match self {
            Self::Local => TimeZone::system().to_offset(time).seconds(),
            Self::Named(zone) => zone.to_offset(time).seconds(),
            Self::Fixed { offset_s } => *offset_s,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offset_minutes(text: &str, month: u32) -> Option<i32> {
        let time = format!("2025-{month:02}-01T00:00Z").parse().unwrap();
        JdbcZone::parse(text).map(|zone| zone.offset_s_at(time) / 60)
    }

    #[test]
    fn zones_are_parsed_as_in_java() {
        for text in [
            "Asia/Shanghai",
            "asia/shanghai",
            "PRC",
            "CTT",
            "GMT+8",
            "GMT+08:00",
            "UTC+0800",
            "+8:00",
        ] {
            assert_eq!(offset_minutes(text, 1), Some(480), "{text}");
        }
        assert_eq!(
            [offset_minutes("UTC", 1), offset_minutes("GMT-03:30", 1)],
            [Some(0), Some(-210)]
        );
        assert_eq!(
            [1, 7].map(|month| offset_minutes("Europe/Berlin", month)),
            [Some(60), Some(120)]
        );
        for text in ["Mars/Olympus", "GMT+", "GMT+25", "+08:60", "8", "+é1é", "GMTé"] {
            assert_eq!(offset_minutes(text, 1), None, "{text}");
        }
    }
}
