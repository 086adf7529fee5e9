//! Checks, restarted canaries, and the evidence of a stage.

use super::fleet::{FOREVER, Fleet, Reaction};
use nacre_proto::code::Code;
use nacre_shards::config::change::check::CheckAction::{self, *};
use nacre_shards::config::change::check::CheckReport;
use nacre_shards::config::change::evidence::Evidence;
use nacre_shards::config::change::metrics::Reading;
use nacre_shards::config::change::observation::SignalKind;
use nacre_shards::config::change::plan::Plan;
use nacre_shards::config::change::step::Step;
use nacre_shards::config::change::{ChangeAction, ChangeState, Reason};
use nacre_shards::durable::changes::request::{ChangeOperation, ChangeRef};
use nacre_shards::sim::changes::Outcome;
use nacre_shards::sim::changes::assert_matches_fixture;
use nacre_shards::sim::changes::plan;

const CONFLICT: Outcome = Err(Code::ResourceConflict);
const NO_RUNNER: (ChangeState, Reason) = (ChangeState::Paused, Reason::NoCheck);

fn orders(count: usize, stages: &[(u32, u32)]) -> Fleet {
    let mut fleet = Fleet::new(plan(stages, 30));
    fleet.start(count, "orders", Reaction::Works);
    fleet
}

/// Four applications in the first of three stages. Runner 1 has attached.
fn checked() -> Fleet {
    let mut fleet = orders(4, &[(1, 0), (0, 50), (0, 100)]);
    fleet.report(1, Attach, 0).unwrap();
    fleet.run_with(1, 4);
    fleet
}

impl Fleet {
    fn report(&mut self, runner: u64, action: CheckAction, stage: u32) -> Outcome {
        let target = ChangeRef { id: 1, digest: self.change().digest };
        let report = CheckReport { action, runner, stage };
        self.replicas.request("ann", ChangeOperation::Check { target, report }, &[])
    }

    fn run_with(&mut self, runner: u64, seconds: u64) {
        for _ in 0..seconds {
            if self.change().state.in_rollout() {
                self.report(runner, Heartbeat, 0).unwrap();
                self.tick();
            }
        }
    }

    fn stage(&self) -> u32 {
        self.change().progress.stage
    }

    fn canary(&self) -> usize {
        self.apps.iter().position(|app| app.reached_at.is_some()).unwrap()
    }

    fn facts(&self) -> Vec<String> {
        self.gate.status().facts.iter().map(ToString::to_string).collect()
    }
}

#[test]
fn stage_needs_both_its_check_and_its_bake_time() {
    let mut fleet = checked();
    fleet.report(1, Start, 1).unwrap();
    fleet.report(1, Pass, 1).unwrap();
    fleet.run_with(1, 25);
    assert_eq!(fleet.stage(), 1);

    fleet.run_with(1, 200);
    assert_eq!((fleet.stage(), &*fleet.blocker()), (2, "the check has no result"));
    assert_eq!(fleet.replicas.apply_step(&fleet.change(), Step::Complete), CONFLICT);
}

#[test]
fn check_is_due_only_when_the_applications_have_the_content() {
    let mut fleet = checked();
    assert!(fleet.gate.status().is_check_due);

    fleet.apps.iter_mut().for_each(|app| app.reaction = Reaction::Hangs);
    fleet.run_with(1, 1);
    assert!(!fleet.gate.status().is_check_due);
}

#[test]
fn result_of_another_stage_runner_or_attempt_is_rejected() {
    let mut fleet = checked();
    assert_eq!(fleet.report(1, Pass, 1), CONFLICT);
    fleet.report(1, Start, 1).unwrap();
    for (runner, stage) in [(1, 0), (1, 2), (2, 1)] {
        assert_eq!([Pass, Fail].map(|it| fleet.report(runner, it, stage)), [CONFLICT; 2]);
    }

    fleet.report(2, Attach, 0).unwrap();
    assert_eq!([1, 2].map(|runner| fleet.report(runner, Pass, 1)), [CONFLICT; 2]);

    fleet.report(2, Start, 1).unwrap();
    fleet.report(2, Fail, 1).unwrap();
    assert_eq!(fleet.state(), (ChangeState::RolledBack, Reason::CheckFailed));

    fleet.act(ChangeAction::Retry);
    fleet.act(ChangeAction::Publish);
    fleet.elect_leader();
    assert_eq!(fleet.report(2, Pass, 1), CONFLICT);
    assert_eq!((fleet.finish(), fleet.stage()), (NO_RUNNER, 0));
}

#[test]
fn no_stage_starts_without_a_runner() {
    let mut fleet = checked();
    fleet.report(1, Start, 1).unwrap();
    fleet.report(1, Pass, 1).unwrap();
    fleet.run_with(1, 25);
    assert_eq!((fleet.finish(), fleet.reached()), (NO_RUNNER, 1));

    fleet.elect_leader();
    fleet.report(2, Attach, 0).unwrap();
    fleet.run_with(2, 40);
    assert_eq!((fleet.state().0, fleet.stage()), (ChangeState::RollingOut, 2));
}

#[test]
fn check_may_restart_the_canary_in_every_stage() {
    for (down, is_graceful) in [(0, true), (20, true), (200, true), (0, false), (40, false)] {
        let mut fleet = checked();
        let canary = fleet.canary();
        for stage in 1..=3 {
            fleet.report(1, Start, stage).unwrap();
            fleet.restart(canary, down, is_graceful);
            fleet.run_with(1, down + 1);
            assert_eq!(fleet.state().0, ChangeState::RollingOut, "{down} {stage}");

            fleet.report(1, Pass, stage).unwrap();
            fleet.run_with(1, 35);
        }

        let outcome = (fleet.state().0, fleet.failed_applications());
        assert_eq!(outcome, (ChangeState::Completed, 0), "{down} {is_graceful}");
        assert!(fleet.peak_reach.values().eq(&[0, 1, 2, 4]), "{down} {is_graceful}");
    }
}

