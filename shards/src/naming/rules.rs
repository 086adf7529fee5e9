//! Settings of the naming module. They are read once at startup and equal on every core.

use crate::health::policy::Policy;

/// The effective settings of the naming module. The defaults are those of Nacos.
#[derive(Debug, Clone, PartialEq)]
pub struct NamingSettings {
    /// `nacos.core.param.check.enabled`.
    pub param_check: bool,
    /// `nacos.naming.service.metadata.length`: UTF-16 units of all keys and values of one instance.
    pub metadata_units_max: usize,
    /// `nacos.naming.fuzzy.watch.max.pattern.count`: patterns of one namespace.
    pub fuzzy_patterns_max: usize,
    /// `nacos.naming.fuzzy.watch.max.pattern.match.service.count`: names kept per pattern.
    pub fuzzy_matches_max: usize,
    /// `nacos.naming.clean.empty-service.interval`: time between two scans, ms.
    pub empty_scan_ms: u64,
    /// `nacos.naming.clean.empty-service.expired-time`: minimum age of an empty service, ms.
    pub empty_expired_ms: u64,
    /// `nacos.naming.clean.expired-metadata.interval`: time between two scans for overrides of
    /// instances that are not registered, ms.
    pub metadata_scan_ms: u64,
    /// `nacos.naming.clean.expired-metadata.expired-time`: how long unused settings and overrides
    /// are kept, ms.
    pub expired_metadata_ms: u64,
    /// `defaultPushCacheMillis`: the `cacheMillis` sent to clients.
    pub cache_ms: u64,
    /// `nacos.naming.expireInstance`: whether an instance without heartbeats is removed after its
    /// own timeout. If not, it is removed only with its client.
    pub expire_instance: bool,
    /// `nacos.naming.client.expired.time`: time without heartbeats until a client is removed.
    pub client_expired_ms: u32,
    /// `nacre.naming.sudden-loss`: the share of a service's instances that the loss of a node may
    /// remove at once. If more would be removed, they are retained for another expiry period.
    pub sudden_loss: f32,
    /// `nacre.naming.redirect-grace-ms`: how long the instances of a redirected client stay listed
    /// after its connection has ended.
    pub redirect_grace_ms: u64,
    pub index_dns_labels: bool,
    /// The addresses that health checks may connect to.
    pub probe_policy: Policy,
}

impl Default for NamingSettings {
    fn default() -> Self {
        Self {
            param_check: true,
            metadata_units_max: 1_024,
            fuzzy_patterns_max: 20,
            fuzzy_matches_max: 500,
            empty_scan_ms: 60_000,
            empty_expired_ms: 60_000,
            metadata_scan_ms: 5_000,
            expired_metadata_ms: 60_000,
            cache_ms: 10_000,
            expire_instance: true,
            client_expired_ms: 180_000,
            sudden_loss: 0.5,
            redirect_grace_ms: 30_000,
            index_dns_labels: false,
            probe_policy: Policy::default(),
        }
    }
}
