//! This node's values of the settings that delete replicated data.

use crate::settings::Settings;
use crate::settings::keys::{self, Key};
use nacre_node::telemetry::members::Members;
use nacre_shards::budget::quota::Quota;
use nacre_shards::retention::{Retention, RetentionSetting, RetentionValues};
use serde_json::json;

/// Returns the node's initial view. `memory_bytes` is its memory limit.
pub fn new_retention(settings: &Settings, memory_bytes: u64) -> Retention {
    if settings.cluster.is_none() {
        return Retention::default();
    }

    let mut values = RetentionValues::new();
    let mut set =
        |setting: RetentionSetting, value| values.insert(setting.name().to_owned(), value);
    for (setting, _, value) in numbers(settings) {
        set(setting, value);
    }
    set(RetentionSetting::MemoryBytes, memory_bytes);
    set(RetentionSetting::StorageQuotas, digest(&quota_text(&settings.memory.quotas.stored_bytes)));
    if let Some(import) = kubernetes_import(settings) {
        let texts = import.map(|(_, text)| text);
        set(RetentionSetting::KubernetesImport, digest(&json!(texts).to_string()));
    }

    Retention::for_member(values)
}

/// Records the settings for the comparison that `nacre status` reports.
pub fn record(settings: &Settings, members: &Members) {
    for (_, key, value) in numbers(settings) {
        members.common_settings().set(key.name, &value.to_le_bytes());
    }
    for (key, text) in kubernetes_import(settings).into_iter().flatten() {
        members.common_settings().set(key.name, text.as_bytes());
    }
}

/// The form in which members compare a quota.
pub fn quota_text(quota: &Quota) -> String {
    json!([quota.default, quota.by_namespace]).to_string()
}

/// The settings of which a higher value keeps more, except those without effect.
fn numbers(settings: &Settings) -> Vec<(RetentionSetting, &'static Key, u64)> {
    use RetentionSetting::*;
    let (config, naming) = (&settings.shard.config, &settings.shard.naming);

    let days = if prunes_history(settings) { config.retention_days.into() } else { u64::MAX };
    let mut numbers = vec![
        (HistoryDays, &keys::RETENTION, days),
        (EmptyServiceMs, &keys::EMPTY_EXPIRED, naming.empty_expired_ms),
        (UnusedMetadataMs, &keys::METADATA_EXPIRED, naming.expired_metadata_ms),
    ];
    if settings.database.is_none() {
        numbers.push((HistoryEntries, &keys::HISTORY_ENTRIES, config.history_entries_max.into()));
        numbers.push((HistoryBytes, &keys::HISTORY_BYTES, config.history_bytes_max));
    }
    if let Some(consul) = &settings.http_api.consul {
        numbers.push((DeadSidecarMs, &keys::CONSUL_REMOVE_AFTER, consul.remove_after_ms));
    }
    numbers
}

/// Whether this node deletes history by its age. In a database, it does so only if asked to.
pub fn prunes_history(settings: &Settings) -> bool {
    settings.database.as_ref().is_none_or(|database| database.prunes_history)
}

#[cfg(feature = "kubernetes")]
fn kubernetes_import(settings: &Settings) -> Option<[(&'static Key, String); 3]> {
    let import = settings.kubernetes.as_ref()?.import.as_ref()?;
    Some([
        (&keys::KUBERNETES_NAMESPACES, import.rules.namespaces.to_string()),
        (&keys::KUBERNETES_SELECTOR, import.selector.clone()),
        (&keys::KUBERNETES_GROUP, import.rules.group.clone()),
    ])
}

#[cfg(not(feature = "kubernetes"))]
fn kubernetes_import(_: &Settings) -> Option<[(&'static Key, String); 3]> {
    None
}

fn digest(text: &str) -> u64 {
    crc32c::crc32c(text.as_bytes()).into()
}
