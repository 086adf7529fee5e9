//! Parses the long polls of 1.x clients (`http-api.md` 2.3).

use crate::config::rules::ConfigSettings;
use crate::config::switches::PollSwitches;
use crate::key::ConfigKey;
use crate::limits::POLL_MS_MAX;
use crate::message::config::PollItem;
use crate::message::result::CallError;
use crate::validate;
use nacre_proto::long_poll;

/// Parses the decoded parameter `Listening-Configs`.
pub fn parse_items(text: &str, rules: &ConfigSettings) -> Result<Vec<PollItem>, CallError> {
    let probes = long_poll::parse(text).ok_or_else(|| CallError::invalid("invalid probeModify"))?;
    let to_item = |probe: long_poll::ListenRecord<'_>| {
        let parts = [Some(probe.data_id), Some(probe.group), Some(probe.tenant)];
        let name = validate::config::validate_poll_name(parts, rules)?;
        let with_tenant = !probe.tenant.trim().is_empty();
        Ok(PollItem { key: ConfigKey::from_valid(name), md5: probe.md5.into(), with_tenant })
    };
    probes.into_iter().map(to_item).collect()
}

pub fn poll_hold_time_ms(timeout_ms: i64, switches: PollSwitches) -> u32 {
    let PollSwitches { early_ms, hold_ms_min, fixed_ms } = switches;
    let hold = fixed_ms.unwrap_or_else(|| timeout_ms.saturating_sub(early_ms)).max(hold_ms_min);
    hold.clamp(0, i64::from(POLL_MS_MAX)) as u32
}
