//! Config changes and their rollouts: `/v3/admin/cs/change`.

use crate::problems::ClientProblems;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DraftRequest {
    pub items: Vec<ItemRequest>,
    pub comment: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<RolloutPlan>,
    pub apply: Option<ApplyLogEntry>,
}

/// One write of a draft or a batch. The fields after `content` are those of a single publish.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ItemRequest {
    pub action: ItemAction,
    pub group_name: String,
    pub data_id: String,
    /// The MD5 that the config must have; empty if it must not exist.
    pub base_md5: String,
    #[serde(default)]
    pub content: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub r#type: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_tags: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub desc: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub r#use: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted_data_key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// Stores the content of a `cipher-` config as it is, as for a copy of a plain one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verbatim: Option<bool>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ItemAction {
    #[default]
    Publish,
    Delete,
    Keep,
    Claim,
}

/// Identifies a run of `nacre config apply`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[serde(expecting = "struct LogEntry")]
pub struct ApplyLogEntry {
    pub after: u64,
    pub group: String,
    pub digest: String,
    pub revision: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RolloutPlan {
    pub stages: Vec<RolloutStage>,
    #[serde(default)]
    pub services: Vec<WatchedService>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replace_seconds: Option<u32>,
    /// Each stage ends only after a runner has reported that its check passed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub check: bool,
}

/// A stage selects either a number of clients or a percentage.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RolloutStage {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<u32>,
    pub bake_seconds: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WatchedService {
    #[serde(default)]
    pub group_name: String,
    pub service_name: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Change {
    pub id: u64,
    pub namespace_id: String,
    #[cfg_attr(test, schemars(extend("enum" = [
        "draft", "approved", "rolling-out", "paused", "completed", "withdrawn", "rolled-back",
        "rejected",
    ])))]
    pub state: String,
    pub author: String,
    pub editors: Vec<String>,
    pub comment: String,
    /// The directory from which `nacre config apply` submitted the change, or empty.
    pub source: String,
    /// Null in the response to a check.
    pub create_time: Option<u64>,
    pub modify_time: Option<u64>,
    pub digest: String,
    pub plan: Option<RolloutPlan>,
    pub items: Vec<ChangeItem>,
    pub approvals: Vec<Approval>,
    pub approvals_missing: u32,
    pub policies: Vec<String>,
    /// A policy has a minimum plan, so advancing by hand is a bypass.
    #[serde(default)]
    pub requires_stages: bool,
    /// Counts from 1; 0 before the first stage.
    pub stage: u32,
    pub reverts: Option<u64>,
    /// The selected applications that have failed in the rollout. Absent if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_applications: Option<u32>,
    /// The actions that the caller may take.
    pub actions: Vec<String>,
    /// Absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<Vec<ChangeEvent>>,
    /// Only in the response to the check of a draft that has a plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ChangeClients>,
    /// The latest earlier change with the same contents that was rejected. Absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_rejection: Option<EarlierRejection>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct EarlierRejection {
    pub change_id: u64,
    pub time: u64,
    pub user: String,
    pub comment: String,
}

impl Change {
    pub fn is_draft(&self) -> bool {
        matches!(&*self.state, "draft" | "approved")
    }

    pub fn has_rollout(&self) -> bool {
        matches!(&*self.state, "rolling-out" | "paused")
    }

