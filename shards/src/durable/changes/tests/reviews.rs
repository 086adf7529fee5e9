//! Who counts as an approver, rejections, retries and minimum plans.

use crate::config::change::ChangeAction::*;
use crate::config::change::plan::Plan;
use crate::config::change::policy::Policy;
use crate::config::change::record::{Baseline, Coverage, Failures, GateRecord};
use crate::config::change::selection::{Selection, rollout_position};
use crate::config::change::step::Step;
use crate::config::change::{Change, ChangeState, Reason};
use crate::durable::command::Command;
use crate::durable::identity::change::IdentityChange;
use crate::sim::changes::{Replicas, assert_matches_fixture, plan, policy, rollout_plan};
use nacre_proto::code::Code;

const DENIED: Result<(), Code> = Err(Code::AccessDenied);
const CONFLICT: Result<(), Code> = Err(Code::ResourceConflict);

fn roll_back_approved_change() -> (Replicas, Change) {
    let mut replicas = Replicas::new(&["p"], policy(1));
    let change = replicas.save_draft("ann", None, &[("p", "1")], rollout_plan()).unwrap();
    for (user, action) in [("bo", Approve), ("ann", Publish), ("bo", Rollback)] {
        replicas.apply_action(user, &change, action).unwrap();
    }
    (replicas, change)
}

#[test]
fn people_are_compared_by_their_provider_ids() {
    let mut replicas = Replicas::new(&["p"], policy(3));
    let change = replicas.save_draft("ann#1", None, &[("p", "1")], None).unwrap();
    for author in ["ann@example.com#1", "api-token:ann@example.com#1", "ann"] {
        assert_eq!(replicas.apply_action(author, &change, Approve), DENIED, "{author}");
    }

    replicas.apply_action("bo#2", &change, Approve).unwrap();
    assert!(replicas.apply_action("bo@example.com#2", &change, Approve).is_err());

    replicas.apply_action("ann#3", &change, Approve).unwrap();
}

#[test]
fn all_tokens_of_one_user_count_as_one_approver() {
    let mut replicas = Replicas::new(&["p"], policy(2));
    let change = replicas.save_draft("ann", None, &[("p", "1")], None).unwrap();
    replicas.apply_action("api-token:bo/1", &change, Approve).unwrap();

    for same in ["api-token:bo/2", "bo"] {
        assert!(replicas.apply_action(same, &change, Approve).is_err(), "{same}");
    }
    assert_eq!(replicas.apply_action("ann", &change, Publish), DENIED);
}

#[test]
fn retry_keeps_the_approvals() {
    let (mut replicas, change) = roll_back_approved_change();
    for action in [Comment, Retry, Publish] {
        replicas.apply_action("ann", &change, action).unwrap();
    }
    assert_eq!(replicas.change(1).state, ChangeState::RollingOut);
}

#[test]
fn retry_fails_after_a_rejection_or_a_write_and_drops_a_removed_approver() {
    let (mut replicas, change) = roll_back_approved_change();
    replicas.apply_action("cy", &change, Reject).unwrap();
    assert_eq!(replicas.apply_action("ann", &change, Retry), CONFLICT);

    let (mut replicas, change) = roll_back_approved_change();
    replicas.write_config("robot", "p", "2", &[]).unwrap();
    assert_eq!(replicas.apply_action("ann", &change, Retry), CONFLICT);

    let (mut replicas, change) = roll_back_approved_change();
    let removal = IdentityChange::DeleteUser { name: "bo" };
    replicas.apply(&Command::Identity(removal).encode()).unwrap();
    replicas.apply_action("ann", &change, Retry).unwrap();
    assert_eq!(replicas.apply_action("ann", &change, Publish), DENIED);
}

#[test]
fn rejection_ends_a_rollout_and_covers_identical_changes() {
    let (mut replicas, first) = roll_back_approved_change();
    let second = replicas.save_draft("ann", None, &[("p", "1")], rollout_plan()).unwrap();
    replicas.apply_action("bo", &second, Approve).unwrap();
    replicas.apply_action("ann", &second, Publish).unwrap();
    let selection = Selection { threshold: u64::MAX, positions: Vec::new() };
    let step = Step::Select { selection, baselines: Vec::new(), starts_stage: true };
    replicas.apply_step(&replicas.change(2), step).unwrap();
    assert_eq!(replicas.served_content("p", "::1").unwrap(), "1");

    replicas.apply_action("cy", &second, Reject).unwrap();
    assert_eq!(replicas.served_content("p", "::1").unwrap(), "0");
    assert_eq!(replicas.apply_action("ann", &first, Retry), CONFLICT);
}

