//! Switches: settings that an operator changes while the cluster runs (`ops.md` 8, `naming.md` 13).
//!
//! Values are stored as they were given, entry by entry, so a new default in a later version takes
//! effect wherever no value was set. [`SharedSwitches`] is read by every core without sending a
//! message. A value set "for this node only" overrides the replicated one until the node stops or
//! the entry is set for all nodes.

use arc_swap::{ArcSwap, Guard};
use nacre_proto::health::HealthParams;
use std::ops::Deref;
use std::sync::Arc;

/// Maximum bytes of one value: enough for a list of some hundred limited paths.
pub const SWITCH_VALUE_BYTES_MAX: usize = 16_384;

/// Entries that are accepted but have no effect, as in Nacos.
const NO_OP_ENTRIES: [&str; 2] = [BASELINES_ENTRY, "doubleWriteEnabled"];

/// The switch that stores each user's baseline password fingerprint (`auth.md` 4.1). Every release
/// replicates this value without interpreting it, so storing them needs no new cluster version.
pub const BASELINES_ENTRY: &str = "batch";

/// The client names that the `pushVersion` entry accepts.
pub const PUSH_CLIENTS: [&str; 5] = ["go", "java", "python", "c", "csharp"];

pub const STATUSES: [&str; 6] = ["UP", "DOWN", "STARTING", "PAUSED", "WRITE_ONLY", "READ_ONLY"];

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CheckInterval {
    /// Longest and shortest time between two checks of an instance, ms.
    pub max_ms: u32,
    pub min_ms: u32,
    /// Weight of the last interval in the next one, 0 to 1.
    pub factor: f64,
}

/// Blocked URL prefixes, each with the HTTP status code to return.
pub type LimitedUrls = Box<[(Box<str>, u16)]>;

/// The effective values of all switches. Names and units are Nacos'.
#[derive(Debug, Clone, PartialEq)]
pub struct Switches {
    pub distro_threshold: f32,
    /// The heartbeat interval that is sent to clients, ms, unless their metadata sets one.
    pub client_beat_interval_ms: i64,
    /// The `pushVersion` of each client, in the order of [`PUSH_CLIENTS`].
    pub push_versions: [Box<str>; PUSH_CLIENTS.len()],
    /// The `cacheMillis` value sent in instance lists; `None` uses the node's setting.
    pub push_cache_ms: Option<i64>,
    pub default_cache_ms: i64,
    pub masters: Option<Box<str>>,
    pub distro_enabled: bool,
    pub health_check_enabled: bool,
    pub push_enabled: bool,
    pub service_status_period_ms: i64,
    pub server_status_period_ms: i64,
    /// Number of equal results in a row after which an instance's health changes.
    pub check_times: u16,
    pub disable_add_ip: bool,
    pub send_beat_only: bool,
    pub enable_standalone: bool,
    /// URL prefixes (path and query) that are blocked, each with the status code to return.
    pub limited_urls: LimitedUrls,
    pub http: CheckInterval,
    pub tcp: CheckInterval,
    pub mysql: CheckInterval,
    /// The server status that an operator has forced; one of [`STATUSES`].
    pub overridden_status: Option<&'static str>,
    pub default_instance_ephemeral: bool,
    pub distro_server_expired_ms: i64,
    pub light_beat_enabled: bool,
    pub auto_change_health_check_enabled: bool,
}

impl Default for Switches {
    fn default() -> Self {
        Self {
            distro_threshold: 0.7,
            client_beat_interval_ms: 5_000,
            push_versions: ["0.1.0", "0.1.0", "0.4.3", "1.0.12", "0.9.0"].map(Into::into),
            push_cache_ms: None,
            default_cache_ms: 3_000,
            masters: None,
            distro_enabled: true,
            health_check_enabled: true,
            push_enabled: true,
            service_status_period_ms: 5_000,
            server_status_period_ms: 2_000,
            check_times: 3,
            disable_add_ip: false,
            send_beat_only: false,
            enable_standalone: true,
            limited_urls: Box::default(),
            http: CheckInterval { max_ms: 5_000, min_ms: 500, factor: 0.85 },
            tcp: CheckInterval { max_ms: 5_000, min_ms: 1_000, factor: 0.75 },
            mysql: CheckInterval { max_ms: 3_000, min_ms: 2_000, factor: 0.65 },
            overridden_status: None,
            default_instance_ephemeral: true,
            distro_server_expired_ms: 10_000,
            light_beat_enabled: true,
            auto_change_health_check_enabled: true,
        }
    }
}

