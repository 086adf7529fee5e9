mod namespace_deletion;
mod reviews;

use super::request::ChangeOperation;
use crate::auth::api_token::{ApiToken, TOKENS_MAX};
use crate::config::change::ChangeAction::*;
use crate::config::change::limits::*;
use crate::config::change::plan::AddressBaseline;
use crate::config::change::policy::Policy;
use crate::config::change::selection::{ALL_CLIENTS, rollout_position};
use crate::config::change::step::Step;
use crate::config::change::{Change, ChangeState};
use crate::durable::command::Command;
use crate::durable::identity::change::IdentityChange;
use crate::durable::state::ReplicatedState;
use crate::durable::{Table, api_tokens, kinds};
use crate::sim::changes::{Outcome, Replicas, name, policy, rollout_plan};
use nacre_proto::code::Code;

fn start_rollout(replicas: &mut Replicas, data_id: &str) -> Result<Change, Code> {
    let change = replicas.save_draft("ann", None, &[(data_id, "1")], rollout_plan())?;
    replicas.apply_action("ann", &change, Publish).map(|()| replicas.change(change.id))
}

#[test]
fn change_must_satisfy_every_approval_policy_that_covers_it() {
    let mut replicas = Replicas::new(&["p"], policy(2));
    let (approver_roles, bypass_roles) = (vec!["dba".into()], Vec::new());
    let policy = Policy { name: "database".into(), approver_roles, bypass_roles, ..policy(1) };
    replicas.request("admin", ChangeOperation::SetPolicy { policy }, &[]).unwrap();
    let change = replicas.save_draft("ann", None, &[("p", "1")], None).unwrap();
    assert_eq!(replicas.apply_action("oncall", &change, Bypass), Err(Code::AccessDenied));
    for approver in ["bo", "cy", "dba"] {
        assert_eq!(replicas.apply_action("ann", &change, Publish), Err(Code::AccessDenied));
        replicas.apply_action(approver, &change, Approve).unwrap();
    }
    replicas.apply_action("ann", &change, Publish).unwrap();
}

#[test]
fn only_the_latest_change_is_reverted_without_approval() {
    let mut replicas = Replicas::new(&["p"], policy(1));
    let changes = ["1", "2", "1"].map(|content| {
        let change = replicas.save_draft("ann", None, &[("p", content)], None).unwrap();
        replicas.apply_action("oncall", &change, Bypass).map(|()| change).unwrap()
    });
    replicas.apply_action("ann", &changes[0], Revert).unwrap();
    assert_eq!(replicas.change(4).state, ChangeState::Draft);
    replicas.apply_action("ann", &changes[2], Revert).unwrap();
    assert_eq!(replicas.non_gray_content("p").unwrap(), "2");
    assert_eq!(replicas.apply_action("ann", &changes[2], Revert), Err(Code::ResourceConflict));
    replicas.apply_action("ann", &replicas.change(5), Revert).unwrap();
    assert_eq!(replicas.change(6).state, ChangeState::Draft);
}

#[test]
fn an_editors_token_and_a_deleted_user_do_not_count_as_approvers() {
    let mut replicas = Replicas::new(&["p"], policy(1));
    let change = replicas.save_draft("ann", None, &[("p", "1")], None).unwrap();
    assert_eq!(replicas.apply_action("api-token:ann", &change, Approve), Err(Code::AccessDenied));
    for removal in [
        IdentityChange::DeleteUser { name: "bo" },
        IdentityChange::RemoveRole { role: "bo", user: "" },
    ] {
        replicas.apply_action("bo", &change, Approve).unwrap();
        replicas.apply(&Command::Identity(removal).encode()).unwrap();
        assert_eq!(replicas.apply_action("ann", &change, Publish), Err(Code::AccessDenied));
    }
}

#[test]
fn publish_and_revert_keep_a_description_edited_after_the_draft() {
    let mut replicas = Replicas::new(&["a"], policy(1));
    let change = replicas.save_draft("ann", None, &[("a", "1")], None).unwrap();
    for (content, action) in [("0", Publish), ("1", Revert)] {
        replicas.write_config("bo", "a", content, &[("desc", action.name())]).unwrap();
        replicas.apply_action("ann", &change, action).unwrap();
        let formal = replicas.states[0].tables().get(name("a")).unwrap().formal.clone().unwrap();
        assert!(formal.content() != content && formal.details().description == action.name());
    }
}

#[test]
fn a_large_withdrawn_draft_does_not_evict_completed_changes() {
    let (mut replicas, large) = (Replicas::new(&["other"], policy(1)), "x".repeat(1 << 20));
    for (content, action) in [("1", Publish), ("2", Publish), (&large, Withdraw), ("3", Publish)] {
        let change = replicas.save_draft("ann", None, &[("a", content)], None).unwrap();
        replicas.apply_action("ann", &change, action).unwrap();
    }
    assert!(replicas.changes().iter().map(|change| change.id).eq([1, 2, 4]));
}

