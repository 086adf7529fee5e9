//! The requests of the administration commands, on a node's socket and on
//! `/v3/console/nacre/commands`.

use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, schemars(rename = "AdminRequest"))]
pub enum Request {
    Status,
    /// Requests the status of the log, the checkpoint and the members.
    Store,
    Services(ListRequest),
    Clients(ListRequest),
    Configs(ListRequest),
    /// Counts the node's subscribers of each service, given as namespace, group and name.
    SubscriberCounts(#[cfg_attr(test, schemars(with = "Vec<[String; 3]>"))] Vec<ResourceName>),
    /// Counts the node's listeners of each config, given as namespace, group and data ID.
    ListenerCounts(#[cfg_attr(test, schemars(with = "Vec<[String; 3]>"))] Vec<ResourceName>),
    Users,
    User(UserChange),
    Member(MemberChange),
    UnblockLocks,
    ConfirmKubernetesDeletions,
    Backup,
    Trace(TraceTarget),
    Events(EventSelection),
    /// Requests a page of the stored events of all nodes.
    Timeline(Box<crate::timeline::TimelineRequest>),
    /// Sends a test event to the node's webhook with this number, or else to all of them.
    TestWebhooks {
        number: Option<u8>,
    },
}

/// The name of the request in the schemas.
pub type AdminRequest = Request;

/// A change of the cluster's members, by host and HTTP port.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MemberChange {
    Add { address: String, replaces: Option<String> },
    Remove { address: String },
    TransferLeader { address: String },
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListRequest {
    pub namespace: Option<String>,
    /// A substring of the name; empty matches all.
    pub name: String,
    pub limit: usize,
    /// The cursor from the previous response.
    pub from: Option<String>,
}

/// A change to a user. The CLI hashes passwords, so no plaintext is sent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum UserChange {
    /// Creates the first administrator.
    Admin {
        hash: Hash,
    },
    Add {
        name: String,
        hash: Hash,
    },
    Password {
        name: String,
        hash: Hash,
    },
    Remove {
        name: String,
        /// Also revokes the API tokens that the user has created, even if the user is gone.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        revoke_tokens: bool,
    },
}

/// A password hash, which its `Debug` output hides.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Hash(pub String);

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hash(…)")
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum TraceTarget {
    Service { namespace: String, group: String, name: String },
    Config { namespace: String, group: String, data_id: String },
}

/// An event filter. An empty list matches everything.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EventSelection {
    pub namespaces: Vec<String>,
    pub kinds: Vec<String>,
    /// The cursor from an earlier response, at which to resume.
    pub resume: String,
}

/// The response to a command that has changed something.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Confirmation {
    /// What was done, as a text for the operator.
    pub done: String,
    /// The user that was changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

/// The response to [`UserChange::Remove`].
#[derive(Debug, Serialize, Deserialize)]
pub struct UserRemoval {
    #[serde(flatten)]
    pub confirmation: Confirmation,
    /// The valid API tokens that the user had created.
    pub tokens: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_an_array_of_namespace_group_and_name() {
        let request = Request::ListenerCounts(vec![ResourceName::new("prod", "G", "app.yaml")]);
        let json = r#"{"listener-counts":[["prod","G","app.yaml"]]}"#;

        assert_eq!(serde_json::to_string(&request).unwrap(), json);
        assert_eq!(serde_json::from_str::<Request>(json).unwrap(), request);
    }
}
