//! Settings of the naming module. They are read once at startup and equal on every core.

use crate::health::policy::Policy;
use crate::limits::{CHANGE_PACE_INSTANCES, MERGE_LIST_BYTES};
use std::ops::Range;

/// The effective settings of the naming module. The defaults are those of Nacos.
#[derive(Debug, Clone, PartialEq)]
pub struct NamingSettings {
    /// Whether request parameters are validated (`nacos.core.param.check.enabled`).
    pub param_check: bool,
    /// `nacos.naming.service.metadata.length`: maximum metadata size per instance, in UTF-16 units.
    pub metadata_units_max: usize,
    /// `nacos.naming.fuzzy.watch.max.pattern.count`: maximum fuzzy watch patterns per namespace.
    pub fuzzy_patterns_max: usize,
    /// `nacos.naming.fuzzy.watch.max.pattern.match.service.count`: maximum matches per pattern.
    pub fuzzy_matches_max: usize,
    /// `nacos.naming.clean.empty-service.interval`: time between scans for empty services, in ms.
    pub empty_scan_ms: u64,
    /// `nacos.naming.clean.empty-service.expired-time`: how long an empty service is kept, in ms.
    pub empty_expired_ms: u64,
    /// `nacos.naming.clean.expired-metadata.interval`: how often, in ms, to scan for metadata
    /// overrides whose instance is no longer registered.
    pub metadata_scan_ms: u64,
    /// `nacos.naming.clean.expired-metadata.expired-time`: lifetime of unused metadata, in ms.
    pub expired_metadata_ms: u64,
    /// `defaultPushCacheMillis`: the `cacheMillis` sent to clients.
    pub cache_ms: u64,
    /// `nacos.naming.expireInstance`: whether an instance without heartbeats is removed after its
    /// own timeout. If false, it is removed only when its client expires.
    pub expire_instance: bool,
    /// `nacos.naming.client.expired.time`: time without heartbeats until a client is removed.
    pub client_expired_ms: u32,
    /// `nacre.naming.sudden-loss`: the largest fraction of a service's instances that a node
    /// failure may remove at once. Above it, the instances are kept for another expiry period.
    pub sudden_loss: f32,
    /// `nacre.naming.redirect-grace-ms`: how long a client's instances stay listed after it was
    /// redirected to another server and has disconnected.
    pub redirect_grace_ms: u64,
    /// See [`MERGE_LIST_BYTES`]. The simulation uses small sizes.
    pub merge_list_bytes: Range<usize>,
    /// See [`CHANGE_PACE_INSTANCES`]. The simulation uses a small number.
    pub pace_instances: usize,
    pub index_dns_labels: bool,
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
            merge_list_bytes: MERGE_LIST_BYTES,
            pace_instances: CHANGE_PACE_INSTANCES,
            index_dns_labels: false,
            probe_policy: Policy::default(),
        }
    }
}
