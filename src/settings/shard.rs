//! Reads the settings of the shards: connections, naming and configs.

use super::{Reader, Settings, keys};
use nacre_proto::list;
use nacre_shards::config::rules::{ConfigSettings, DefaultQuotas};
use nacre_shards::health::policy::{Network, Policy};
use nacre_shards::naming::rules::NamingSettings;
use nacre_shards::settings::Settings as ShardSettings;

/// The fields without a key keep their defaults, except those that [`complete`] sets.
pub(super) fn read(reader: &mut Reader<'_>, listens_on_loopback: bool) -> ShardSettings {
    let has_delay = reader.valid_value(&keys::PUSH_DELAY).is_some();
    ShardSettings {
        idle_ms: reader.integer(&keys::IDLE) as u32,
        push_delay_ms: has_delay.then(|| reader.integer(&keys::PUSH_DELAY) as u32),
        push_timeout_ms: reader.integer(&keys::PUSH_TIMEOUT) as u32,
        push_retry_ms: reader.integer(&keys::PUSH_RETRY) as u32,
        naming: read_naming(reader, listens_on_loopback),
        config: read_config(reader),
        ..ShardSettings::default()
    }
}

/// Sets the fields that follow from the settings of other modules.
pub(super) fn complete(settings: &mut Settings) {
    let has_peers = settings.cluster.is_some();

    settings.shard.has_peers = has_peers;
    settings.shard.configs_may_lag = has_peers || settings.database.is_some();
    settings.shard.has_ai = settings.is_ai_enabled();
    settings.shard.records_history = settings.tracks_outages();
    settings.shard.naming.index_dns_labels = !settings.dns_addresses().is_empty();
}

fn read_naming(reader: &mut Reader<'_>, listens_on_loopback: bool) -> NamingSettings {
    NamingSettings {
        param_check: reader.flag(&keys::PARAM_CHECK),
        metadata_units_max: reader.integer(&keys::METADATA_LENGTH) as usize,
        empty_scan_ms: reader.integer(&keys::EMPTY_INTERVAL),
        empty_expired_ms: reader.integer(&keys::EMPTY_EXPIRED),
        metadata_scan_ms: reader.integer(&keys::METADATA_INTERVAL),
        expired_metadata_ms: reader.integer(&keys::METADATA_EXPIRED),
        fuzzy_patterns_max: reader.integer(&keys::FUZZY_PATTERNS) as usize,
        fuzzy_matches_max: reader.integer(&keys::FUZZY_MATCHES) as usize,
        expire_instance: reader.flag(&keys::EXPIRE_INSTANCE),
        client_expired_ms: reader.integer(&keys::CLIENT_EXPIRED) as u32,
        sudden_loss: reader.ratio_as_percent(&keys::SUDDEN_LOSS) as f32 / 100.0,
        redirect_grace_ms: reader.integer(&keys::REDIRECT_GRACE),
        // Health checks may probe loopback if the server listens there, as clients are then local.
        probe_policy: Policy { loopback: listens_on_loopback, targets: read_probe_targets(reader) },
        ..NamingSettings::default()
    }
}

fn read_probe_targets(reader: &mut Reader<'_>) -> Box<[Network]> {
    let (value, origin) = reader.text(&keys::PROBE_TARGETS);
    let parts = list::words(&value);
    match parts.map(|part| Network::parse(part).ok_or(part)).collect() {
        Ok(targets) => targets,
        Err(part) => {
            let allowed = keys::PROBE_TARGETS.value_type.describe();
            let reason = format!("invalid network '{part}'; allowed: {allowed}");
            reader.reject(&keys::PROBE_TARGETS, &value, origin, reason);
            Box::default()
        }
    }
}

fn read_config(reader: &mut Reader<'_>) -> ConfigSettings {
    ConfigSettings {
        param_check: reader.flag(&keys::PARAM_CHECK),
        content_units_max: reader.integer(&keys::CONTENT) as usize,
        quotas: read_quotas(reader),
        grays_max: reader.integer(&keys::GRAYS) as u32,
        retention_days: reader.integer(&keys::RETENTION) as u32,
        history_entries_max: reader.integer(&keys::HISTORY_ENTRIES) as u32,
        history_bytes_max: reader.integer(&keys::HISTORY_BYTES),
        push_tries_max: reader.integer(&keys::CONFIG_PUSH_TRIES) as u8,
        push_timeout_ms: reader.integer(&keys::CONFIG_PUSH_TIMEOUT) as u32,
        fuzzy_batch_size: reader.integer(&keys::CONFIG_BATCH) as usize,
        fuzzy_patterns_max: reader.integer(&keys::CONFIG_PATTERNS) as usize,
        fuzzy_matches_max: reader.integer(&keys::CONFIG_MATCHES) as usize,
    }
}

fn read_quotas(reader: &mut Reader<'_>) -> Option<DefaultQuotas> {
    let quota_keys = [&keys::CLUSTER_QUOTA, &keys::NAMESPACE_QUOTA, &keys::CONTENT_QUOTA];
    let [cluster, namespace, content_bytes] = quota_keys.map(|key| reader.integer(key) as u32);

    let is_enforced = reader.flag(&keys::CAPACITY_CHECK);
    if !is_enforced {
        reader.layers.mark_keys_unused(&quota_keys);
    }
    is_enforced.then_some(DefaultQuotas { cluster, namespace, content_bytes })
}
