//! The status of a `DynamicConfiguration`, in the schema of `nacos-controller`.

use super::configurations::{FAILED, SUCCEED, SyncStatus};
use super::limits::{MESSAGE_KEYS_MAX, STATUS_BYTES_MAX, STATUS_ENTRY_BYTES};
use super::objects::{ConfigurationStatus, DynamicConfig};
use super::plan::{PlannedKey, SyncAction, USE_KUBERNETES, USE_NACRE, state_token};
use nacre_reconcile::{Conflict, Replica};
use nacre_transport::http1::date::iso_date;

pub fn status_from_plan(resource: &DynamicConfig, items: &[PlannedKey]) -> ConfigurationStatus {
    let mut status = ConfigurationStatus {
        phase: SUCCEED.to_owned(),
        observed_generation: resource.metadata.generation,
        nacos_server_status: resource.spec.nacos_server.clone(),
        sync_strategy_status: resource.spec.strategy.clone(),
        ..ConfigurationStatus::default()
    };
    let (mut not_ready, mut entries) = (Vec::new(), Vec::new());
    for item in items {
        let (key_status, (group, key)) = (key_status(item), &item.id);
        // Skip keys that are deleted both in Kubernetes and in nacre.
        if key_status.md5.is_empty() && key_status.message.is_empty() {
            continue;
        }
        if !key_status.ready {
            not_ready.push(format!("{group}#{key}"));
        }
        entries.push((group, key_status));
    }
    // A stable sort ensures that each reconciliation omits the same keys.
    entries.sort_by_key(|(_, entry)| entry.ready);
    let omitted = truncate(&mut entries, |(group, entry)| {
        3 * group.len() + 2 * entry.data_id.len() + entry.message.len()
    });
    entries.sort_by(|(_, one), (_, other)| one.data_id.cmp(&other.data_id));
    for (group, entry) in entries {
        status.listen_configs.entry(group.clone()).or_default().push(entry.data_id.clone());
        status.sync_statuses.entry(group.clone()).or_default().push(entry);
    }
    if not_ready.is_empty() {
        status.message = omitted.unwrap_or_default();
        return status;
    }
    if not_ready.len() > MESSAGE_KEYS_MAX {
        let more = not_ready.split_off(MESSAGE_KEYS_MAX).len();
        not_ready.push(format!(" and {more} more"));
    }
    status.phase = FAILED.to_owned();
    status.message = format!("not ready dataIds: {}", not_ready.join(","));
    if let Some(omitted) = omitted {
        status.message += &format!(". {omitted}");
    }
    let conflicts: Vec<_> = items.iter().filter(|item| item.is_conflict()).collect();
    let paused: Vec<_> = items.iter().filter(|item| item.is_paused()).collect();
    for (what, items) in [("Conflicts", conflicts), ("Paused deletions", paused)] {
        if !items.is_empty() {
            let (namespace, name) = (&resource.metadata.namespace, &resource.metadata.name);
            let (count, token) = (items.len(), state_token(items));
            status.message += &format!(
                ". {what}: {count}. To resolve them, choose the side that is correct: kubectl -n \
                 {namespace} annotate --overwrite dynamicconfiguration {name} \
                 {USE_KUBERNETES}={token} (or {USE_NACRE}={token})"
            );
        }
    }
    status
}

/// Truncates `entries` to fit in a status. Returns a message with the number omitted, if any.
pub fn truncate<T>(entries: &mut Vec<T>, text_bytes: impl Fn(&T) -> usize) -> Option<String> {
    let mut bytes = 0;
    let fitting = entries.iter().position(|entry| {
        bytes += STATUS_ENTRY_BYTES + text_bytes(entry);
        bytes > STATUS_BYTES_MAX
    })?;
    Some(format!("Entries omitted from this status: {}", entries.split_off(fitting).len()))
}

/// The status of a resource whose reconciliation failed. Per-key statuses are left unchanged.
pub fn failed_status(resource: &DynamicConfig, message: String) -> ConfigurationStatus {
    let (phase, observed_generation) = (FAILED.to_owned(), resource.metadata.generation);
    ConfigurationStatus { phase, message, observed_generation, ..resource.status.clone() }
}

fn key_status(item: &PlannedKey) -> SyncStatus {
    let (ready, message) = match &item.action {
        SyncAction::InSync | SyncAction::Write { .. } => (true, String::new()),
        SyncAction::Keep => (true, "ignore delete due to the syncDeletion false".to_owned()),
        SyncAction::Conflict(Conflict::RolledBack(Replica::Local))
            if item.observed.local.digest.is_none() =>
        {
            let reason = "the config is missing in nacre, but its history records no deletion";
            (false, format!("conflict: {reason} (token {})", state_token([item])))
        }
        SyncAction::Conflict(conflict) => {
            (false, format!("conflict: {conflict} (token {})", state_token([item])))
        }
        SyncAction::Paused => {
            let side = if item.observed.local.digest.is_none() { "nacre" } else { "Kubernetes" };
            (false, format!("deletion paused: deleted in {side} (token {})", state_token([item])))
        }
        SyncAction::Failed(error) => (false, error.clone()),
    };
    let record = item.record.as_ref();
    let source = match record.and_then(|record| record.source) {
        Some(Replica::Local) => "server",
        Some(Replica::Remote) => "cluster",
        None => "",
    };
    SyncStatus {
        data_id: item.id.1.clone(),
        last_sync_time: record.map(|record| record.synced_ms).filter(|ms| *ms > 0).map(iso_date),
        last_sync_from: source.to_owned(),
        md5: record.and_then(|record| record.baseline.digest.clone()).unwrap_or_default(),
        ready,
        message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::baseline::Record;
    use crate::configurations::md5;
    use crate::objects::SyncStrategy;
    use nacre_reconcile::{ClusterId, Observation, Version};

    #[test]
    fn large_status_lists_conflicts_first_and_counts_omitted_keys() {
        let item = |number: usize| {
            let version = |content| Version { digest: Some(md5(content)), revision: None };
            let remote = version(if number == 11_999 { "b" } else { "a" });
            let observed = Observation { cluster: ClusterId(1), local: version("a"), remote };
            let record = Record { synced_ms: 1, ..Record::new(ClusterId(2), Some(md5("a"))) };
            let id = (format!("configmap.app{}", number / 200), format!("key{number}"));
            PlannedKey::new(id, observed, Some(record), &SyncStrategy::default())
        };
        let items: Vec<_> = (0..12_000).map(item).collect();
        let status = status_from_plan(&DynamicConfig::default(), &items);
        assert!(serde_json::to_vec(&status).unwrap().len() < STATUS_BYTES_MAX);
        assert!(status.sync_statuses["configmap.app59"][0].message.starts_with("conflict"));
        let omitted = items.len() - status.sync_statuses.values().flatten().count();
        assert!(status.message.contains(&format!("omitted from this status: {omitted}.")));
    }
}