/// An invalid switch name or value. The messages are Nacos' where it has one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SwitchError {
    #[error("unknown switch entry: {0}")]
    UnknownEntry(String),
    #[error("For input string: \"{0}\"")]
    NotANumber(String),
    #[error("{0}")]
    InvalidValue(String),
}

impl From<SwitchError> for std::borrow::Cow<'static, str> {
    fn from(error: SwitchError) -> Self {
        error.to_string().into()
    }
}

impl Switches {
    pub fn set(&mut self, entry: &str, value: &str) -> Result<(), SwitchError> {
        if value.len() > SWITCH_VALUE_BYTES_MAX {
            return Err(invalid_value(format!(
                "value is longer than {SWITCH_VALUE_BYTES_MAX} bytes"
            )));
        }
        match entry {
            "pushVersion" => self.set_push_version(value),
            "masters" => {
                self.masters = (!value.trim().is_empty()).then(|| value.into());
                Ok(())
            }
            "limitedUrlMap" => {
                self.limited_urls = parse_limited_urls(value)?;
                Ok(())
            }
            "overriddenServerStatus" => {
                self.overridden_status = parse_status(value)?;
                Ok(())
            }
            "distroThreshold" => {
                let threshold: f32 = value.trim().parse().map_err(|_| not_a_number_error(value))?;
                if threshold.is_nan() || threshold <= 0.0 {
                    return Err(invalid_value(format!(
                        "distroThreshold can not be zero or negative: {value}"
                    )));
                }
                self.distro_threshold = threshold;
                Ok(())
            }
            "healthCheckTimes" => {
                let times = parse_integer(value, i64::MIN, "")?;
                self.check_times = u16::try_from(times.max(1)).unwrap_or(u16::MAX);
                Ok(())
            }
            "httpHealthParams" | "tcpHealthParams" | "mysqlHealthParams" => {
                self.set_check_interval(entry, value)
            }
            _ if NO_OP_ENTRIES.contains(&entry) => Ok(()),
            _ => match self.flag_mut(entry) {
                Some(flag) => {
                    *flag = value.eq_ignore_ascii_case("true");
                    Ok(())
                }
                None => self.set_duration(entry, value),
            },
        }
    }

    fn flag_mut(&mut self, entry: &str) -> Option<&mut bool> {
        Some(match entry {
            "distro" => &mut self.distro_enabled,
            "check" => &mut self.health_check_enabled,
            "pushEnabled" => &mut self.push_enabled,
            "disableAddIP" => &mut self.disable_add_ip,
            "sendBeatOnly" => &mut self.send_beat_only,
            "enableStandalone" => &mut self.enable_standalone,
            "defaultInstanceEphemeral" => &mut self.default_instance_ephemeral,
            "lightBeatEnabled" => &mut self.light_beat_enabled,
            "autoChangeHealthCheckEnabled" => &mut self.auto_change_health_check_enabled,
            _ => return None,
        })
    }

