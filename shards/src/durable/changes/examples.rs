//! Example commands for the tests that cover all resource kinds.

use super::contents;
use super::request::{ChangeOperation, ChangeRef, ChangeRequest};
use crate::config::change::plan::{Plan, Stage, StageSize};
use crate::config::change::policy::Policy;
use crate::config::change::{Actor, ChangeAction};
use bytes::Bytes;

/// Sets a policy, and starts an approved rollout of `batch` as change 1.
pub fn example_commands(namespace: &str, batch: &[u8]) -> [Bytes; 4] {
    let request = |user: &str, operation| ChangeRequest {
        at_ms: 10,
        closed_bytes_max: 1 << 20,
        namespace: namespace.to_owned(),
        actor: Actor {
            user: user.to_owned(),
            roles: vec!["ops".to_owned()],
            ip: "::1".to_owned(),
            token_creator: None,
            provider_id: String::new(),
        },
        comment: "why".to_owned(),
        operation,
        cluster: 0,
        finding: None,
        extras: Default::default(),
    };
    let policy = Policy {
        name: "p".to_owned(),
        group: "g".to_owned(),
        data_id: "a".to_owned(),
        approvals: 1,
        approver_roles: vec!["ops".to_owned()],
        bypass_roles: Vec::new(),
        exempt_users: vec!["robot".to_owned()],
        minimum_stages: Vec::new(),
    };
    let stages = vec![Stage { size: StageSize::Percent { percent: 50 }, bake_seconds: 60 }];
    let plan = Some(Plan { stages, ..Plan::default() });
    let digest = contents::change_digest(batch, &plan);
    let act =
        |action| ChangeOperation::Act { target: ChangeRef { id: 1, digest }, action, stage: 0 };
    [
        request("admin", ChangeOperation::SetPolicy { policy }).encode(&[]),
        request("author", ChangeOperation::Save { replaces: None, digest, plan }).encode(batch),
        request("approver", act(ChangeAction::Approve)).encode(&[]),
        request("author", act(ChangeAction::Publish)).encode(&[]),
    ]
}