#[test]
fn republishing_the_old_content_ends_a_rollout() {
    let mut replicas = Replicas::new(&["a"], policy(1));
    start_rollout(&mut replicas, "a").unwrap();
    replicas.write_config("bo", "a", "0", &[]).unwrap();
    assert_eq!(replicas.change(1).state, ChangeState::RolledBack);
}

#[test]
fn rollout_has_lower_priority_than_gray_release_and_blocks_new_policy() {
    let mut replicas = Replicas::new(&["a"], policy(1));
    let change = start_rollout(&mut replicas, "a").unwrap();
    let step = Step::StartStage { threshold: ALL_CLIENTS, baseline: AddressBaseline::default() };
    replicas.apply_step(&change, step).unwrap();
    replicas.write_config("", "a", "beta", &[("betaIps", "10.0.0.1")]).unwrap();
    assert_eq!(
        ["10.0.0.1", "10.0.0.2"].map(|ip| replicas.served_content("a", ip).unwrap()),
        ["beta", "1"]
    );
    let entry = replicas.states[0].tables().get(name("a")).unwrap();
    assert_eq!(entry.grays_for_query(Some("tag")).len(), 1);
    let set = ChangeOperation::SetPolicy { policy: Policy { data_id: "*".into(), ..policy(1) } };
    assert_eq!(replicas.request("admin", set, &[]), Err(Code::ResourceConflict));
}

#[test]
fn limits_reject_new_records_and_evict_closed_changes() {
    let mut replicas = Replicas::new(&["other"], policy(1));
    let fills = |max, add: &mut dyn FnMut(String) -> Outcome| {
        (0..max).for_each(|number: usize| add(number.to_string()).unwrap());
        assert_eq!(add("more".into()), Err(Code::OverThreshold));
    };
    fills(POLICIES_MAX - 1, &mut |name| {
        let policy = Policy { name, ..policy(1) };
        replicas.request("admin", ChangeOperation::SetPolicy { policy }, &[])
    });
    fills(ROLLOUTS_MAX, &mut |data_id| {
        replicas.write_config("", &data_id, "0", &[])?;
        start_rollout(&mut replicas, &data_id).map(drop)
    });
    let draft = replicas.changes().pop().unwrap();
    fills(PARTICIPANTS_MAX, &mut |user| replicas.apply_action(&user, &draft, Approve));
    fills(OPEN_MAX - ROLLOUTS_MAX - 1, &mut |it| {
        replicas.save_draft("", None, &[(&it, "2")], None).map(drop)
    });
    for action in [Pause, Resume].repeat(EVENTS_MAX) {
        replicas.apply_action("ann", &replicas.change(1), action).unwrap();
    }
    assert_eq!(replicas.change(1).events.len(), EVENTS_MAX);
    for change in replicas.changes() {
        let action = if change.state.in_rollout() { Rollback } else { Withdraw };
        replicas.apply_action("ann", &change, action).unwrap();
    }
    let last = replicas.save_draft("ann", None, &[("last", "1")], None).unwrap();
    replicas.apply_action("ann", &last, Publish).unwrap();
    replicas.restart();
    assert_eq!((replicas.changes().len(), replicas.changes()[0].id), (CLOSED_MAX, 2));
    let (role, created_by, creator_id) = Default::default();
    let token =
        ApiToken { role, hash: [1; 32], created_by, created_ms: 0, expires_ms: 1, creator_id };
    fills(TOKENS_MAX, &mut |name| replicas.apply(&api_tokens::encode_create(&name, &token)));
}

/// The fixture has the example commands of cluster version 5, and the records that they write.
#[test]
fn change_command_and_record_encodings_match_the_fixture() {
    let (mut state, mut lines) = (ReplicatedState::new(Default::default()), String::new());
    let kinds = kinds::ALL.iter().filter(|kind| ["configs", "api_tokens"].contains(&kind.name));
    for command in kinds.flat_map(|kind| (kind.examples)()) {
        let mut records = Vec::new();
        state.apply(1, &command, &mut records);
        if [10, 64, 65, 66].contains(&command[1]) {
            lines += &format!("command {}\n", hex::encode(&command));
            records.retain(|it| [Table::Change, Table::Gray, Table::ApiToken].contains(&it.table));
            for record in records {
                let value = record.value.map_or("deleted".into(), hex::encode);
                lines += &format!("{:?} {} {value}\n", record.table, hex::encode(record.key));
            }
        }
    }
    assert!(lines == include_str!("tests/version-5.txt"), "\n{lines}");
    assert_eq!(rollout_position(1, "10.0.0.1", None), 0x54c_2a14_6db6);
}