    fn set_duration(&mut self, entry: &str, value: &str) -> Result<(), SwitchError> {
        match entry {
            "clientBeatInterval" => {
                self.client_beat_interval_ms =
                    parse_integer(value, 1, "clientBeatInterval is too small")?;
            }
            "pushCacheMillis" => {
                let text = "min cache time for http or tcp is too small(<10000)";
                self.push_cache_ms = Some(parse_integer(value, 10_000, text)?);
            }
            "defaultCacheMillis" => {
                let text = "min default cache time  is too small(<1000)";
                self.default_cache_ms = parse_integer(value, 1_000, text)?;
            }
            "serviceStatusSynchronizationPeriodMillis" => {
                let text = "serviceStatusSynchronizationPeriodMillis is too small(<5000)";
                self.service_status_period_ms = parse_integer(value, 5_000, text)?;
            }
            "serverStatusSynchronizationPeriodMillis" => {
                // Nacos' message says 15000, but Nacos enforces 1000.
                let text = "serverStatusSynchronizationPeriodMillis is too small(<15000)";
                self.server_status_period_ms = parse_integer(value, 1_000, text)?;
            }
            "distroServerExpiredMillis" => {
                self.distro_server_expired_ms = parse_integer(value, i64::MIN, "")?;
            }
            _ => return Err(SwitchError::UnknownEntry(truncate_text(entry))),
        }
        Ok(())
    }

    fn set_push_version(&mut self, value: &str) -> Result<(), SwitchError> {
        let error =
            || invalid_value("illegal push version, must be <java|python|c|go|csharp>:<x.y.z>");
        let (client, version) = value.split_once(':').ok_or_else(error)?;
        let at = PUSH_CLIENTS.iter().position(|name| *name == client).ok_or_else(error)?;
        let mut parts = version.split('.');
        let is_number = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
        if parts.clone().count() != 3 || !parts.all(is_number) {
            return Err(invalid_value("illegal version, must match: ^\\d+\\.\\d+\\.\\d+$"));
        }
        self.push_versions[at] = version.into();
        Ok(())
    }

    fn set_check_interval(&mut self, entry: &str, value: &str) -> Result<(), SwitchError> {
        let params =
            HealthParams::parse(value).map_err(|error| invalid_value(error.to_string()))?;
        let HealthParams { max, min, factor } =
            params.ok_or_else(|| invalid_value("null is no health params"))?;
        if max < 3_000 {
            return Err(invalid_value("max check time for http or tcp is too small(<3000)"));
        }
        if min < 500 {
            return Err(invalid_value("min check time for http or tcp is too small(<500)"));
        }
        if !(0.0..=1.0).contains(&factor) {
            return Err(invalid_value("malformed factor"));
        }
        // The casts cannot overflow: the parser accepts only values of Java's `int`.
        let interval = CheckInterval { max_ms: max.max(min) as u32, min_ms: min as u32, factor };
        match entry {
            "httpHealthParams" => self.http = interval,
            "tcpHealthParams" => self.tcp = interval,
            _ => self.mysql = interval,
        }
        Ok(())
    }
}

fn truncate_text(text: &str) -> String {
    text.chars().take(64).collect()
}

fn invalid_value(reason: impl Into<String>) -> SwitchError {
    SwitchError::InvalidValue(reason.into())
}

fn not_a_number_error(value: &str) -> SwitchError {
    SwitchError::NotANumber(truncate_text(value))
}

fn parse_integer(value: &str, min: i64, too_small: &str) -> Result<i64, SwitchError> {
    let number: i64 = value.trim().parse().map_err(|_| not_a_number_error(value))?;
    if number < min { Err(invalid_value(too_small)) } else { Ok(number) }
}

fn parse_limited_urls(value: &str) -> Result<LimitedUrls, SwitchError> {
    let mut urls = Vec::new();
    for item in value.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        let (url, code) = item
            .split_once(':')
            .ok_or_else(|| invalid_value("malformed limitedUrlMap: url:status,…"))?;
        if url.is_empty() {
            return Err(invalid_value("url can not be empty"));
        }
        match code.trim().parse::<u16>() {
            Ok(200) => return Err(invalid_value("illegal normal status code: 200")),
            Ok(code @ 100..1_000) => urls.push((url.into(), code)),
            _ => {
                return Err(invalid_value(format!("illegal status code: {}", truncate_text(code))));
            }
        }
    }
    Ok(urls.into())
}

