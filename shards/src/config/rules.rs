//! Settings of the config module. They are read once at startup.

use crate::codec::{DecodeError, Reader, Writer};
use crate::naming::rules::NamingSettings;
use crate::retention::{Retention, RetentionSetting};

/// Effective settings of the config module. `Default` returns the defaults of Nacos.
#[derive(Debug, Clone, PartialEq)]
pub struct ConfigSettings {
    /// Whether request parameters are validated (`nacos.core.param.check.enabled`).
    pub param_check: bool,
    /// `maxContent`: maximum length of a config's content, in UTF-16 units.
    pub content_units_max: usize,
    /// `nacos.config.gray.version.max.count`: maximum number of gray releases of one config.
    pub grays_max: u32,
    /// `nacos.config.retention.days`: how many days config history is kept.
    pub retention_days: u32,
    /// `nacre.config.history.max-entries`: maximal history rows of one config.
    pub history_entries_max: u32,
    /// `nacre.config.history.max-bytes`: maximum total size of all config history.
    pub history_bytes_max: u64,
    /// The default quotas (`defaultClusterQuota`, `defaultTenantQuota`, `defaultMaxSize`) if
    /// `isCapacityLimitCheck` is on. With `None`, usage is counted but not limited.
    pub quotas: Option<DefaultQuotas>,
    /// `nacos.config.push.timeout`: time to acknowledge a notification, ms.
    pub push_timeout_ms: u32,
    /// `nacos.config.push.maxRetryTime`: retries of a notification before the connection is closed.
    pub push_tries_max: u8,
    /// `nacos.config.push.batchSize`: names in one batch of a fuzzy watch.
    pub fuzzy_batch_size: usize,
    /// `nacos.config.fuzzy.watch.max.pattern.count`: maximum watched patterns per home core.
    pub fuzzy_patterns_max: usize,
    /// `nacos.config.fuzzy.watch.max.pattern.match.config.count`: maximum names sent per pattern.
    pub fuzzy_matches_max: usize,
}

impl Default for ConfigSettings {
    fn default() -> Self {
        Self {
            param_check: NamingSettings::default().param_check,
            content_units_max: 10_485_760,
            grays_max: 10,
            retention_days: 30,
            history_entries_max: 1_000,
            history_bytes_max: 1 << 30,
            quotas: None,
            push_timeout_ms: 3_000,
            push_tries_max: 50,
            fuzzy_batch_size: 20,
            fuzzy_patterns_max: 20,
            fuzzy_matches_max: 500,
        }
    }
}

impl ConfigSettings {
    /// The limits by this node's settings alone. A write uses [`Limits::with_peers`].
    pub fn limits(&self) -> Limits {
        Limits {
            grays_max: self.grays_max,
            history_entries_max: self.history_entries_max,
            history_bytes_max: self.history_bytes_max,
            quotas: self.quotas,
        }
    }
}

/// The config limits of the node that proposes a command. They are included in the command, because
/// settings may differ between nodes but the command must have the same result on each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    pub grays_max: u32,
    /// Maximum history rows per config, or [`Self::NO_HISTORY`].
    pub history_entries_max: u32,
    pub history_bytes_max: u64,
    /// `None`: capacity is not enforced.
    pub quotas: Option<DefaultQuotas>,
}

/// Default capacity limits for namespaces and groups that have no quota set (`config.md` 12).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DefaultQuotas {
    pub cluster: u32,
    pub namespace: u32,
    pub content_bytes: u32,
}

impl DefaultQuotas {
    pub const NACOS: Self = Self { cluster: 100_000, namespace: 200, content_bytes: 102_400 };
}

impl Limits {
    /// Value of `history_entries_max` that disables history and removes the config's rows.
    pub const NO_HISTORY: u32 = 0;

    /// Raises the history's limits to the most generous ones among the cluster's members.
    #[must_use]
    pub fn with_peers(self, retention: &Retention) -> Self {
        let entries = self.history_entries_max.into();
        let entries = retention.most_generous(RetentionSetting::HistoryEntries, entries);
        let bytes = retention.most_generous(RetentionSetting::HistoryBytes, self.history_bytes_max);
        Self {
            history_entries_max: entries.try_into().unwrap_or(u32::MAX),
            history_bytes_max: bytes,
            ..self
        }
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.u64(u64::from(self.grays_max));
        writer.u64(u64::from(self.history_entries_max));
        writer.u64(self.history_bytes_max);
        match self.quotas {
            None => writer.u8(0),
            Some(quotas) => {
                writer.u8(1);
                writer.u64(u64::from(quotas.cluster));
                writer.u64(u64::from(quotas.namespace));
                writer.u64(u64::from(quotas.content_bytes));
            }
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let grays_max = reader.u32()?;
        let history_entries_max = reader.u32()?;

        Ok(Self {
            grays_max,
            history_entries_max,
            history_bytes_max: reader.u64()?,
            quotas: match reader.u8()? {
                0 => None,
                1 => Some(DefaultQuotas {
                    cluster: reader.u32()?,
                    namespace: reader.u32()?,
                    content_bytes: reader.u32()?,
                }),
                _ => return Err("an invalid flag for quotas"),
            },
        })
    }
}
