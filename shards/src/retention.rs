//! The settings that delete replicated data, and their values on the other members.
//!
//! Any member may propose a deletion, and it applies to all. So a member never deletes by its own
//! value alone: the most generous value among the members applies. Until a member knows the values
//! of a quorum, it deletes nothing by these settings.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A setting that deletes replicated data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetentionSetting {
    HistoryDays,
    HistoryEntries,
    HistoryBytes,
    /// The memory limit in bytes, which bounds the history's index and the closed config changes.
    MemoryBytes,
    EmptyServiceMs,
    UnusedMetadataMs,
    DeadSidecarMs,
    /// A digest of the storage quotas, which bound the closed config changes.
    StorageQuotas,
    /// A digest of the settings that select the imported Kubernetes services.
    KubernetesImport,
}

impl RetentionSetting {
    const ALL: [Self; 9] = [
        Self::HistoryDays,
        Self::HistoryEntries,
        Self::HistoryBytes,
        Self::MemoryBytes,
        Self::EmptyServiceMs,
        Self::UnusedMetadataMs,
        Self::DeadSidecarMs,
        Self::StorageQuotas,
        Self::KubernetesImport,
    ];

    /// The name under which members report the value. Released names must not change.
    pub const fn name(self) -> &'static str {
        match self {
            Self::HistoryDays => "history_days",
            Self::HistoryEntries => "history_entries",
            Self::HistoryBytes => "history_bytes",
            Self::MemoryBytes => "memory_bytes",
            Self::EmptyServiceMs => "empty_service_ms",
            Self::UnusedMetadataMs => "unused_metadata_ms",
            Self::DeadSidecarMs => "dead_sidecar_ms",
            Self::StorageQuotas => "storage_quotas",
            Self::KubernetesImport => "kubernetes_import",
        }
    }

    /// Whether a higher value keeps more. A digest has no order.
    const fn is_ordered(self) -> bool {
        !matches!(self, Self::StorageQuotas | Self::KubernetesImport)
    }
}

/// One member's values, by [`RetentionSetting::name`]. A setting without effect is absent.
pub type RetentionValues = BTreeMap<String, u64>;

/// This node's view of the retention settings. The default is that of a standalone node.
#[derive(Debug, Default)]
pub struct Retention {
    local: RetentionValues,
    /// The highest value among the peers; for a digest, nonzero if a peer has another one.
    peers: [AtomicU64; RetentionSetting::ALL.len()],
}

impl Retention {
    /// The view of a cluster member that has not heard from its peers yet.
    pub fn for_member(local: RetentionValues) -> Self {
        Self { local, peers: std::array::from_fn(|_| AtomicU64::new(u64::MAX)) }
    }

    /// The values that this node reports to its peers.
    pub fn local(&self) -> &RetentionValues {
        &self.local
    }

    /// Records the values of the peers. Together with this node, they must include a quorum.
    pub fn set_peers(&self, peers: &[&RetentionValues]) {
        for setting in RetentionSetting::ALL {
            let mut values = peers.iter().filter_map(|values| values.get(setting.name()));
            let combined = if setting.is_ordered() {
                values.max().copied().unwrap_or(0)
            } else {
                let local = self.local.get(setting.name());
                local.is_some_and(|local| values.any(|value| value != local)).into()
            };
            self.peers[setting as usize].store(combined, Relaxed);
        }
    }

    /// Returns the value that applies, given this node's own. It is `u64::MAX` while the values of
    /// the peers are unknown.
    pub fn most_generous(&self, setting: RetentionSetting, local: u64) -> u64 {
        debug_assert!(setting.is_ordered());
        local.max(self.peers[setting as usize].load(Relaxed))
    }

    /// Whether a peer has, or may have, another digest. Nothing may then be deleted by the setting.
    pub fn is_disputed(&self, setting: RetentionSetting) -> bool {
        debug_assert!(!setting.is_ordered());
        self.peers[setting as usize].load(Relaxed) != 0
    }
}

#[cfg(test)]
mod tests {
    use super::RetentionSetting::{HistoryDays, KubernetesImport, StorageQuotas};
    use super::*;

    fn values(pairs: &[(RetentionSetting, u64)]) -> RetentionValues {
        pairs.iter().map(|(setting, value)| (setting.name().to_owned(), *value)).collect()
    }

    #[test]
    fn standalone_node_applies_its_own_values() {
        let retention = Retention::default();

        assert_eq!(retention.most_generous(HistoryDays, 1), 1);
        assert!(!retention.is_disputed(StorageQuotas));
    }

    #[test]
    fn member_deletes_nothing_until_it_knows_its_peers() {
        let retention = Retention::for_member(values(&[(HistoryDays, 1), (StorageQuotas, 7)]));
        assert_eq!(retention.most_generous(HistoryDays, 1), u64::MAX);
        assert!(retention.is_disputed(StorageQuotas));

        let generous = values(&[(HistoryDays, 90), (StorageQuotas, 8), (KubernetesImport, 3)]);
        let equal = values(&[(HistoryDays, 1), (StorageQuotas, 7)]);
        retention.set_peers(&[&equal, &generous]);
        assert_eq!(retention.most_generous(HistoryDays, 1), 90);
        assert!(retention.is_disputed(StorageQuotas));
        assert!(!retention.is_disputed(KubernetesImport), "this node imports nothing");

        retention.set_peers(&[&equal, &values(&[])]);
        assert_eq!(retention.most_generous(HistoryDays, 1), 1);
        assert!(!retention.is_disputed(StorageQuotas));
    }
}