/// Parses an overridden server status. Blank and `null` clear it.
fn parse_status(value: &str) -> Result<Option<&'static str>, SwitchError> {
    let value = value.trim();
    if value.is_empty() || value == "null" {
        return Ok(None);
    }
    let status = STATUSES.iter().find(|status| **status == value);
    status.map(|status| Some(*status)).ok_or_else(|| {
        invalid_value(format!("illegal server status, must be one of {}", STATUSES.join(", ")))
    })
}

/// The (name, value) switches set by operators, in order. Only `pushVersion` repeats, once per SDK.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SwitchValues(Vec<(Box<str>, Box<str>)>);

impl SwitchValues {
    /// Sets a switch, replacing its previous value. An invalid name or value changes nothing.
    pub fn put(&mut self, entry: &str, value: &str) -> Result<(), SwitchError> {
        self.to_switches().set(entry, value)?;
        self.0.retain(|(old_entry, old_value)| !is_same_switch(old_entry, old_value, entry, value));
        self.0.push((entry.into(), value.into()));
        Ok(())
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(entry, value)| (&**entry, &**value))
    }

    pub fn to_switches(&self) -> Switches {
        let mut switches = Switches::default();
        for (entry, value) in self.iter() {
            // Ignore unknown switches, which a newer nacre release may have stored.
            let _ = switches.set(entry, value);
        }
        switches
    }

    pub(crate) fn push_unchecked(&mut self, entry: &str, value: &str) {
        self.0.push((entry.into(), value.into()));
    }

    fn contains(&self, entry: &str, value: &str) -> bool {
        self.iter().any(|pair| pair == (entry, value))
    }
}

fn is_same_switch(old_entry: &str, old_value: &str, entry: &str, value: &str) -> bool {
    let client = |value: &str| value.split(':').next().unwrap_or_default().to_owned();
    old_entry == entry && (entry != "pushVersion" || client(old_value) == client(value))
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct SwitchSnapshot {
    replicated: SwitchValues,
    /// Entries set on this node only.
    local: SwitchValues,
    effective: Switches,
}

impl SwitchSnapshot {
    /// The replicated value of [`BASELINES_ENTRY`]; empty if it was never set.
    pub fn credential_baselines(&self) -> &str {
        let found = self.replicated.iter().find(|(entry, _)| *entry == BASELINES_ENTRY);
        found.map_or("", |(_, value)| value)
    }
}

impl Deref for SwitchSnapshot {
    type Target = Switches;

    fn deref(&self) -> &Switches {
        &self.effective
    }
}

impl SwitchSnapshot {
    fn new(replicated: SwitchValues, local: SwitchValues) -> Self {
        let mut effective = replicated.to_switches();
        for (entry, value) in local.iter() {
            let _ = effective.set(entry, value);
        }
        Self { replicated, local, effective }
    }
}

#[derive(Debug, Default)]
pub struct SharedSwitches(ArcSwap<SwitchSnapshot>);

impl SharedSwitches {
    /// The current switches. Drop the guard before the event loop iteration ends.
    pub fn load(&self) -> Guard<Arc<SwitchSnapshot>> {
        self.0.load()
    }

    /// Sets an entry on this node only, until the node stops or the entry is set for all nodes.
    pub fn set_local(&self, entry: &str, value: &str) -> Result<(), SwitchError> {
        Switches::default().set(entry, value)?;
        self.0.rcu(|current| {
            let mut local = current.local.clone();
            let _ = local.put(entry, value);
            SwitchSnapshot::new(current.replicated.clone(), local)
        });
        Ok(())
    }

    /// Makes the replicated entries visible to all cores. Only the Raft core calls it.
    pub(crate) fn store_replicated(&self, replicated: &SwitchValues) {
        self.0.rcu(|current| {
            let mut local = current.local.clone();
            for (entry, value) in replicated.iter() {
                if !current.replicated.contains(entry, value) {
                    local.0.retain(|(old_entry, old_value)| {
                        !is_same_switch(old_entry, old_value, entry, value)
                    });
                }
            }
            SwitchSnapshot::new(replicated.clone(), local)
        });
    }
}

#[cfg(test)]
mod tests;