#[test]
fn skipping_the_minimum_plan_is_a_bypass() {
    let minimum_stages = plan(&[(1, 0), (0, 50)], 60).stages;
    let mut replicas = Replicas::new(&["p"], Policy { minimum_stages, ..policy(1) });
    let mut publish = |plan| {
        let change = replicas.save_draft("ann", None, &[("p", "1")], plan).unwrap();
        replicas.apply_action("bo", &change, Approve).unwrap();
        replicas.apply_action("ann", &change, Publish).map(|()| change.id)
    };

    for skips in [
        None,
        Some(plan(&[(1, 0)], 60)),
        Some(plan(&[(1, 0), (0, 50)], 59)),
        Some(plan(&[(2, 0), (0, 50)], 60)),
        Some(plan(&[(1, 0), (0, 51)], 60)),
        Some(plan(&[(1, 0), (1_000, 0)], 60)),
    ] {
        assert_eq!(publish(skips.clone()).map(drop), DENIED, "{skips:?}");
    }
    let id = publish(Some(plan(&[(1, 0), (0, 10), (0, 50), (0, 100)], 90))).unwrap();

    assert_eq!(replicas.apply_action("ann", &replicas.change(id), Advance), DENIED);
    replicas.apply_action("oncall", &replicas.change(id), Advance).unwrap();
    assert_eq!(replicas.change(id).events.last().unwrap().reason, Reason::Bypass);
}

#[test]
fn revert_that_needs_a_review_gets_the_minimum_plan() {
    let minimum_stages = plan(&[(1, 0)], 60).stages;
    let mut replicas = Replicas::new(&["p"], Policy { minimum_stages, ..policy(1) });
    let change = replicas.save_draft("ann", None, &[("p", "1")], None).unwrap();
    replicas.apply_action("oncall", &change, Bypass).unwrap();
    replicas.apply_action("ann", &change, Revert).unwrap();
    replicas.apply_action("ann", &replicas.change(2), Revert).unwrap();

    replicas.apply_action("bo", &replicas.change(3), Approve).unwrap();
    replicas.apply_action("ann", &replicas.change(3), Publish).unwrap();
    assert_eq!(replicas.change(3).state, ChangeState::RollingOut);
}

/// The fixture has commands with every field of cluster version 6, and the records that they write.
#[test]
fn version_6_encodings_match_the_fixture() {
    let minimum_stages = plan(&[(1, 0)], 60).stages;
    let mut replicas = Replicas::new(&["p"], Policy { minimum_stages, ..policy(1) });
    let conditions = vec!["up > 0".into()];
    let plan = Plan { conditions, replace_seconds: 90, ..plan(&[(1, 0)], 60) };
    let change = replicas.save_draft("ann#1", None, &[("p", "1")], Some(plan)).unwrap();
    for (user, action) in [("bo#2", Approve), ("ann#1", Comment), ("ann#1", Publish)] {
        replicas.apply_action(user, &change, action).unwrap();
    }

    let position = rollout_position(1, "172.17.0.2", "10.0.0.1".parse().ok());
    let selection = Selection { threshold: 0, positions: vec![position] };
    let baselines = vec![Baseline { subject: 7, selected: 1, total: 4, listed: 5 }];
    let step = Step::Select { selection, baselines, starts_stage: true };
    replicas.apply_step(&replicas.change(1), step).unwrap();
    replicas.restart();

    assert_matches_fixture(&replicas, include_str!("version-6.txt"));
}

#[test]
fn version_8_encodings_match_the_fixture() {
    let mut replicas = Replicas::new(&["other"], policy(1));
    replicas.extras.overrides = vec![0];
    let change = replicas.save_draft("ann", None, &[("a", "1")], Some(plan(&[(1, 0)], 60)));
    replicas.apply_action("ann", &change.unwrap(), Publish).unwrap();

    replicas.extras.gate = Some(GateRecord {
        failed_applications: 1,
        failures: vec![Failures { subject: 7, selected: 2, control_thousandths: 250 }],
        coverage: vec![Coverage { condition: 0, subject: 7, was_violated: true }],
    });
    replicas.apply_step(&replicas.change(1), Step::Resume).unwrap();
    replicas.restart();

    assert_matches_fixture(&replicas, include_str!("version-8.txt"));
}

#[test]
fn minimum_plan_applies_to_an_override() {
    let minimum_stages = plan(&[(1, 0)], 60).stages;
    let mut replicas = Replicas::new(&["other"], Policy { minimum_stages, ..policy(1) });
    replicas.extras.overrides = vec![0];
    let change = replicas.save_draft("ann", None, &[("p", "1")], None).unwrap();

    replicas.apply_action("bo", &change, Approve).unwrap();
    assert_eq!(replicas.apply_action("ann", &change, Publish), Err(Code::AccessDenied));
}
