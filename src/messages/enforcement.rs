//! Whether permissions can be enforced without denying a client: `/v3/auth/enforcement`.

use crate::reasons::Reason;
use crate::verdict::Verdict;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct EnforcementCheck {
    /// The responding node's client authentication: `off`, `observe` or `on`.
    pub mode: String,
    /// About the requested namespace, or else about all, including those that were never created.
    pub verdict: Verdict,
    /// Whether that namespace is already enforced, or all are.
    pub enforced: bool,
    /// The evidence that is missing, in English.
    pub unknown: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coded_unknown: Vec<Reason>,
    pub namespaces: Vec<NamespaceEnforcement>,
    /// The accesses within the window that enforcement denies; up to 1,000 from each node.
    pub denied: Vec<DeniedAccess>,
    /// The number of such accesses, including those that are not listed.
    pub total: usize,
    /// The number of such accesses that ended before the window.
    pub earlier: usize,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NamespaceEnforcement {
    pub namespace_id: String,
    pub enforced: bool,
    pub verdict: Verdict,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DeniedAccess {
    /// Empty if the client's requests need only a login.
    pub namespace_id: String,
    pub app_name: String,
    /// Empty if the client had the permission when it last used it.
    pub address: String,
    pub reported_address: String,
    pub user: String,
    /// The kind of a client problem, `not-logged-in` or `unverified`.
    pub cause: String,
    /// As in a permission. Of a client without a login, only its first read of each kind.
    pub resource: String,
    /// `r` or `w`.
    pub action: String,
    pub connected: bool,
    pub last_time: u64,
}
