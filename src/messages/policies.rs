//! Approval policies: `/v3/admin/cs/policy`.

use crate::changes::RolloutStage;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PolicyRequest {
    pub name: String,
    /// A pattern; `*` by default.
    pub group_name: Option<String>,
    /// A pattern; `*` by default.
    pub data_id: Option<String>,
    /// 1 by default.
    pub approvals: Option<u32>,
    pub approver_roles: Option<Vec<String>>,
    /// `ROLE_ADMIN` by default.
    pub bypass_roles: Option<Vec<String>>,
    pub exempt_users: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum_stages: Option<Vec<RolloutStage>>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Policy {
    pub name: String,
    pub group_name: String,
    pub data_id: String,
    pub approvals: u32,
    /// If empty, any user with write permission may approve.
    pub approver_roles: Vec<String>,
    pub bypass_roles: Vec<String>,
    pub exempt_users: Vec<String>,
    #[serde(default)]
    pub minimum_stages: Vec<RolloutStage>,
}

/// A policy that was just saved, with its effect.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SavedPolicy {
    #[serde(flatten)]
    pub policy: Policy,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub covered_configs: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub possible_approvers: Option<usize>,
    #[serde(default)]
    pub warnings: Vec<String>,
}