#[test]
fn new_leader_waits_for_a_canary_that_the_check_restarts() {
    for (elected_after, down, is_graceful) in [(5, 200, true), (70, 200, true), (5, 40, false)] {
        let mut fleet = checked();
        fleet.report(1, Start, 1).unwrap();
        fleet.restart(fleet.canary(), down, is_graceful);
        fleet.run_with(1, elected_after);

        fleet.elect_leader();
        fleet.run_with(1, down - elected_after + 1);
        let outcome = (fleet.state().0, fleet.reached(), fleet.failed_applications());
        assert_eq!(outcome, (ChangeState::RollingOut, 1, 0), "{elected_after} {down}");

        fleet.report(1, Pass, 1).unwrap();
        fleet.run_with(1, 35);
        assert_eq!(fleet.stage(), 2, "{elected_after} {down}");
    }
}

#[test]
fn new_leader_rolls_back_if_the_canary_stays_down_after_its_check() {
    let mut fleet = checked();
    fleet.report(1, Start, 1).unwrap();
    fleet.restart(fleet.canary(), 1_000, true);
    fleet.run_with(1, 5);
    fleet.elect_leader();
    fleet.run_with(1, 30);

    fleet.report(1, Pass, 1).unwrap();
    fleet.run_with(1, 65);
    assert_eq!((fleet.state().0, fleet.reached()), (ChangeState::RolledBack, 1));
}

#[test]
fn new_application_does_not_replace_a_canary_that_the_check_restarts() {
    let mut fleet = checked();
    fleet.report(1, Start, 1).unwrap();
    fleet.restart(fleet.canary(), 30, true);
    fleet.run_with(1, 5);

    fleet.start(1, "orders", Reaction::Works);
    fleet.run_with(1, 60);
    assert_eq!((fleet.stage(), fleet.reached()), (1, 1));
}

#[test]
fn running_check_does_not_hide_crashes() {
    for reaction in [Reaction::Exits, Reaction::Sickens, Reaction::Loops { up: 4, down: 4 }] {
        let mut fleet = checked();
        fleet.report(1, Start, 1).unwrap();
        fleet.apps.iter_mut().for_each(|app| app.reaction = reaction);

        fleet.run_with(1, 65);
        assert_eq!((fleet.state().0, fleet.reached()), (ChangeState::RolledBack, 1));
    }
}

#[test]
fn restarted_canary_starts_with_the_new_content() {
    for (size, down, reached) in [(1, 5, 1), (1, 40, 1), (2, 25, 2), (1, 55, 2)] {
        let mut fleet = orders(6, &[(size, 0), (0, 100)]);
        fleet.run(5);
        assert_eq!(fleet.facts()[1], "none was seen to start with it");

        fleet.restart(fleet.canary(), down, true);
        fleet.run(down + 1);
        assert_eq!((&*fleet.facts()[1], fleet.reached()), ("1 started with it", reached));
        assert_eq!(fleet.finish().0, ChangeState::Completed);
    }
}

#[test]
fn rolling_restart_in_place_does_not_widen_the_stage() {
    let mut fleet = Fleet::new(plan(&[(0, 50), (0, 100)], 300));
    fleet.start(8, "orders", Reaction::Works);
    fleet.run(5);
    for index in 0..8 {
        fleet.restart(index, 20, true);
        fleet.run(22);
    }
    assert_eq!((fleet.stage(), fleet.reached()), (1, 4));
}

#[test]
fn canary_that_cannot_start_is_no_scale_down() {
    for (size, state, content) in [(1, ChangeState::RolledBack, "0"), (2, ChangeState::Paused, "1")]
    {
        let mut fleet = orders(6, &[(size, 0), (0, 100)]);
        fleet.run(5);
        let canary = fleet.canary();
        fleet.restart(canary, FOREVER, true);
        fleet.run(8);
        fleet.signal(SignalKind::InitialRead, canary);

        assert_eq!((fleet.finish().0, fleet.reached()), (state, size as usize));
        assert_eq!(fleet.failed_applications(), 1);
        assert_eq!(fleet.replicas.content_for("a", &fleet.apps[canary].id).unwrap(), content);
    }
}

#[test]
fn facts_name_what_was_watched() {
    for (conditions, last) in [
        (vec![], "only crashes were watched"),
        (vec!["errors < 1".to_owned()], "condition 1 held for orders"),
    ] {
        let mut fleet = Fleet::new(Plan { conditions, ..plan(&[(3, 0)], 30) });
        ["orders", "pay", ""].into_iter().for_each(|it| fleet.start(2, it, Reaction::Works));
        fleet.metrics = Some(|name, _| if name == "pay" { Reading::Empty } else { Reading::Holds });
        fleet.run(5);

        let received = "3 of 6 applications received the content, and 2 stayed registered";
        assert_eq!(fleet.facts(), [received, "none was seen to start with it", last]);
    }
}

#[test]
fn version_10_encodings_match_the_fixture() {
    let mut fleet = checked();
    fleet.replicas.commands.clear();
    fleet.report(1, Start, 1).unwrap();

    let facts = fleet.gate.status().facts.clone();
    fleet.replicas.extras.evidence.push(Evidence { at_ms: 0, stage: 1, facts });
    fleet.replicas.extras.known_problems = Some(vec![7]);
    fleet.replicas.apply_step(&fleet.change(), Step::Resume).unwrap();

    fleet.replicas.restart();
    assert_matches_fixture(&fleet.replicas, include_str!("version-10.txt"));
}
