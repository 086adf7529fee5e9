use super::configs::Name;
use super::services::{InstanceKey, ServiceName};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Identifies a migrated item. Used as a key in the state files.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Item {
    Namespace(String),
    Config(Name),
    Beta(Name),
    Instance(ServiceName, InstanceKey),
    /// Role, resource and action.
    Permission(String, String, String),
    /// A role assignment: the role name and the user name.
    Role(String, String),
    User(String),
}

impl Item {
    /// Returns `None` for users, roles and permissions, which belong to no namespace.
    pub fn namespace(&self) -> Option<&str> {
        match self {
            Self::Namespace(id) => Some(id),
            Self::Config(name) | Self::Beta(name) => Some(&name.namespace),
            Self::Instance(name, _) => Some(&name.namespace),
            Self::Permission(..) | Self::Role(..) | Self::User(_) => None,
        }
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::Namespace(id) => format!("namespace {id}"),
            Self::Config(name) => format!("config {name}"),
            Self::Beta(name) => format!("beta of {name}"),
            Self::Instance(name, (ip, port, cluster)) => {
                format!("instance {name} {ip}:{port} {cluster}")
            }
            Self::Permission(role, resource, action) => {
                format!("permission {action} of {role} for {resource}")
            }
            Self::Role(role, user) => format!("role {role} of {user}"),
            Self::User(name) => format!("user {name}"),
        };
        // Escape control characters: the names come from another server and go to a terminal.
        f.write_str(&nacre_runtime::escape::one_line(&text))
    }
}
