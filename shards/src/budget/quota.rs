//! The configured quotas of namespaces.

use std::collections::BTreeMap;

/// The limit of one resource in each namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Quota {
    /// For namespaces without an entry; `None` is unlimited.
    pub default: Option<u64>,
    /// `None` is unlimited.
    pub by_namespace: BTreeMap<Box<str>, Option<u64>>,
}

impl Quota {
    /// The limit of a namespace, if it has one.
    pub fn of(&self, namespace: &str) -> Option<u64> {
        self.by_namespace.get(namespace).copied().unwrap_or(self.default)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Quotas {
    /// `nacre.quota.instances`.
    pub instances: Quota,
    /// `nacre.quota.stored-bytes`.
    pub stored_bytes: Quota,
}
