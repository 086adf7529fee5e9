//! The configured quotas of namespaces.

use crate::key::ServiceKey;
use std::collections::BTreeMap;

/// The namespace in which the AI registry tracks the endpoints of HTTP clients.
pub const AI_CLIENTS_NAMESPACE: &str = "nacre-ai-clients";

/// Group prefix of endpoint leases in [`AI_CLIENTS_NAMESPACE`], followed by their namespace.
pub const LEASE_GROUP_PREFIX: &str = "mcp-leases:";

/// Returns the quota account of a service's ephemeral instances, normally its namespace. MCP
/// endpoint leases have a separate account per endpoint namespace, with that namespace's limit.
pub fn quota_account(key: &ServiceKey) -> &str {
    let is_lease =
        key.namespace() == AI_CLIENTS_NAMESPACE && key.group().starts_with(LEASE_GROUP_PREFIX);
    if is_lease { key.group() } else { key.namespace() }
}

/// The limit on one resource (such as instances) for each namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Quota {
    /// Limit for namespaces without an entry; `None` is unlimited.
    pub default: Option<u64>,
    /// Per-namespace limits; `None` is unlimited.
    pub by_namespace: BTreeMap<Box<str>, Option<u64>>,
}

impl Quota {
    /// The limit of a namespace or a [`quota_account`], if it has one.
    pub fn limit(&self, account: &str) -> Option<u64> {
        let namespace = account.strip_prefix(LEASE_GROUP_PREFIX).unwrap_or(account);
        // The default quota does not apply to the AI client namespace: it holds the endpoint leases
        // of all namespaces, and those count against each namespace's own quota.
        let default = self.default.filter(|_| account != AI_CLIENTS_NAMESPACE);
        self.by_namespace.get(namespace).copied().unwrap_or(default)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Quotas {
    /// The limits from `nacre.quota.instances`.
    pub instances: Quota,
    /// The limits from `nacre.quota.stored-bytes`.
    pub stored_bytes: Quota,
}
