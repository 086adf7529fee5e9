//! Equivalents of Nacos' plugins, for all APIs: config encryption, change hooks and rate limits.

pub mod encryption;
pub mod format;
pub mod prometheus;
mod publish;
pub mod webhook;

pub use publish::hash_content;
use std::path::PathBuf;

/// The plugin settings. Read once at startup, and identical on every core.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PluginSettings {
    pub encryption: bool,
    /// Whether config contents are validated against their type, such as JSON or YAML.
    pub formats: bool,
    /// The types of configs that an import may contain; `None`: all.
    pub imported_types: Option<Vec<String>>,
    pub webhooks: Vec<webhook::Settings>,
    /// `None` if neither a webhook nor the metrics need the availability of services.
    pub service_alerts: Option<ServiceAlertSettings>,
    /// The server that evaluates the metric conditions of rollouts.
    pub prometheus: Option<prometheus::Prometheus>,
    /// The directory of the request and connection limit rules; `None`: no rules.
    pub rules: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServiceAlertSettings {
    /// How long a loss or a recovery lasts before it is reported.
    pub delay_ms: u64,
    /// A service that has lost more than this share of its available instances is degraded.
    pub loss_percent: u32,
    /// The most services with metrics of their own.
    pub metrics_max: usize,
}

impl ServiceAlertSettings {
    /// How often the services are checked.
    pub fn interval_ms(&self) -> u64 {
        (self.delay_ms / 6).min(5_000)
    }
}

impl Default for PluginSettings {
    fn default() -> Self {
        Self {
            encryption: true,
            formats: false,
            imported_types: None,
            webhooks: Vec::new(),
            service_alerts: None,
            prometheus: None,
            rules: None,
        }
    }
}

impl PluginSettings {
    pub fn may_import(&self, config_type: &str) -> bool {
        self.imported_types.as_ref().is_none_or(|types| types.iter().any(|it| it == config_type))
    }
}
