//! Switches that operators set by publishing the ordinary config `com.alibaba.nacos.meta.switch` in
//! the default group and namespace (`config.md` 15). `metadata.clientIpWhitelist` is ignored, since
//! Nacos reads it but never uses it.

use crate::config::table::Tables;
use crate::key::{ConfigName, DEFAULT_GROUP, PUBLIC};

pub const SWITCHES_CONFIG: ConfigName<'static> = ConfigName {
    data_id: "com.alibaba.nacos.meta.switch",
    group: DEFAULT_GROUP,
    namespace: PUBLIC,
};

/// Maximum content size; a larger switches config is ignored, because every long poll parses it.
const BYTES_MAX: usize = 4_096;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PollSwitches {
    /// `fixedDelayTime`: a long poll completes this many milliseconds before the client's timeout.
    pub early_ms: i64,
    /// `MIN_LONG_POOLING_TIMEOUT`: the minimum time for which a long poll is held, in ms.
    pub hold_ms_min: i64,
    /// The hold time of all long polls in ms: `fixedPollingInertval`, if `fixedPolling` is on.
    pub fixed_ms: Option<i64>,
}

impl Default for PollSwitches {
    fn default() -> Self {
        Self { early_ms: 500, hold_ms_min: 10_000, fixed_ms: None }
    }
}

impl PollSwitches {
    /// Reads the current switches. Costs only one table lookup if their config does not exist.
    pub fn load(tables: &Tables) -> Self {
        let slot = tables.slot(SWITCHES_CONFIG.slot());
        let formal = slot.get(SWITCHES_CONFIG).and_then(|entry| entry.formal.as_ref());
        let formal = formal.filter(|formal| formal.escaped.len() <= BYTES_MAX);
        formal.map(|formal| Self::parse(&formal.content())).unwrap_or_default()
    }

    /// Parses lines `name=value`; malformed ones are ignored.
    fn parse(text: &str) -> Self {
        let (mut switches, mut is_fixed, mut interval_ms) = (Self::default(), false, 10_000);
        for line in text.lines() {
            let Some((name, value)) = line.split_once('=') else { continue };
            let value = value.trim();
            let number = value.parse::<i32>().map(i64::from);
            match (name.trim(), number) {
                ("fixedDelayTime" | "FIXED_DELAY_TIME", Ok(number)) => switches.early_ms = number,
                ("MIN_LONG_POOLING_TIMEOUT", Ok(number)) => switches.hold_ms_min = number,
                ("fixedPollingInertval", Ok(number)) => interval_ms = number,
                ("fixedPolling", _) => is_fixed = value.eq_ignore_ascii_case("true"),
                _ => {}
            }
        }
        switches.fixed_ms = is_fixed.then_some(interval_ms);
        switches
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validate::poll::poll_hold_time_ms;

    #[test]
    fn valid_switch_lines_apply_and_malformed_ones_are_ignored() {
        let hold_time = |text: &str| poll_hold_time_ms(30_000, PollSwitches::parse(text));
        for (text, expected) in [
            ("", 29_500),
            ("fixedDelayTime=1000", 29_000),
            ("# a note\n FIXED_DELAY_TIME = 0 \nMIN_LONG_POOLING_TIMEOUT=5", 30_000),
            ("MIN_LONG_POOLING_TIMEOUT=40000", 40_000),
            ("fixedPolling=true", 10_000),
            ("fixedPolling=true\nfixedPollingInertval=12000", 12_000),
            ("fixedDelayTime=soon\nMIN_LONG_POOLING_TIMEOUT\nother=1", 29_500),
            ("fixedDelayTime=99999999999", 29_500),
            ("MIN_LONG_POOLING_TIMEOUT=-5\nfixedDelayTime=40000", 0),
        ] {
            assert_eq!(hold_time(text), expected, "{text:?}");
        }
        assert_eq!(PollSwitches::load(&Tables::default()), PollSwitches::default());
    }
}
