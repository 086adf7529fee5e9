//! The status of a `DynamicConfiguration`, in the schema of `nacos-controller`.

use super::configurations::{FAILED, SUCCEED, SyncStatus};
use super::limits::MESSAGE_KEYS_MAX;
use super::objects::{Configuration, ConfigurationStatus};
use super::plan::{Action, Item, USE_KUBERNETES, USE_NACRE, token};
use nacre_reconcile::Replica;
use nacre_transport::http1::date::iso_date;

/// The status after a pass.
pub fn from_items(resource: &Configuration, items: &[Item]) -> ConfigurationStatus {
    let mut status = ConfigurationStatus {
        phase: SUCCEED.to_owned(),
        observed_generation: resource.metadata.generation,
        nacos_server_status: resource.spec.nacos_server.clone(),
        sync_strategy_status: resource.spec.strategy.clone(),
        ..ConfigurationStatus::default()
    };
    let mut not_ready = Vec::new();
    for item in items {
        let (key_status, (group, key)) = (key_status(item), &item.place);
        // Deleted on both sides.
        if key_status.md5.is_empty() && key_status.message.is_empty() {
            continue;
        }
        if !key_status.ready {
            not_ready.push(format!("{group}#{key}"));
        }
        status.listen_configs.entry(group.clone()).or_default().push(key.clone());
        status.sync_statuses.entry(group.clone()).or_default().push(key_status);
    }
    if not_ready.is_empty() {
        return status;
    }
    if not_ready.len() > MESSAGE_KEYS_MAX {
        let more = not_ready.split_off(MESSAGE_KEYS_MAX).len();
        not_ready.push(format!(" and {more} more"));
    }
    status.phase = FAILED.to_owned();
    status.message = format!("not ready dataIds: {}", not_ready.join(","));
    let conflicts: Vec<_> = items.iter().filter(|item| item.is_conflict()).collect();
    let paused: Vec<_> = items.iter().filter(|item| item.is_paused()).collect();
    for (what, items) in [("Conflicts", conflicts), ("Paused deletions", paused)] {
        if !items.is_empty() {
            let (namespace, name) = (&resource.metadata.namespace, &resource.metadata.name);
            let (count, token) = (items.len(), token(items));
            status.message += &format!(
                ". {what}: {count}. To resolve them, choose the side that is correct: kubectl -n \
                 {namespace} annotate --overwrite dynamicconfiguration {name} \
                 {USE_KUBERNETES}={token} (or {USE_NACRE}={token})"
            );
        }
    }
    status
}

/// The status of a resource that could not be reconciled at all. Its keys stay as last reported.
pub fn failed(resource: &Configuration, message: String) -> ConfigurationStatus {
    let (phase, observed_generation) = (FAILED.to_owned(), resource.metadata.generation);
    ConfigurationStatus { phase, message, observed_generation, ..resource.status.clone() }
}

fn key_status(item: &Item) -> SyncStatus {
    let (ready, message) = match &item.action {
        Action::InSync | Action::Write { .. } => (true, String::new()),
        Action::Keep => (true, "ignore delete due to the syncDeletion false".to_owned()),
        Action::Conflict(conflict) => {
            (false, format!("conflict: {conflict} (token {})", token([item])))
        }
        Action::Paused => {
            let side = if item.seen.local.digest.is_none() { "nacre" } else { "Kubernetes" };
            (false, format!("deletion paused: deleted in {side} (token {})", token([item])))
        }
        Action::Failed(error) => (false, error.clone()),
    };
    let record = item.record.as_ref();
    let source = match record.and_then(|record| record.source) {
        Some(Replica::Local) => "server",
        Some(Replica::Remote) => "cluster",
        None => "",
    };
    SyncStatus {
        data_id: item.place.1.clone(),
        last_sync_time: record.map(|record| record.synced_ms).filter(|ms| *ms > 0).map(iso_date),
        last_sync_from: source.to_owned(),
        md5: record.and_then(|record| record.baseline.digest.clone()).unwrap_or_default(),
        ready,
        message,
    }
}
