use super::*;
use crate::bridge::mirrors::{self, MirrorForm};
use crate::bridge::saved_map::Rows;
use crate::provenance::Override;

/// The state of a bridge that saw a disabled client on Nacos at [`LISTED_MS`].
fn saved_state() -> Rows<u64> {
    serde_json::from_str(include_str!("../../../../tests/moving/recorded/holds.json")).unwrap()
}

const LISTED_MS: u64 = 5_000;

fn original(enabled: bool, hold: Option<Hold>) -> Instance {
    let (ip, port, cluster) = saved_state().remove(0).1;
    let address = Instance { ip, port, cluster, ephemeral: true, ..Instance::default() };
    Instance { weight: 1.0, healthy: true, enabled, hold, ..address }
}

fn mirrored(hold: Option<Hold>) -> Instance {
    mirrors::to_mirror(&original(false, hold), "new", MirrorForm::Full)
}

/// Both servers' instance lists after the client has moved to nacre, if Nacos has no override.
fn lists_after_leaving_nacos() -> [Vec<Instance>; 2] {
    let probe = Instance { weight: PROBE_WEIGHT, ..mirrored(None) };
    [vec![probe], vec![original(false, Some(Hold::LeftNacos))]]
}

fn run_plan(
    tracker: &mut HoldTracker,
    [old, new]: [Vec<Instance>; 2],
    unix_ms: u64,
) -> Vec<Option<Hold>> {
    tracker.drop_old_observations(unix_ms);
    let changes = tracker.plan_changes(&saved_state().remove(0).0, [&old, &new], false, unix_ms);
    changes.into_iter().map(|(_, hold)| hold).collect()
}

#[test]
fn keep_disabled_marker_on_nacre_follows_the_clients_state_on_nacos() {
    let (tracker, held) = (&mut HoldTracker::default(), Some(Hold::OnNacos));
    assert_eq!(
        run_plan(tracker, [vec![original(false, None)], vec![mirrored(None)]], LISTED_MS),
        [held]
    );
    assert_eq!(tracker.rows(), saved_state());
    assert_eq!(
        run_plan(tracker, [vec![original(false, None)], vec![mirrored(held)]], LISTED_MS),
        []
    );
    assert_eq!(
        run_plan(tracker, [vec![original(true, None)], vec![mirrored(held)]], LISTED_MS),
        [None]
    );
    assert_eq!(
        run_plan(tracker, [vec![], vec![mirrored(held)]], LISTED_MS),
        [Some(Hold::LeftNacos)]
    );
}

#[test]
fn bridge_does_not_disable_a_client_that_is_already_enabled_on_nacre() {
    let lists = [vec![original(false, None)], vec![mirrored(None), original(true, None)]];
    assert_eq!(run_plan(&mut HoldTracker::default(), lists, LISTED_MS), []);
}

#[test]
fn restarted_bridge_reenables_instance_only_if_no_override_can_have_expired() {
    let (tracker, deadline_ms) =
        (&mut HoldTracker::from_saved(saved_state()), LISTED_MS + OVERRIDE_LIFETIME_MS);
    let unresolved = |tracker: &HoldTracker| {
        let [_, new] = lists_after_leaving_nacos();
        tracker.report_lines(&[(saved_state().remove(0).0, new)].into())[1].len()
    };
    assert_eq!(
        (run_plan(tracker, lists_after_leaving_nacos(), deadline_ms - 1), unresolved(tracker)),
        (vec![None], 0)
    );
    assert_eq!(
        (run_plan(tracker, lists_after_leaving_nacos(), deadline_ms), unresolved(tracker)),
        (vec![], 1)
    );
    run_plan(tracker, Default::default(), deadline_ms);
    assert_eq!(
        run_plan(tracker, lists_after_leaving_nacos(), deadline_ms),
        [],
        "the client has restarted"
    );
}

#[test]
fn bridge_reenables_a_self_disabled_client_that_restarts_slowly_on_nacre() {
    let (tracker, end_ms) = (&mut HoldTracker::from_saved(saved_state()), 2 * OVERRIDE_LIFETIME_MS);
    for unix_ms in (LISTED_MS..end_ms).step_by(1_000) {
        run_plan(tracker, Default::default(), unix_ms);
    }
    assert_eq!(run_plan(tracker, lists_after_leaving_nacos(), end_ms), [None]);
}

#[test]
fn bridge_keeps_instance_disabled_while_nacos_replays_its_log() {
    let ((name, ..), [probe, new]) = (saved_state().remove(0), lists_after_leaving_nacos());
    for old in [probe, vec![original(true, None)]] {
        let mut tracker = HoldTracker::from_saved(saved_state());
        assert_eq!(tracker.plan_changes(&name, [&old, &new], true, LISTED_MS), []);
    }
}

#[test]
fn operator_edit_on_nacre_stops_the_bridge_from_keeping_an_instance_disabled() {
    let overridden = Override { weight: None, enabled: Some(false) };
    let edited = Instance { overridden, ..original(false, Some(Hold::LeftNacos)) };
    assert_eq!(run_plan(&mut HoldTracker::default(), [vec![], vec![edited]], LISTED_MS), [None]);
}