    pub fn stages(&self) -> &[RolloutStage] {
        self.plan.as_ref().map_or(&[], |plan| &plan.stages)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ChangeItem {
    #[cfg_attr(test, schemars(extend("enum" = ["publish", "delete"])))]
    pub action: String,
    pub group_name: String,
    pub data_id: String,
    /// Empty if the config did not exist.
    pub base_md5: String,
    /// Empty for a deletion.
    pub md5: String,
    /// The config has changed since the draft was saved.
    pub stale: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Approval {
    pub user: String,
    pub time: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ChangeEvent {
    pub time: u64,
    /// Empty for the server.
    pub user: String,
    pub r#type: String,
    pub stage: u32,
    pub reason: String,
    pub text: String,
    pub finding: Option<Finding>,
    /// What was observed in the stage that this event has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<StageEvidence>,
}

impl ChangeEvent {
    /// Whether a check has started or ended. Its output follows the first line of `text`.
    pub fn is_of_check(&self) -> bool {
        self.r#type.starts_with("check-")
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StageEvidence {
    pub stage: u32,
    pub facts: Vec<Finding>,
}

/// What the gate reports. `text` is English; `code` and `arguments` are for translations.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    pub code: String,
    pub arguments: Vec<String>,
    pub text: String,
}

/// The changes of all namespaces that need a person. `total` also counts those that are omitted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct WaitingChanges {
    pub total: usize,
    pub rows: Vec<WaitingChange>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct WaitingChange {
    #[serde(flatten)]
    pub change: Change,
    #[cfg_attr(test, schemars(extend("enum" = [
        "approval", "publish", "paused", "rolled-back", "rejected",
    ])))]
    pub needs: String,
    pub last_event: Option<ChangeEvent>,
}

/// A config before and after a change; null where it does not exist.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ItemContents {
    pub digest: String,
    pub before: Option<ItemVersion>,
    pub after: Option<ItemVersion>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ItemVersion {
    pub content: String,
    pub r#type: String,
    pub app_name: String,
    pub config_tags: String,
    pub desc: String,
    pub r#use: String,
    pub effect: String,
    pub schema: String,
    pub encrypted_data_key: String,
}

/// The clients of a change. The lists are limited, and the numbers count all.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ChangeClients {
    pub addresses: usize,
    pub selected: usize,
    pub updated: usize,
    pub rows: Vec<ChangeClient>,
    pub unreachable: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configs: Option<Vec<RolloutSubject>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub services: Option<Vec<RolloutSubject>>,
    pub service_count: usize,
    pub warnings: Vec<Finding>,
    /// Null unless the leader has reported it.
    pub gate: Option<GateStatus>,
    /// Only for a draft with metric conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<ConditionCoverage>,
    /// Says that a check must pass, or that only crashes are watched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<Finding>,
    /// On request, the problems that the selected clients did not have before the rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problems: Option<ClientProblems>,
}

/// The services for which a metric condition has data.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConditionCoverage {
    pub condition: String,
    pub services: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ChangeClient {
    pub ip: String,
    pub source_ip: Option<String>,
    pub applications: u32,
    /// The known names of those applications; only with `problems=true`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    pub selected: bool,
    pub listeners: u32,
    pub updated: u32,
}

/// A service or a config, with the number of its instances or listeners.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RolloutSubject {
    pub name: String,
    pub total: u32,
    pub selected: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct GateStatus {
    pub remaining_seconds: u64,
    pub blocker: Option<Finding>,
    /// The selected applications have the content, and their check has not passed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub check_due: bool,
    /// What has been observed in the stage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub facts: Vec<Finding>,
}

/// A report of the program that runs a rollout's check.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CheckRequest {
    #[cfg_attr(test, schemars(extend("enum" = [
        "require", "attach", "heartbeat", "start", "pass", "fail",
    ])))]
    pub action: String,
    pub digest: String,
    /// A random number above 0, which is the same in all reports of one runner.
    pub runner: u64,
    #[serde(default)]
    pub stage: u32,
    /// What the events call the check.
    #[serde(default)]
    pub name: String,
    /// Why it has failed.
    #[serde(default)]
    pub failure: String,
    /// The end of its output.
    #[serde(default)]
    pub output: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CheckResponse {
    pub change: Change,
    /// After `start`, the selected clients that have the new content.
    pub targets: Vec<CheckTarget>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CheckTarget {
    /// The address of its first instance, or else the one that it reports.
    pub ip: String,
    pub instances: Vec<CheckInstance>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CheckInstance {
    pub service: String,
    pub ip: String,
    pub port: i32,
}
