//! The caller's identity and permissions: `/v3/console/nacre/me`.

use crate::problems::Permission;
use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UserSession {
    /// Null if authentication is off.
    pub username: Option<String>,
    /// For an administrator, the users with a well-known password.
    pub known_passwords: Vec<String>,
    pub administrator: bool,
    /// Whether the user may read the cluster's state, clients and traces. Administrators may.
    pub on_call: bool,
    pub observe_mode: bool,
    /// For an administrator, the namespaces that the observe mode does not enforce yet.
    pub unenforced: Vec<String>,
    pub logins_on: bool,
    pub function_mode: Option<String>,
    pub ai_enabled: bool,
    pub namespaces: Vec<NamespaceAccess>,
    /// For a user on call, the names of the other namespaces, by ID.
    pub other_namespaces: BTreeMap<String, String>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NamespaceAccess {
    pub namespace: String,
    pub name: String,
    /// Whether the namespace has an approval policy.
    pub protected: bool,
    #[serde(flatten)]
    pub grants: NamespaceGrants,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NamespaceGrants {
    /// The actions that are permitted in the whole namespace: `rw`, `r`, `w` or empty.
    pub services: String,
    pub configs: String,
    pub ai: String,
    /// The permissions for parts of the namespace.
    pub some: Vec<Permission>,
}
